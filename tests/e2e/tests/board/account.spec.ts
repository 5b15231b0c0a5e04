// "Keep my boards": accounts in the board, with Chromium's virtual authenticator.
import type { Locator, Page } from '@playwright/test';
import { expect, expectAccessible, SMALL_PHONE, skipTour, test, type Visitor } from '../../board.ts';
import { chromiumOnly } from '../../world.ts';

const ACCOUNT_CODE = /account-chunk/;

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

test('boards follow a person to a second device, survive a lock-out, and return by passkey @gate', async ({
  visit,
}) => {
  test.slow();
  const requests: string[] = [];
  const setUp = async (page: Page) => {
    page.context().on('request', (request) => requests.push(request.url()));
    await addAuthenticator(page, { hasPrf: true });
  };
  const laptop = await visit({ usesAccount: true, setUp });
  let phrase = '';

  await test.step('a first visit downloads no code for accounts', async () => {
    await laptop.root.getByLabel('Name of the trip').fill('Porto');
    await laptop.page.evaluate(() => navigator.serviceWorker.ready.then(() => {}));
    await review(laptop, 'first-visit');
    expect(requests.filter((url) => ACCOUNT_CODE.test(url))).toEqual([]);
  });

  await test.step('the board moves into a new account', async () => {
    await laptop.phone.root.getByRole('switch', { name: 'Flight mode' }).click();
    await laptop.phone.rename('Tile museum', 'Tiles in flight');
    await laptop.phone.button('Tiles in flight').click();
    const photo = { name: 'photo.png', mimeType: 'image/png', buffer: await laptop.root.locator('h1').screenshot() };
    await laptop.phone.openCard.locator('input[type=file]').setInputFiles(photo);
    await expect(laptop.phone.openCard.locator('img[src^="blob:"]')).toBeVisible();
    await laptop.phone.button('Done').click();
    phrase = await keepBoards(laptop, 'Your passkey is ready');
    await expect(laptop.page.locator('[data-card=tiles] img[src^="blob:"]')).toHaveCount(1);
    await expect(laptop.page.locator('[data-card]', { hasText: 'Tiles in flight' })).toHaveCount(1);
    expect(requests.filter((url) => ACCOUNT_CODE.test(url))).not.toEqual([]);
    await expect(boardsOf(laptop)).toHaveText([/Porto.*Owner/]);
    await expect(dialogOf(laptop)).not.toContainText('Only on this device');
  });

  await laptop.button('Add a device').click();
  const phone = await visit({ usesAccount: true, path: await deviceLinkOf(laptop), ...SMALL_PHONE });
  await test.step('a phone signs in by the code and its four words', async () => {
    await compareWords(laptop, phone);
    await laptop.button('Yes, the same words').click();
    await expect(dialogOf(laptop)).toContainText('Your other device has your boards now');
    await review(laptop, 'device-added');
    await laptop.button('Done').click();
    await expect(boardsOf(phone)).toHaveText([/Porto.*Owner/]);
    await expect(phone.whereabouts).toContainText('in the encrypted mailbox');
  });

  await test.step('a board that the phone joins appears on the laptop', async () => {
    const host = await visit({ setUp: skipTour });
    await host.root.getByLabel('Name of the trip').fill('Madeira');
    const invitation = await host.invite();
    await expect(host.whereabouts).toContainText('in the encrypted mailbox');
    await host.page.close();
    await phone.page.goto(new URL(invitation, phone.page.url()).href);
    await expect(boardsOf(laptop)).toHaveText([/Porto.*Owner/, /Madeira.*Can edit/]);
    await expect(phone.whereabouts).toContainText('in the encrypted mailbox');
    await review(laptop, 'my-boards');
  });

  // A lock-out needs each address at which a board was saved, and the phone's line is one of them.
  await phone.setOnline(false);
  phone.line.cut();
  await phone.rename('Pack', 'Pack light');
  await test.step('signing out is refused with unsent changes; a lock-out names the boards that it missed', async () => {
    await phone.button('My boards').click();
    await expect(boardsOf(phone)).toHaveText([/Porto/, /Madeira.*open now/]);
    await review(phone, 'phone-my-boards');
    await phone.button('Sign out').click();
    await phone.button('Sign out').click();
    await laptop.button('Sign out other devices').click();
    await review(laptop, 'sign-out-others');
    // The bar may be gone before the next poll of `expect`.
    const progress = laptop.page.waitForFunction(() => document.querySelector('dialog progress'));
    await laptop.button('Use my passkey').click();
    await progress;
    await shot(laptop, 'sign-out-others-progress');
    await expect(phone.page.getByRole('alert')).toContainText('only on this device, so nothing was deleted');
    await review(phone, 'sign-out-refused');
    await phone.page.keyboard.press('Escape');
    await expect(phone.button('My boards')).toBeFocused();
    await expect(boardsOf(laptop, 'Not reached')).toHaveText([/Porto/, /Madeira/]);
    await review(laptop, 'sign-out-others-failed');
    await laptop.button('Try again').click();
    // The laptop's own address leads to the same mailboxes.
    await laptop.button('sign them out anyway').click();
    await expect(dialogOf(laptop)).toContainText('All other devices are signed out');
    phone.line.restore();
    await review(laptop, 'sign-out-others-done');
    await laptop.button('Done').click();
    await expect.poll(() => ownNameOf(laptop)).toBe('Ada');
  });

  await test.step('the phone is signed out, and sends its change after signing in again', async () => {
    await phone.setOnline(true);
    await expect(phone.root).toContainText('Another device has signed this one out');
    await review(phone, 'signed-out');
    await phone.button('Inspect').click();
    const inspector = phone.page.getByRole('complementary', { name: 'GossipStore inspector' });
    await inspector.getByRole('button', { name: 'Account' }).click();
    await expect(inspector).toContainText('Another device has signed this one out');
    await expect(inspector.getByRole('row', { name: 'Status signed-out' })).toHaveCount(1);
    await expect(inspector.getByRole('row', { name: /^board .*no (no|yes)$/ })).toHaveCount(2);
    await review(phone, 'inspector', 'gossipstore-inspector');
    await phone.page.keyboard.press('Escape');
    await phone.button('Inspect').click();
    await phone.button('Sign in again').click();
    await review(phone, 'sign-in-again');
    await typePhrase(phone, phrase);
    await expect(phone.whereabouts).toContainText('in the encrypted mailbox');
    await expect(phone.root).not.toContainText('signed this one out');
    await phone.page.close();
  });

  await test.step('signing out leaves no board, and the passkey brings all back', async () => {
    await signOut(laptop);
    expect(await laptop.page.evaluate(() => JSON.stringify(localStorage))).not.toMatch(/Porto|Madeira/);
    await laptop.button('Keep my boards').click();
    await laptop.button('Sign in').click();
    await review(laptop, 'sign-in');
    await laptop.button('Use my passkey').click();
    await expect(boardsOf(laptop)).toHaveText([/Porto.*Owner/, /Madeira.*Can edit/]);
    await expect(boardsOf(laptop, 'Only on this device')).toHaveText([/Lisbon/]);
    await review(laptop, 'signed-in');
    await boardsOf(laptop).first().getByRole('button', { name: 'Hide' }).click();
    await expect(boardsOf(laptop)).toHaveText([/Madeira/]);
    await expect(laptop.button('Show 1 hidden board')).toBeVisible();
    await dialogOf(laptop).getByRole('link', { name: 'Madeira' }).click();
    await expect(laptop.card('Pack light')).toBeVisible();
  });
});

test('without a fitting passkey, a guest keeps a board by the phrase alone', { tag: '@gate' }, async ({ visit }) => {
  test.slow();
  const host = await visit();
  await host.root.getByLabel('Name of the trip').fill('Madeira');
  const setUp = (page: Page) => addAuthenticator(page, { hasPrf: false });
  const guest = await visit({ usesAccount: true, path: await host.invite(), setUp, ...SMALL_PHONE });
  await expect(guest.whereabouts).toContainText('with Ada');
  await host.page.close();
  await review(guest, 'phone-first-visit');
  // An abandoned account, whose words nobody has confirmed, must not stand in the way.
  await guest.button('Keep my boards').click();
  await guest.button('Create a passkey').click();
  await expect(wordsOf(guest)).toHaveCount(12);
  await guest.page.reload();
  const phrase = await keepBoards(guest, 'these words are your only key');
  await expect(boardsOf(guest)).toHaveText([/Madeira.*Can edit/]);

  await guest.page.goto(new URL('/', guest.page.url()).href);
  await guest.button('My boards').click();
  await expect(boardsOf(guest)).toHaveText([/Madeira/, /Lisbon.*Owner/]);
  await guest.page.close();

  const laptop = await visit({ usesAccount: true });
  await laptop.root.getByLabel('Name of the trip').fill('Porto');
  await laptop.button('Keep my boards').click();
  await laptop.button('Sign in').click();
  await typePhrase(laptop, `${'abandon '.repeat(11)}about`);
  await expect(laptop.page.getByRole('alert')).toContainText('That does not open your account');
  await review(laptop, 'wrong-phrase');
  await typePhrase(laptop, phrase);
  await expect(boardsOf(laptop, 'Only on this device')).toHaveText([/Porto/]);
  await laptop.button('Keep').click();
  await expect(boardsOf(laptop)).toHaveText([/Madeira/, /Lisbon/, /Porto/]);
  await expect(dialogOf(laptop)).not.toContainText('Only on this device');
  await dialogOf(laptop).getByRole('link', { name: 'Porto' }).click();
  await expect(laptop.page).toHaveTitle(/^Porto/);
  await expect.poll(() => ownNameOf(laptop)).toBe('Ada');

  // After a lock-out, a new device cannot tell which of two own boards the plain address means.
  await laptop.button('My boards').click();
  await laptop.button('Sign out other devices').click();
  await typePhrase(laptop, phrase);
  await laptop.button('Done').click();
  await laptop.button('Add a device').click();
  const phone = await visit({ usesAccount: true, path: await deviceLinkOf(laptop), ...SMALL_PHONE });
  await compareWords(laptop, phone);
  await laptop.button('Yes, the same words').click();
  await expect(boardsOf(phone)).toHaveText([/Madeira/, /Lisbon/, /Porto/]);
});

test('a signed-in board opens offline, and its other tabs follow the account', { tag: '@gate' }, async ({ visit }) => {
  test.slow();
  const laptop = await visit({ usesAccount: true, setUp: (page) => addAuthenticator(page, { hasPrf: true }) });
  await laptop.root.getByLabel('Name of the trip').fill('Porto');
  const context = laptop.page.context();
  const tab = await context.newPage();
  await tab.goto(laptop.page.url());
  await expect(tab).toHaveTitle(/^Porto/);
  await laptop.page.bringToFront();
  await keepBoards(laptop, 'Your passkey is ready');
  await expect(tab.getByRole('button', { name: 'My boards', exact: true })).toBeVisible();

  await laptop.button('Add a device').click();
  const stranger = await visit({ usesAccount: true, path: await deviceLinkOf(laptop) });
  await compareWords(laptop, stranger);
  await laptop.button('No').click();
  await expect(stranger.page.getByRole('alert')).toContainText('The other device has declined');
  await expect(dialogOf(laptop)).toContainText('That device got nothing');
  await review(stranger, 'link-declined');

  await laptop.page.keyboard.press('Escape');
  await laptop.button('People and boards').click();
  await dialogOf(laptop).getByLabel('Your name').fill('Grace');
  await expect(tab.locator('.faces .face').first()).toHaveAccessibleName('Grace');

  await laptop.page.waitForFunction(() => navigator.serviceWorker.controller);
  await (await context.newCDPSession(laptop.page)).send('Network.clearBrowserCache');
  await context.route(ACCOUNT_CODE, (route) => route.abort());
  await laptop.page.reload();
  await expect(laptop.page).toHaveTitle(/^Porto/);

  await laptop.button('My boards').click();
  await expect(boardsOf(laptop)).toHaveText([/Porto.*Owner/]);
  expect(await ownNameOf(laptop)).toBe('Grace');
  await signOut(laptop);
  await expect(tab).toHaveTitle(/^Lisbon/);
});

async function addAuthenticator(page: Page, { hasPrf }: { hasPrf: boolean }): Promise<void> {
  const session = await page.context().newCDPSession(page);
  await session.send('WebAuthn.enable');
  const abilities = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true, hasPrf };
  await session.send('WebAuthn.addVirtualAuthenticator', {
    options: { protocol: 'ctap2', ctap2Version: 'ctap2_1', transport: 'internal', ...abilities },
  });
}

const dialogOf = ({ page }: Visitor): Locator => page.getByRole('dialog');

const wordsOf = ({ root }: Visitor): Locator => root.getByRole('list', { name: /words/ }).getByRole('listitem');

const ownNameOf = ({ page }: Visitor) =>
  page.evaluate(() => window.gossipstore?.store.members.get(window.gossipstore.store.me)?.name);

function boardsOf(visitor: Visitor, name = 'My boards'): Locator {
  return dialogOf(visitor).getByRole('list', { name }).getByRole('listitem');
}

/** Creates an account with the keyboard alone, and returns its phrase. */
async function keepBoards(visitor: Visitor, explanation: string): Promise<string> {
  const { keyboard } = visitor.page;
  const press = async (...keys: string[]) => {
    for (const key of keys) await keyboard.press(key);
  };
  await visitor.button('Keep my boards').press('Enter');
  await expect(visitor.button('Create a passkey')).toBeVisible();
  await review(visitor, 'keep');
  await press('Tab', 'Enter');
  await expect(dialogOf(visitor)).toContainText(explanation);
  const words = await wordsOf(visitor).allTextContents();
  expect(words).toHaveLength(12);
  await review(visitor, 'phrase');
  await press('Tab', 'Tab', 'Enter');
  const labels = dialogOf(visitor).getByText(/^Word \d+$/);
  await expect(labels).toHaveCount(3);
  const asked = (await labels.allTextContents()).map((label) => words[Number(label.slice(5)) - 1]);
  for (const word of [...asked.slice(0, -1), `${asked.at(-1)}x`]) {
    await press('Tab');
    await keyboard.type(word as string);
  }
  await press('Enter');
  await expect(visitor.page.getByRole('alert')).toContainText('is not right');
  await review(visitor, 'confirm');
  await press('Backspace', 'Enter');
  await expect(dialogOf(visitor)).toHaveAccessibleName('My boards');
  return words.join(' ');
}

/** Returns the fragment of the link that "Add a device" shows. */
async function deviceLinkOf(visitor: Visitor): Promise<string> {
  await expect(dialogOf(visitor).getByRole('img', { name: /QR code/ })).toBeVisible();
  await review(visitor, 'add-device');
  return new URL(await dialogOf(visitor).getByLabel('Link', { exact: true }).inputValue()).hash;
}

async function compareWords(signedIn: Visitor, newcomer: Visitor): Promise<void> {
  await expect(newcomer.button('Sign in on this device')).toBeVisible();
  await review(newcomer, 'link');
  await newcomer.button('Sign in on this device').click();
  await expect(wordsOf(newcomer)).toHaveCount(4);
  await expect(wordsOf(signedIn)).toHaveText(await wordsOf(newcomer).allTextContents());
  await review(newcomer, 'link-words');
  await review(signedIn, 'add-device-words');
}

async function typePhrase(visitor: Visitor, phrase: string): Promise<void> {
  await dialogOf(visitor).getByLabel('Your 12 words').fill(phrase);
  await visitor.button('Use these words').click();
}

/** Signs out from the list of boards, and waits for the new board of a first visit. */
async function signOut(visitor: Visitor): Promise<void> {
  await visitor.button('Sign out').click();
  await review(visitor, 'sign-out');
  await visitor.button('Sign out').click();
  await expect(visitor.page).toHaveTitle(/^Lisbon/);
}

/** Checks a screen with axe. */
async function review(visitor: Visitor, name: string, part = ':is(dialog, .sheet, .heading, .banner)'): Promise<void> {
  await shot(visitor, name);
  await expectAccessible(visitor.page, part);
}

/** Saves a picture of a screen, if `GOSSIPSTORE_SHOTS` names a folder. */
async function shot({ page }: Visitor, name: string): Promise<void> {
  const folder = process.env.GOSSIPSTORE_SHOTS;
  if (folder) await page.screenshot({ path: `${folder}/${name}-${page.viewportSize()?.width}.png` });
}
