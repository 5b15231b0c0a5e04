// The life of a notebook in the template `notes`: its invitation, its devices, damage and its end.
import type { Page } from '@playwright/test';
import { expectAccessible, SMALL_PHONE } from '../board.ts';
import { asNodeMember } from '../node-member.ts';
import type { Device } from '../notes/device.mjs';
import { test } from '../notes/fixtures.ts';
import { chromiumOnly, expect } from '../world.ts';

const NOTEBOOKS = '.sidebar nav a';
const NOTES = '[aria-label=Notes] b';
const STATUS = '.list .status';

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

async function invite(device: Device): Promise<string> {
  await device.press('Share', 'Create link');
  const link = await device.read('dialog input');
  await device.press('Close');
  await device.untilSynced();
  return link;
}

/** Checks a screen with axe, and keeps a picture of it among the results. */
async function review({ driver }: Device, name: string): Promise<void> {
  const page: Page = driver.tab();
  await expectAccessible(page);
  await page.screenshot({ path: test.info().outputPath(`${name}.png`) });
}

test('an invitation shows its title and its sender without the engine', async ({ deployment, open }) => {
  const ada = await open('Ada');
  await ada.signUp(deployment.url);
  const link = await invite(ada);
  const ben = await open('Ben', SMALL_PHONE);
  const page: Page = ben.driver.tab();
  await page.route('**/*.wasm', () => {});
  await page.goto(link, { waitUntil: 'commit' });
  await ben.shows('h1', 'Ada invites you to Ada’s notes');
  await review(ben, 'invitation');
});

test('a guest exports a notebook and leaves it, and its owner deletes it @gate', async ({ deployment, open }) => {
  const ada = await open('Ada');
  const ben = await open('Ben');
  await ada.signUp(deployment.url);
  await ben.signUp(await invite(ada));
  await ben.shows('dialog q', 'Ada’s notes');
  await review(ben, 'join');
  await ben.press('Join');
  await ben.shows(NOTES, 'Welcome');
  await ada.press('Notebook settings');
  await ada.type('Name', ' 2');
  await ada.press('Rename');
  await ben.shows(NOTEBOOKS, 'Ada’s notes 2');

  const download = ben.driver.tab().waitForEvent('download');
  await ben.press('Notebook settings', 'Export');
  const exported = await (await download).path();
  await review(ben, 'settings');
  await ben.press('Leave notebook', 'Leave on all my devices');
  await ben.shows(NOTEBOOKS);
  await ben.press('New notebook');
  await ben.type('Name', 'Copy');
  await ben.type('Start from an export (optional)', import.meta.filename);
  await ben.press('Create');
  await ben.shows('dialog [role=alert]', expect.stringContaining('Choose another'));
  await ben.type('Start from an export (optional)', exported);
  await ben.press('Create', 'Welcome');
  await ben.shows('.ql-editor', expect.stringContaining('Things to try'));
  await ben.shows(NOTEBOOKS, 'Copy');

  await ada.press('Share');
  await ada.shows('[aria-label=Members] small', 'Owner', 'Has left');
  await review(ada, 'members');
  await ada.press('Remove Ben', 'Remove');
  await ada.shows('[aria-label=Members] b', 'Ada');
  await ada.press('Close', 'Notebook settings', 'Delete notebook', 'Delete on all my devices');
  await ada.shows(NOTEBOOKS);
  for (const device of [ada, ben]) await device.shows('.toast');
});

test('a person with a used link waits, and the owner lets them in @gate', async ({ deployment, open }) => {
  const ada = await open('Ada');
  await ada.signUp(deployment.url);
  const link = await invite(ada);
  await asNodeMember(link, '');
  const ben = await open('Ben');
  await ben.signUp(link);
  await ben.press('Join');
  await ben.shows(STATUS, expect.stringContaining('Your link has ended'));
  await ben.shows(NOTEBOOKS, 'Ada’s notes');
  await ben.shows('[role=alert]');
  await review(ben, 'waiting');
  await ada.press('Share');
  expect(await ben.read(STATUS)).toContain(await ada.read('[aria-label=Waiting] code'));
  await review(ada, 'waiting-list');
  await ada.press('Let them view');
  await ben.shows(NOTES, 'Welcome');
});

test('a new phone signs in by the QR code @gate', async ({ deployment, open }) => {
  const ada = await open('Ada');
  const phone = await open('phone', SMALL_PHONE);
  await ada.signUp(deployment.url);
  await ada.press('Account of Ada', 'Add a device');
  await phone.driver.goto(await ada.read('dialog dialog input'));
  await review(ada, 'code');
  await phone.press('Sign in on this device');
  await ada.shows('.phrase', await phone.read('.phrase'));
  await review(phone, 'words');
  await ada.press('Yes, the same words');
  await ada.shows('dialog [role=alert]', 'Your other device is signed in.');
  await phone.shows(NOTES, 'Welcome');
});

test('values of wrong types cost one note, until that is repaired @gate', async ({ deployment, open }) => {
  const ada = await open('Ada');
  await ada.signUp(deployment.url);
  await asNodeMember(
    await invite(ada),
    `await store.set('title', { a: 1 });
    await store.collection('notes').insert({ id: 'bad', title: { a: 1 }, isTrashed: [] });
    await store.collection('photos').insert({ note: 'welcome', file: 7 });`,
  );
  for (const reloads of [false, true]) {
    if (reloads) await ada.driver.reload();
    await ada.shows('.list .banner p', 'One note cannot be shown.');
    await ada.shows(NOTES, 'Welcome');
  }
  await review(ada, 'damaged');
  await ada.press('Repair');
  await ada.shows(NOTES, 'Repaired note', 'Welcome');
  await ada.shows('.list .banner, .toast');
});

/** Writes a note while the device is cut off from the others, and returns to the list. */
async function writeApart(device: Device, title: string, meanwhile: () => Promise<void>): Promise<void> {
  const page: Page = device.driver.tab();
  await device.untilCached();
  await page.context().setOffline(true);
  await page.reload();
  await device.press(title);
  await device.type('Title', 'Unsent');
  await device.append('only here');
  await device.shows(NOTES, expect.stringContaining('Unsent'), ...(title === 'New note' ? ['Welcome'] : []));
  await meanwhile();
  await page.context().setOffline(false);
}

for (const verb of ['Delete', 'Leave']) {
  test(`${verb} on one device keeps the unsent note of another readable @gate`, async ({ deployment, open }) => {
    const [ada, laptop, tablet] = [await open('Ada'), await open('Will'), await open('tablet')];
    if (verb === 'Leave') await ada.signUp(deployment.url);
    const phrase = await laptop.signUp(verb === 'Leave' ? await invite(ada) : deployment.url);
    if (verb === 'Leave') await laptop.press('Join');
    await laptop.untilSynced();
    await tablet.driver.goto(deployment.url);
    await tablet.press('I have an account');
    await tablet.type('Recovery phrase', phrase);
    await tablet.press('Sign in');
    await tablet.shows(NOTES, 'Welcome');
    await tablet.untilSynced();
    await writeApart(tablet, 'New note', async () => {
      await laptop.press('Notebook settings', `${verb} notebook`, `${verb} on all my devices`);
      await laptop.shows(NOTEBOOKS);
    });
    const page: Page = tablet.driver.tab();
    await expect(page.getByText('You have left or deleted this notebook.')).toBeVisible({ timeout: 45_000 });
    await page.reload();
    await tablet.shows('.ql-editor', 'only here');
    await review(tablet, 'remains');
    await page.setViewportSize(SMALL_PHONE.viewport);
    await tablet.press('Back to the list');
    await review(tablet, 'remains-phone');
    const download = page.waitForEvent('download');
    await tablet.press('Export');
    const exported = await (await download).path();
    await tablet.press('Remove', 'Remove from this device');
    await tablet.shows(NOTEBOOKS);
    await tablet.press('New notebook');
    await tablet.type('Name', 'Rescued');
    await tablet.type('Start from an export (optional)', exported);
    await tablet.press('Create', 'Unsent');
    await tablet.shows('.ql-editor', 'only here');
    for (const device of [laptop, tablet]) await device.shows('.toast');
  });
}

test('a note that is deleted forever during an edit can be recovered @gate', async ({ deployment, open }) => {
  const [ada, will] = [await open('Ada'), await open('Will')];
  await ada.signUp(deployment.url);
  await will.signUp(await invite(ada));
  await will.press('Join');
  await will.shows(NOTES, 'Welcome');
  await will.untilSynced();
  await writeApart(will, 'Welcome', async () => {
    await ada.press('Welcome', 'Delete', 'Delete forever', 'Delete for all members');
    await ada.shows(NOTES);
  });
  await will.shows('.list .banner p', 'One note was deleted during an edit.');
  await review(will, 'orphaned');
  await will.press('Recover');
  await ada.press('WelcomeUnsent');
  await ada.shows('.ql-editor', expect.stringContaining('only here'));
  for (const device of [will, ada]) await device.shows('.list .banner');
});

test('an account is renamed, a long title wraps, and a text is no photo @gate', async ({ deployment, open }) => {
  const ada = await open('Ada', SMALL_PHONE);
  const page: Page = ada.driver.tab();
  await ada.signUp(deployment.url);
  await ada.type('Title', ' to a title that is far too long for one line');
  expect(await page.locator('.title').evaluate((title) => title.scrollHeight - title.clientHeight)).toBeLessThan(4);
  for (const text of ['', 'a text']) {
    const file = { name: `${text.length}.png`, mimeType: 'image/png', buffer: Buffer.from(text) };
    await page.getByLabel('Add photos').setInputFiles(file);
    await ada.shows('.toast .problem', `“${file.name}” is no photo.`);
  }
  await review(ada, 'long-title');
  await ada.press('Dismiss', 'Back to the list');
  await page.getByLabel('Search all notes').fill('far too lo');
  await expect(page.locator('.list')).toContainText('Welcome to a title');
  await review(ada, 'search');
  await ada.press('Account of Ada');
  await ada.type('Your name', ' L.');
  await review(ada, 'account');
  await ada.press('Rename');
  await expect(page.getByLabel('Account of Ada L.')).toBeVisible();
});
