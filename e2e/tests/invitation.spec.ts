// Invitations: only invited people join a list, and each tab of their browser opens it.
import { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { invitationToList, newSecret } from '../invitation.mjs';
import { expect, type Person, RELAY_NOT_REACHED, test } from '../world.ts';

/** Opens a link in another tab of the same browser. */
async function openTab(person: Person, fragment: string): Promise<Page> {
  const page = await person.page.context().newPage();
  page.on('pageerror', (error) => person.recordError(`page error: ${error.stack ?? error.message}`));
  await page.goto(new URL(fragment, person.page.url()).href);
  await page.waitForFunction(() => window.gossipstore !== undefined);
  return page;
}

/** The name and the id of the list that a tab shows. */
const listIdentity = (page: Page) =>
  page.evaluate(() => {
    const store = window.gossipstore?.store as GossipStore;
    return { name: store.name, id: store.id };
  });

const row = (page: Page, text: string) => page.locator('#list .row', { has: page.getByText(text, { exact: true }) });

/** Returns an invitation to another list with the same name. */
const inviteToOtherList = async (...relays: string[]) => `#join=${await invitationToList(newSecret(), relays)}`;

test('a joined list is opened by its name and keeps the relays of the invitation', async ({ join }) => {
  const [ada, ben] = [await join('Ada'), await join('Ben')];
  const joined = await listIdentity(ben.page);
  expect(joined).toEqual(await listIdentity(ada.page));
  const { page } = ben;
  const link = new URL('#list=shopping', page.url()).href;
  // The invitation was removed from the address bar, where others could read it.
  expect(page.url()).toBe(link);
  await page.goto('about:blank');
  await page.goto(link);
  await page.waitForFunction(() => window.gossipstore !== undefined);
  expect(await listIdentity(page)).toEqual(joined);
  await ada.add('milk');
  await expect(ben.row('milk')).toBeVisible();
});

test('a list whose name is taken gets a number, and keeps it when opened again', { tag: '@long' }, async ({
  join,
  relay,
}) => {
  const ada = await join('Ada', { fragment: `#list=shopping&relay=${relay.address()}` });
  await ada.add('hers');
  const link = await inviteToOtherList(relay.address());
  // First while the other list is open in a tab, which leads. Below, while no tab has it open.
  const second = await openTab(ada, link);
  await expect(second).toHaveTitle('shopping (2) · GossipStore');
  expect(await listIdentity(second)).not.toEqual(await listIdentity(ada.page));
  await expect(second.locator('#list .row')).toHaveCount(0);
  const joined = await listIdentity(second);
  const first = ada.page.url();
  await ada.page.close();
  await second.goto('about:blank');
  await second.goto(new URL(link, first).href);
  await second.waitForFunction(() => window.gossipstore !== undefined);
  expect(await listIdentity(second)).toEqual(joined);

  const ben = await join('Ben', { fragment: link });
  await ben.add('theirs');
  await expect(row(second, 'theirs')).toBeVisible();
});

test('reports a truncated or altered link', async ({ invite, join, relay }) => {
  const ada = await join('Ada');
  const whole = await invite(relay.address());
  const page = await ada.page.context().newPage();
  for (const [fragment, message] of [
    [whole.slice(0, -9), 'cut off'],
    [`${whole.slice(0, 30)}${whole[30] === 'x' ? 'y' : 'x'}${whole.slice(31)}`, 'changed on its way'],
  ] as const) {
    await page.goto('about:blank');
    await page.goto(new URL(fragment, ada.page.url()).href);
    await expect(page.locator('#notice')).toContainText(message);
    await expect(page.locator('#badge')).toHaveText('Could not start');
  }
});

test('a link changes the relays of an existing list only if the user agrees', { tag: '@long' }, async ({
  join,
  relay,
}) => {
  const own = relay.address();
  const stranger = '/ip4/127.0.0.1/tcp/1/ws/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp';
  const ada = await join('Ada', { fragment: `#list=shopping&relay=${own}`, expectedErrors: [RELAY_NOT_REACHED] });
  await ada.add('milk');
  const relays = async (page: Page) =>
    page.evaluate(() => window.gossipstore?.store.status.relays.map(({ address }) => address));
  expect(await relays(ada.page), 'a new list uses the relays of the link').toEqual([own]);
  const link = new URL(`#list=shopping&relay=${stranger}`, ada.page.url()).href;
  const { page } = ada;
  await page.goto('about:blank');
  await page.goto(link);
  await page.waitForFunction(() => window.gossipstore !== undefined);
  expect(await relays(page)).toEqual([own]);
  await expect(page.locator('#notice')).toContainText(stranger);
  const reloaded = page.waitForEvent('load');
  await page.getByRole('button', { name: 'Use it too' }).click();
  await reloaded;
  await page.waitForFunction(() => window.gossipstore !== undefined);
  await expect.poll(() => relays(page)).toEqual([own, stranger]);
});

test('a pasted link does not appear in the history of the browser', { tag: '@long' }, async ({
  invite,
  join,
  relay,
}) => {
  const ada = await join('Ada', { fragment: '#list=alone' });
  const visited: string[] = [];
  ada.page.on('framenavigated', (frame) => visited.push(frame.url()));
  const link = new URL(await invite(relay.address()), ada.page.url()).href;
  await ada.page.getByLabel('Link to another list').fill(link);
  await ada.page.getByRole('button', { name: 'Join' }).click();
  await expect(ada.page).toHaveTitle('shopping · GossipStore');
  const ben = await join('Ben');
  await ben.add('milk');
  await expect(ada.row('milk')).toBeVisible();
  expect(visited.filter((url) => url.includes('join='))).toEqual([]);
});

test('the link copied by the page expires after seven days', async ({ join }) => {
  const ada = await join('Ada');
  await ada.page.getByRole('button', { name: 'Share' }).click();
  await expect(ada.page.getByText('within 7 days')).toBeVisible();
  const link = await ada.page.evaluate(() => navigator.clipboard.readText());
  const { expires } = await GossipStore.readInvitation(new URL(link).hash.replace('#join=', ''));
  expect(Math.round(((expires?.getTime() ?? 0) - Date.now()) / 86_400_000)).toBe(7);
});
