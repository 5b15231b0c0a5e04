// Invitations, and the words for problems with links, relays and storage.

import jsQR from 'jsqr';
import { type BoardView, expect, replaceText, test } from '../../board.ts';
import { invitationToList, newSecret } from '../../invitation.mjs';

test('the QR code is a link for a week, which works through the mailbox alone', async ({ visit }) => {
  const ada = await visit();
  await ada.rename('Pack', 'Pack light');
  await ada.button('Invite').click();
  await ada.button('Can edit').click();
  const qr = await ada.page.getByRole('img', { name: /QR code/ }).screenshot();
  const { pixels, width, height } = await ada.page.evaluate(
    async (bytes) => {
      const image = await createImageBitmap(new Blob([new Uint8Array(bytes)]));
      const { width, height } = image;
      const canvas = new OffscreenCanvas(width, height).getContext('2d') as OffscreenCanvasRenderingContext2D;
      canvas.drawImage(image, 0, 0);
      return { pixels: canvas.getImageData(0, 0, width, height).data, width, height };
    },
    [...qr],
  );
  const link = jsQR(pixels, width, height)?.data as string;
  await expect(ada.page.getByLabel('Link', { exact: true })).toHaveValue(link);
  const expires = await ada.page.evaluate(() => window.gossipstore?.store.members.invitations.at(-1)?.expires);
  expect(Math.round((Number(expires) - Date.now()) / 86_400_000)).toBe(7);
  await expect(ada.whereabouts).toContainText('in the encrypted mailbox');
  await ada.page.goto('about:blank');

  const cleo = await visit({ path: new URL(link).hash });
  await expect(cleo.card('Pack light')).toBeVisible();
  await expect(cleo.root.getByRole('article')).toHaveCount(10);
  await expect(cleo.phone.root).toHaveCount(0);
  expect(cleo.page.url()).not.toContain('join=');
  await cleo.page.reload();
  await expect(cleo.card('Pack light')).toBeVisible();
});

test('a pasted link joins a board beside the own one, and ends the tour of the host', { tag: '@gate' }, async ({
  visit,
}) => {
  const [ada, cleo] = [await visit(), await visit()];
  await replaceText(ada.root.getByLabel('Name of the trip'), 'Porto');
  const visited: string[] = [];
  cleo.page.on('framenavigated', (frame) => visited.push(frame.url()));
  await cleo.button('People and boards').click();
  await cleo.page.getByLabel('Invitation link').fill(new URL(await ada.invite(), ada.page.url()).href);
  await cleo.button('Join').click();
  await expect(cleo.page).toHaveTitle(/^Porto/);
  expect(visited.join()).not.toContain('join=');
  await expect(ada.root.getByRole('listitem').filter({ hasText: 'Use your own phone' })).toHaveClass('done');
  for (const [link, title] of [
    ['Your own board', /^Lisbon/],
    ['Porto', /^Porto/],
  ] as const) {
    await cleo.button('People and boards').click();
    await cleo.page.getByRole('link', { name: link }).click();
    await expect(cleo.page).toHaveTitle(title);
  }
  await cleo.page.goto(new URL('/', cleo.page.url()).href);
  await cleo.page.getByRole('button', { name: 'Go back' }).click();
  await expect(cleo.page).toHaveTitle(/^Porto/);
});

test('a photo becomes a cover, also in a browser that was never online with its author', async ({
  browsers,
  visit,
}) => {
  const ada = await visit();
  await ada.button('Pack').click();
  const choose = async (mimeType: string, buffer: Buffer) => {
    const file = { name: 'photo', mimeType, buffer };
    // Playwright reports no file chooser in Firefox.
    if (browsers[0] === 'firefox') return ada.openCard.locator('[type=file]').setInputFiles(file);
    const chooser = ada.page.waitForEvent('filechooser');
    await ada.button('Cover with a photo').click();
    await (await chooser).setFiles(file);
  };
  await choose('image/svg+xml', Buffer.from('<svg xmlns="http://www.w3.org/2000/svg"/>'));
  await expect(ada.page.getByText('Please choose a photo')).toBeVisible();
  await choose('image/png', Buffer.from('no image'));
  await expect(ada.openCard).toContainText('This photo cannot be shown.');
  await choose('image/png', await ada.page.screenshot());
  const expectPhoto = (board: BoardView) =>
    expect(board.card('Pack').locator('> img.cover')).toHaveJSProperty('naturalWidth', 1440);
  await expectPhoto(ada);
  await expectPhoto(ada.phone);
  const path = await ada.invite();
  await ada.page.evaluate(() => window.gossipstore?.store.synced());
  await ada.page.goto('about:blank');

  const cleo = await visit({ path });
  await expectPhoto(cleo);
  cleo.line.cut();
  await cleo.page.reload();
  await expectPhoto(cleo);
});

test('the board warns before it closes with a photo that is not stored yet @gate', async ({ visit }) => {
  const ada = await visit();
  await ada.button('Pack').click();
  const mayClose = () => ada.page.evaluate(() => dispatchEvent(new Event('beforeunload', { cancelable: true })));
  await expect.poll(mayClose).toBe(true);
  const mayCloseAtOnce = await ada.openCard.locator('[type=file]').evaluate((input: HTMLInputElement) => {
    const chosen = new DataTransfer();
    chosen.items.add(new File(['no image'], 'photo', { type: 'image/png' }));
    input.files = chosen.files;
    input.dispatchEvent(new Event('change', { bubbles: true }));
    return dispatchEvent(new Event('beforeunload', { cancelable: true }));
  });
  expect(mayCloseAtOnce).toBe(false);
  await expect.poll(mayClose).toBe(true);
  await ada.page.reload();
  await expect(ada.card('Pack')).toContainText('This photo cannot be shown.');
});

test('a bad link is explained, and a link cannot choose a relay', async ({ visit }) => {
  const invitation = await invitationToList(newSecret(), ['ws://127.0.0.1:9']);
  const { page } = await visit({ path: `#join=${invitation}` });
  await expect
    .poll(() => page.evaluate(() => window.gossipstore?.store.status.relays.map(({ state }) => state)))
    .toEqual(['connected']);
  const home = new URL('/', page.url()).href;
  for (const [fragment, words] of [
    [`#join=${invitation.slice(0, -9)}`, 'This link is incomplete'],
    ['#store=board%20(12345678)', 'a board on another device'],
  ] as const) {
    await page.goto('about:blank');
    await page.goto(home + fragment);
    await expect(page.getByRole('alert')).toContainText(words);
  }
  await page.getByRole('link', { name: 'Open your own board' }).click();
  await expect(page).toHaveTitle(/^Lisbon/);
});

test('a relay that is down or invalid is explained, and the board goes on @gate', async ({ visit }) => {
  const ada = await visit();
  await expect(ada.whereabouts).toContainText('in the encrypted mailbox');
  ada.line.cut();
  await ada.rename('Pack', 'Pack light');
  await expect(ada.root).toContainText('The relay cannot be reached');
  await expect(ada.whereabouts).toContainText('not in the mailbox yet');
  ada.line.restore();
  await expect(ada.whereabouts).toContainText('in the encrypted mailbox');
  await expect(ada.root).not.toContainText('The relay cannot be reached');

  const other = await visit({ relays: ['nonsense'] });
  await expect(other.page.getByText('The address of the relay is not valid')).toBeVisible();
  await other.rename('Pack', 'Pack light');
});

test('without https, as with `--lan`, a phone joins, is told that it saves nothing, and can reload', {
  tag: '@gate',
}, async ({ visit }) => {
  const ada = await visit();
  const setUp: Parameters<typeof visit>[0] = {
    setUp: (page) => page.addInitScript(() => Object.defineProperty(window, 'isSecureContext', { value: false })),
  };
  const cleo = await visit({ path: await ada.invite(), ...setUp });
  await expect(cleo.root).toContainText('This browser does not save the board.');
  await cleo.rename('Pack', 'Pack light');
  await expect(cleo.whereabouts).toContainText(/only in this tab.*with Ada.*in the encrypted mailbox/);
  await cleo.page.reload();
  await expect(cleo.card('Pack light')).toBeVisible();
  await expect(cleo.root.locator('.faces .face').first()).toHaveAccessibleName('Cleo');
  await expect(cleo.root.locator('.faces .face')).toHaveCount(3);
});

test('a full disk is explained, and the change is saved when there is space again @gate', async ({ visit }) => {
  const ada = await visit({ relays: [] });
  await ada.button('End the tour').click();
  const restore = await ada.page.evaluateHandle(() => {
    const { put } = IDBObjectStore.prototype;
    const refuse = () => {
      throw new DOMException('full', 'QuotaExceededError');
    };
    // The disk fills with the click. If a write in the background failed first, the store would
    // refuse the change instead of keeping it.
    const fill = () => Object.assign(IDBObjectStore.prototype, { put: refuse });
    addEventListener('click', fill, { capture: true, once: true });
    return () => Object.assign(IDBObjectStore.prototype, { put });
  });
  await ada.likes('Pack').click();
  await expect(ada.root).toContainText('This device cannot save at the moment.');
  await restore.evaluate((restore) => void restore());
  await expect(ada.root).not.toContainText('cannot save');
  await ada.page.reload();
  await expect(ada.likes('Pack')).toHaveText('1');
});
