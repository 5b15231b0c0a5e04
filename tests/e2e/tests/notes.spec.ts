// The template `notes`, as the site runs it.
import type { Locator, Page } from '@playwright/test';
import { expectAccessible, SMALL_PHONE } from '../board.ts';
import type { Device } from '../notes/device.mjs';
import { test } from '../notes/fixtures.ts';
import { Story } from '../notes/story.mjs';
import { chromiumOnly, expect } from '../world.ts';

/** The smallest GIF. */
const PIXEL = [...Buffer.from('R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7', 'base64')];

test('two people share a notebook, edit it offline, and restore a deleted note', async ({ deployment, open }) => {
  const story = new Story(deployment, await open('Ada'), await open('Ben'));
  await story.share();
  await story.editOffline();
  await story.deleteAndRestore();
});

test.describe(() => {
  test.describe.configure({ timeout: 600_000 });

  test('three browsers share, work offline, lock a phone out, and update the app @gate', async ({
    browsers,
    deployment,
    open,
  }) => {
    const story = new Story(deployment, await open('Ada'), await open('Ben'));
    if (browsers[0] === 'chromium') story.inspect = ({ driver }) => expectAccessible(driver.tab());
    await story.runAll(await open('phone'));
  });

  test('typing survives in lines that another person fills, joins or formats @gate', async ({ deployment, open }) => {
    const ada = await open('Ada');
    const ben = await open('Ben');
    const story = new Story(deployment, ada, ben);
    const lines = '.ql-editor > *';
    await story.share();
    await ada.append('\nSalt.\n');
    await ben.shows(lines, 'Leeks.', 'Salt.', '');
    await story.whileOffline([ada, ben], async () => {
      const press = async ({ driver }: Device, ...keys: string[]) => {
        for (const key of keys) await driver.tab().keyboard.press(key);
      };
      await ada.append('A');
      await press(ada, 'ArrowUp', 'Home', 'Backspace');
      await ada.press('Heading');
      await ben.append('B');
      await press(ben, 'ArrowUp', 'End', '!');
    });
    for (const device of [ada, ben]) {
      await device.shows(lines, 'Leeks.Salt.!', expect.stringMatching(/^(AB|BA)$/));
      await device.shows('.ql-editor h2', 'Leeks.Salt.!');
    }
  });

  test('a word in an input method survives remote edits, Back and a reload @gate', async ({
    browsers,
    deployment,
    open,
  }) => {
    chromiumOnly(browsers);
    const ada = await open('Ada');
    const ben = await open('Ben');
    await new Story(deployment, ada, ben).share();
    const page: Page = ada.driver.tab();
    const session = await page.context().newCDPSession(page);
    const compose = (text: string) =>
      session.send('Input.imeSetComposition', { text, selectionStart: text.length, selectionEnd: text.length });
    const lines = '.ql-editor > *';
    const cases = [
      { typed: ' ', keys: ['Delete'], expected: ['eeks. 你好!'] },
      { typed: '\n', keys: ['W'], expected: ['Weeks. 你好!', '你好!'] },
      { typed: ' ', isBold: true, keys: ['A', 'Enter'], expected: ['A', 'Weeks. 你好!', '你好! 你好!'] },
    ];
    for (const [index, { typed, isBold, keys, expected }] of cases.entries()) {
      await ada.append(typed);
      if (isBold) await page.keyboard.press('Control+b');
      await compose('ni');
      const other: Page = ben.driver.tab();
      await other.locator('.ql-editor').click();
      for (const key of ['Control+Home', ...keys]) await other.keyboard.press(key);
      // The title arrives after the edits, which Ada cannot see yet.
      await other.locator('.title').fill(`Soup ${index}`);
      await ada.shows('.title', `Soup ${index}`);
      await session.send('Input.insertText', { text: '你好' });
      await page.keyboard.type('!');
      for (const device of [ada, ben]) await device.shows(lines, ...expected);
    }
    const url = page.url();
    for (const [word, leave] of Object.entries({ back: () => page.goBack(), reload: () => page.reload() })) {
      await ada.append('\n');
      if (word === 'back') await page.keyboard.press('Control+i');
      await compose(word);
      await leave();
      await ben.shows(`${lines}:last-child`, word);
      await page.goto(url);
    }
  });

  test('pasted text keeps its meaning, and a pasted photo is added @gate', async ({ browsers, deployment, open }) => {
    // Firefox ignores the `clipboardData` of an event that a script makes.
    chromiumOnly(browsers);
    const ada = await open('Ada');
    const ben = await open('Ben');
    await new Story(deployment, ada, ben).share();
    await ada.append('\n');
    await ada.driver.run((pixel: number[]) => {
      const [html, photo] = [new DataTransfer(), new DataTransfer()];
      html.setData('text/html', '<table><th>A<th>B</table><p><s>9</s> 10<sup>2</sup><img alt=map><script>x</script>');
      photo.items.add(new File([Uint8Array.from(pixel)], 'pasted', { type: 'image/png' }));
      for (const clipboardData of [html, photo])
        document.activeElement?.dispatchEvent(new ClipboardEvent('paste', { clipboardData }));
    }, PIXEL);
    await ben.shows('.ql-editor > *', 'Leeks.', 'A', 'B', '9 102[map]');
    await ben.shows('.ql-editor :is(s, sup)', '9', '2');
    await ben.shows('.photos [alt=pasted]', '');
  });

  test('the page warns before it closes with a photo that is not stored yet @gate', async ({ deployment, open }) => {
    const ada = await open('Ada');
    await ada.signUp(deployment.url);
    await ada.shows('.title', 'Welcome');
    const mayClose = () => dispatchEvent(new Event('beforeunload', { cancelable: true }));
    await ada.expectResult(mayClose).toBe(true);
    const mayCloseAtOnce = await ada.driver.run((pixel: number[]) => {
      const chosen = new DataTransfer();
      chosen.items.add(new File([Uint8Array.from(pixel)], 'photo'));
      const input = document.querySelector('[type=file]') as HTMLInputElement;
      input.files = chosen.files;
      input.dispatchEvent(new Event('change', { bubbles: true }));
      return dispatchEvent(new Event('beforeunload', { cancelable: true }));
    }, PIXEL);
    expect(mayCloseAtOnce).toBe(false);
    await ada.expectResult(mayClose).toBe(true);
    await ada.driver.reload();
    await ada.shows('.photos img', '', '');
  });

  test('the board at the same origin leaves the account and the cache of the notes alone @gate', async ({
    deployment,
    open,
  }) => {
    const ada = await open('Ada');
    const page: Page = ada.driver.tab();
    await ada.signUp(deployment.url);
    await ada.shows('.title', 'Welcome');
    await ada.untilCached();
    // With this flag, the board looks for its account, and clears the flag if there is none.
    await page.evaluate(() => localStorage.setItem('hasAccount', 'true'));
    await page.getByRole('link', { name: 'Board' }).click();
    await ada.expectResult(() => localStorage.getItem('hasAccount')).toBe('false');
    await ada.expectResult(() => navigator.serviceWorker.controller?.state).toBe('activated');
    await deployment.stop();
    await page.goto(deployment.url);
    await ada.shows('.sidebar nav a', 'Ada’s notes');
  });

  test('a visitor who comes from the board gets the offline start, and no update prompt @gate', async ({
    deployment,
    open,
  }) => {
    const ada = await open('Ada');
    await ada.driver.goto(`${deployment.url}../`);
    await ada.expectResult(() => navigator.serviceWorker.controller?.state).toBe('activated');
    await ada.signUp(deployment.url);
    await ada.untilCached();
    await ada.shows('.title', 'Welcome');
    await ada.shows('.toast');
  });

  for (const screen of [{ viewport: { width: 1_280, height: 800 } }, SMALL_PHONE]) {
    test(`works by keyboard at ${screen.viewport.width} pixels, and axe finds nothing @gate`, async ({
      browsers,
      deployment,
      open,
    }) => {
      chromiumOnly(browsers);
      const ada = await open('Ada', screen);
      const page: Page = ada.driver.tab();
      const { keyboard } = page;
      const press = async (name: string, role: 'button' | 'link' = 'button') => {
        await tabTo(page.getByRole(role, { name: new RegExp(`^${name}\\b`) }).last());
        await keyboard.press('Enter');
      };
      const type = (label: string, text: string) =>
        tabTo(page.getByLabel(label, { exact: true })).then(() => keyboard.type(text));
      const back = async () => screen === SMALL_PHONE && press('Back to the list', 'link');
      const check = async (text: string) => {
        await expect(page.getByText(text).last()).toBeVisible();
        await expectAccessible(page);
        const overflows = (boxes: Element[]) => boxes.some((box) => box.scrollWidth > box.clientWidth);
        expect(await page.locator('#app, .list, .note').evaluateAll(overflows)).toBe(false);
      };

      await page.goto(deployment.url);
      await check('Notes that stay yours');
      await type('Your name', 'Ada\n');
      await check(await ada.read('.phrase'));
      await type('I have written them down', ' \n');
      await check('Things to try');

      await back();
      await press('Share');
      await press('Create link');
      const ben = await open('Ben');
      await ben.signUp(await ada.read('dialog input'));
      await ben.press('Join');
      await check('Ben');
      await keyboard.press('Escape');
      await expect(page.getByRole('button', { name: 'Share' })).toBeFocused();
      await ben.driver.tab().close();

      await press('New note');
      await expect(page.getByLabel('Title')).toBeFocused();
      await keyboard.type('Soup\n');
      await expect(page.getByLabel('Text', { exact: true })).toBeFocused();
      await press('Bold');
      await expect(page.getByLabel('Text', { exact: true })).toBeFocused();
      await keyboard.type('Leeks');
      await ada.shows('.ql-editor strong', 'Leeks');
      await press('Delete');
      await check('This note is in the trash');
      await press('Restore');
      await back();
      await check('Welcome');

      await press('New notebook');
      await type('Name', 'Lisbon\n');
      await check('No notes yet');
      await press('Notebook settings');
      await press('Archive');
      await ada.shows('nav details a', 'Lisbon');
      await type('Search all notes', 'leek');
      await check('1 found');
      await press('Soup', 'link');
      await press('Delete');
      await press('Delete forever');
      await deployment.stop();
      await press('Delete for all members');
      await expect(page.getByText('Nothing found')).toBeVisible();

      await press('Account of Ada');
      await type('Recovery phrase', 'wrong\n');
      await expect(page.getByText('This recovery phrase is wrong')).toBeVisible();
      await press('Sign out');
      await check('Some changes may exist only on this device');
      await press('Sign out and lose');
      await ada.shows('h1', 'Notes that stay yours');
    });
  }
});

/** Moves the focus to a control with Tab or Shift+Tab. */
async function tabTo(control: Locator): Promise<void> {
  await expect(control).toBeVisible();
  await expect(async () => {
    const key = await control.evaluate((element) => {
      const position = element.compareDocumentPosition(document.activeElement as Element);
      return position === 0 ? undefined : position & Node.DOCUMENT_POSITION_FOLLOWING ? 'Shift+Tab' : 'Tab';
    });
    if (key) await control.page().keyboard.press(key);
    expect(key).toBeUndefined();
  }).toPass({ intervals: [0], timeout: 30_000 });
}
