// One visitor, who has no second browser.
import { expect, expectAccessible, SMALL_PHONE, test, type Visitor } from '../../board.ts';

const step = ({ root }: Visitor) => root.locator('[aria-current=step]');

test('a visitor without a relay sees sync, offline work and a conflict @quick @firefox', async ({ visit }) => {
  const ada = await visit({ relays: [] });
  const { phone } = ada;
  await expect(ada.whereabouts).toContainText('with Ben');
  await expect(step(ada)).toContainText('Move a card');
  await ada.dragOver('Surf lesson at Caparica', ada.card('Custard tarts in Belém'));
  await expect(phone.card('Surf lesson at Caparica')).toHaveClass(/held/);
  await ada.page.mouse.up();
  for (const board of [ada, phone])
    await expect(board.titles('Saturday').first()).toHaveText('Surf lesson at Caparica');

  await ada.button('Do it for me').click();
  await expect(step(ada)).toContainText('Switch it off again');
  await expect(phone.root).toContainText('Offline. Keep going.');
  await expect(phone.card('Dinner with live fado')).toContainText('not sent yet');
  await expect(ada.whereabouts).toContainText('not with Ben yet');
  await ada.likes('Dinner at the fish market').click();

  await phone.root.getByRole('switch', { name: 'Flight mode' }).click();
  await expect(step(ada)).toContainText('Use your own phone');
  for (const { root } of [ada, phone]) {
    await expect(root.locator('mark')).toHaveText(['at the fish market', 'with live fado']);
    await expect(root.locator('.conflict .like')).toHaveText('5');
  }
  await ada.button('Combine…').click();
  await ada.page.keyboard.press('Enter');
  await expect(phone.card('Dinner at the fish market with live fado')).not.toHaveClass(/conflict/);

  await ada.button('Invite').click();
  await expect(ada.page.getByRole('dialog')).toContainText('This site has no relay');
  await ada.page.keyboard.press('Escape');
  await ada.button('End the tour').click();
  await ada.page.reload();
  await ada.button('Show Ben’s phone').click();
  await expect(step(ada)).toContainText('Use your own phone');
});

test('the phone keeps its offline changes over a reload, and moves to the tab that leads', async ({ visit }) => {
  const ada = await visit({ relays: [] });
  await ada.phone.root.getByRole('switch').click();
  await ada.phone.rename('Pack', 'Pack light');
  const second = await ada.page.context().newPage();
  await second.goto(ada.page.url());
  await expect(second.getByRole('complementary')).toContainText('in the other tab');
  await ada.page.close();
  await expect(second.getByRole('button', { name: 'Pack light', exact: true })).toHaveCount(2);
  await second.reload();
  await expect(second.getByRole('button', { name: 'Pack light', exact: true })).toHaveCount(2);
});

test('the first paint shows the cards, and waits for no script @gate', async ({ visit }) => {
  const { page } = await visit({ javaScriptEnabled: false });
  await expect(page.getByText('Tram 28 up to Graça')).toBeVisible();
});

test('everything works by keyboard @gate', async ({ visit }) => {
  const ada = await visit();
  const { keyboard } = ada.page;
  /** Presses Tab until this control of the board has the focus, and then another key. */
  const use = async (name: string | RegExp, key = 'Enter') => {
    const control = ada
      .button(name)
      .or(ada.root.getByRole('checkbox', { name }))
      .or(ada.root.getByRole('textbox', { name, exact: true }))
      .first();
    const direction = await control.evaluate((element) => {
      const controls = [...document.querySelectorAll('*')];
      return controls.indexOf(element) - controls.indexOf(document.activeElement as Element);
    });
    for (let tabs = 0; tabs < 60 && !(await control.evaluate((element) => element.matches(':focus'))); tabs += 1) {
      await keyboard.press(direction < 0 ? 'Shift+Tab' : 'Tab');
    }
    await expect(control).toBeFocused();
    await keyboard.press(key);
  };
  await use(/^Like 5/);
  await expect(ada.likes('Tram 28 up to Graça')).toHaveText('6');
  await keyboard.press('Control+z');
  await expect(ada.likes('Tram 28 up to Graça')).toHaveText('5');
  await use('Film for the camera', 'Space');
  await expect(ada.card('Pack')).toContainText('3 of 4');

  await use('Add a card to Friday');
  await expect(ada.openCard.getByLabel('Title', { exact: true })).toBeFocused();
  await keyboard.type('Market');
  await use('Add to the checklist', 'a');
  await keyboard.press('Enter');
  await use('Note', 'b');
  await use('Food');
  await use('Cover with the tiles');
  await keyboard.press('Escape');
  await expect(ada.button('Market')).toBeFocused();
  await expect(ada.card('Market')).toHaveText(/^Market0 of 1aFoodb/);

  await use(/^Move “Market”/, 'ArrowRight');
  await expect(ada.titles('Saturday').first()).toHaveText('Market');
  await expect(ada.grip('Market')).toBeFocused();
  await keyboard.press('ArrowDown');
  await expect(ada.root.getByText('“Market” is number 2 on Saturday.')).toBeAttached();
  await expect(ada.titles('Saturday').nth(1)).toHaveText('Market');
  await expect(ada.grip('Market')).toBeFocused();

  await use('Do it for me');
  await use('Switch off');
  await use('Keep “Dinner at the fish market”');
  await expect(ada.button('Dinner at the fish market')).toBeFocused();
  await use('Market');
  await use('Delete the card');
  await expect(ada.button('Add a card to Saturday')).toBeFocused();
});

test('a finger moves cards within a day and to another, at 360 pixels @gate', async ({ visit, browsers }) => {
  test.skip(browsers[0] !== 'chromium', 'touches need the DevTools protocol');
  const ada = await visit(SMALL_PHONE);
  const cdp = await ada.page.context().newCDPSession(ada.page);
  const touch = async (type: 'touchStart' | 'touchMove', target: typeof ada.root, offset = 0) => {
    const { x, y, width, height } = (await target.boundingBox()) as DOMRect;
    await cdp.send('Input.dispatchTouchEvent', {
      type,
      touchPoints: [{ x: x + width / 2, y: y + height / 2 + offset }],
    });
  };
  const lift = async () => {
    await cdp.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] });
    await expect(ada.root.locator('[data-dnd-placeholder]')).toHaveCount(0);
  };
  await ada.button('Saturday').tap();
  // A finger that rests takes the card.
  await touch('touchStart', ada.button('Dinner in Alfama'));
  await expect(ada.root.locator('[data-dnd-dragging]')).toBeVisible();
  await touch('touchMove', ada.button('Custard tarts in Belém'));
  await expect(ada.titles('Saturday').first()).toHaveText('Dinner in Alfama');
  await lift();
  await touch('touchStart', ada.grip('Custard tarts in Belém'));
  await touch('touchMove', ada.grip('Custard tarts in Belém'), 20);
  await expect(ada.root.locator('[data-dnd-dragging]')).toBeVisible();
  await touch('touchMove', ada.button('Sunday'));
  await expect(ada.titles('Sunday').first()).toHaveText('Custard tarts in Belém');
  await lift();
  await ada.phone.button('Show the screen of Ben’s phone').tap();
  await expect(ada.phone.titles('Sunday').first()).toHaveText('Custard tarts in Belém');
  await expect(ada.phone.titles('Saturday').first()).toHaveText('Dinner in Alfama');
});

for (const [size, options] of Object.entries({ 'on a desktop': {}, 'at 360 pixels': SMALL_PHONE })) {
  test(`axe finds nothing ${size}: offline, in conflict, while editing and in dialogs @gate`, async ({ visit }) => {
    const ada = await visit(options);
    await ada.grip('Pack').press('ArrowUp');
    await ada.button('Do it for me').click();
    await expect(ada.button('Switch off')).toBeVisible();
    await expectAccessible(ada.page);
    await ada.button('Switch off').click();
    await ada.button('Dinner with live fado').click();
    await expect(ada.openCard.getByRole('textbox', { name: 'Note' })).toBeVisible();
    await expectAccessible(ada.page);
    for (const dialog of ['Invite', 'People and boards']) {
      await ada.button(dialog).click();
      await expect(ada.page.getByRole('dialog')).toBeVisible();
      await expectAccessible(ada.page);
      await ada.page.keyboard.press('Escape');
      await expect(ada.button(dialog)).toBeFocused();
    }
  });
}
