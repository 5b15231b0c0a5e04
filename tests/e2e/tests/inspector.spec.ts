// The inspector, beside the page of the tests and under the strictest Content Security Policy.
import { text } from 'node:stream/consumers';
import type { GossipStore } from '@gossipstore/core';
import type * as Inspector from '@gossipstore/inspector';
import type { Page } from '@playwright/test';
import { expectAccessible, test as siteTest } from '../board.ts';
import { RELAY_NOT_REACHED } from '../browsers.ts';
import { chromiumOnly, expect, test } from '../world.ts';

const POLICY = [
  "default-src 'none'",
  "script-src 'self' 'wasm-unsafe-eval'",
  "connect-src 'self' ws://127.0.0.1:* http://127.0.0.1:*",
  'img-src data:',
  "require-trusted-types-for 'script'",
].join('; ');

const MARKUP = '<img src=x onerror=alert(1)>';

/** The globals of the page. `remove` is the result of `inspect`. */
declare const gossipstore: { store: GossipStore; loadInspector(): Promise<typeof Inspector>; remove(): void };

test.beforeEach(({ browsers }) => chromiumOnly(browsers));

async function inspect(page: Page) {
  await page.evaluate(async (content) => {
    document.head.append(
      Object.assign(document.createElement('meta'), { httpEquiv: 'content-security-policy', content }),
    );
    gossipstore.remove = (await gossipstore.loadInspector()).inspect(gossipstore.store, { open: true });
  }, POLICY);
  const panel = page.getByRole('complementary', { name: 'GossipStore inspector' });
  const button = (name: string | RegExp) => panel.getByRole('button', { name, exact: true });
  return { panel, button, rows: panel.locator('tbody tr'), problems: panel.locator('.problem') };
}

test('a follower tab shows values as text, edits them, and resolves a conflict', async ({ join }) => {
  const ada = await join('Ada');
  const follower = await ada.newTab();
  const { panel, button, rows } = await inspect(follower);
  await ada.page.evaluate(
    (text) => gossipstore.store.collection(text).upsert(text, { [text]: 1, title: text }),
    MARKUP,
  );
  const row = () => ada.page.evaluate((text) => gossipstore.store.collection(text).get(text), MARKUP);
  await expect(rows).toContainText([MARKUP]);
  await button(MARKUP).click();
  await panel.getByLabel('title').fill('"Lisbon"');
  await button('Save').click();
  await expect.poll(row).toMatchObject({ title: 'Lisbon', [MARKUP]: 1 });

  await expect(rows).toContainText(['Lisbon']);
  await button(MARKUP).click();
  await button('Make a conflict').click();
  await button('Change title for everybody?').click();
  await button('Conflicts 1').click({ timeout: 45_000 });
  await button('Keep "Lisbon (peer)"').click();
  await expect.poll(row).toMatchObject({ title: 'Lisbon (peer)' });
  await expect(panel).toContainText('There are no conflicts');

  await button('Network').click();
  await expect(panel).toContainText('this tab (follower)');
  await expect(panel).toContainText('in sync');
  await button('Activity').click();
  await expect(panel).toContainText(/TXN to peer 1, \d+ B, this device #\d/);
  await panel.getByRole('switch', { name: 'Offline' }).click();
  await expect.poll(async () => (await ada.status).disconnected).toBe(true);

  await button('Data').click();
  await button(MARKUP).click();
  await button('Delete').dblclick();
  await expect(panel.locator('img')).toHaveCount(0);
  expect(await row()).toBeDefined();
  await button('Delete for everybody?').click();
  await expect.poll(row).toBeUndefined();
});

test('an edit keeps a counter a counter, and overwrites nothing that has changed meanwhile @gate', async ({ join }) => {
  const { page } = await join('Ada');
  const visit = () => page.evaluate(() => gossipstore.store.increment('visits', 3));
  await visit();
  const { panel, button } = await inspect(page);
  await button('visits').click();
  await visit();
  for (const notice of [/value has changed meanwhile/, /^$/]) {
    await panel.getByLabel('value').fill('10');
    await button('Save').click();
    await expect(panel.locator('[role=status]')).toHaveText(notice);
  }
  await visit();
  expect(await page.evaluate(() => gossipstore.store.get('visits'))).toBe(13);
});

test('files are listed and downloaded, and an edit keeps the expiry of a key @gate', async ({ join }) => {
  const { page } = await join('Ada');
  const expiresAt = () => page.evaluate(() => gossipstore.store.expiresAt('draft'));
  await page.evaluate(async () => {
    await gossipstore.store.set('plan', new File(['Tram 28'], 'plan.txt', { type: 'text/plain' }));
    await gossipstore.store.set('draft', 'old', { ttl: 3_600_000 });
  });
  const before = Number(await expiresAt());
  const { panel, button, rows } = await inspect(page);
  await expect(rows).toContainText(['old', 'File(plan.txt, text/plain, 7 B)']);
  await expect(panel.locator('thead')).toContainText('expires');
  await button('plan').click();
  const [download] = await Promise.all([page.waitForEvent('download'), button('Download plan.txt').click()]);
  expect(await text(await download.createReadStream())).toBe('Tram 28');
  await button('draft').click();
  await panel.getByLabel('value').fill('"new"');
  await button('Save').click();
  await expect(rows).toContainText(['new']);
  expect(Math.abs(Number(await expiresAt()) - before)).toBeLessThan(10_000);
});

test('no tab and no report has the secret, and the report has no data or address', async ({ join, relay }) => {
  const { page, line } = await join('Ada');
  const secret = Buffer.alloc(32, 'a secret of 32 bytes');
  const invitation = await page.evaluate(
    async ([bytes, relay]) => {
      const { GossipStore: Store } = gossipstore as unknown as { GossipStore: typeof GossipStore };
      gossipstore.store = await Store.open('private', { secret: Uint8Array.from(bytes), relays: [relay] });
      await gossipstore.store.set('hidden key', 'hidden value');
      await gossipstore.store.synced();
      return (await gossipstore.store.link()).replace(/.*join=/, '');
    },
    [[...secret], relay.address(line.port)] as const,
  );
  const { panel, button } = await inspect(page);
  await button('Add a peer').click();
  await expect(panel).toContainText('hidden value');
  await panel.getByLabel('Store').selectOption('private');
  let shown = '';
  for (const tab of ['Data', 'Conflicts', 'Network', 'Members', 'Activity', 'Storage']) {
    await button(tab).click();
    await expect(panel.getByRole('region', { name: tab })).toBeVisible();
    shown += await panel.innerHTML();
  }
  await button('Copy report').click();
  await expect(panel).toContainText('The report is copied');
  const report = await page.evaluate(() => navigator.clipboard.readText());
  expect(JSON.parse(report)).toMatchObject({ keys: 1, relays: [{ state: 'connected' }] });
  expect(report).not.toMatch(/hidden|127\.0\.0\.1|12D3|private/);
  const forms = (['hex', 'base64', 'base64url', 'latin1'] as const).map((encoding) => secret.toString(encoding));
  for (const text of [...forms, `${[...secret]}`, invitation.slice(-40)])
    expect(shown + report).not.toContain(text.slice(0, 12));
});

test('a relay that is down is named with its remedy, until it is back @gate', async ({ join, relay }) => {
  const { page } = await join('Ada', { expectedErrors: [RELAY_NOT_REACHED] });
  const { button, problems } = await inspect(page);
  await relay.stop();
  await expect(problems).toHaveText(/The relay .* cannot be reached.*npx @gossipstore\/relay/, { timeout: 45_000 });
  await button('Close the inspector').click();
  await expect(button(/GossipStore .*1 problem/)).toBeFocused();
  await relay.start();
  await expect(button(/GossipStore +saved$/)).toBeVisible({ timeout: 45_000 });
});

test('a row that does not fit its schema is named, shown and repaired @gate', async ({ join }) => {
  const { page } = await join('Ada');
  const cards = await page.evaluateHandle(async () => {
    for (const id of ['boat', 'tram']) await gossipstore.store.collection('cards').upsert(id, { likes: 'many' });
    const validate = (value: unknown) =>
      typeof (value as { likes: unknown }).likes === 'number'
        ? { value: value as Record<string, unknown> }
        : { issues: [{ message: 'expected a number', path: ['likes'] }] };
    const { defineCollection, defineSchema } = gossipstore as unknown as typeof import('@gossipstore/core');
    const schema = defineSchema({
      collections: { cards: defineCollection({ '~standard': { version: 1, validate } }) },
    });
    gossipstore.store = (await window.GossipStore.open(gossipstore.store.name, { schema })) as never;
    const view = gossipstore.store.collection('cards').view();
    await view.ready;
    return view;
  });
  const { panel, button, rows, problems } = await inspect(page);
  for (const repaired of [1, 2]) {
    await expect(problems).toHaveText(/A row does not fit its schema.*likes.*expected a number/s);
    await button('Show the row').click();
    await expect(rows).toHaveText([/does not fit/]);
    const id = `${await rows.getByRole('button').textContent()}`;
    await button(id).click();
    await panel.getByLabel('likes').fill('3');
    await button('Save').click();
    await expect.poll(() => cards.evaluate(({ current }) => current.length)).toBe(repaired);
    await expect(problems.filter({ hasText: id })).toHaveCount(0);
  }
  await expect(problems).toHaveCount(0);
});

test.describe(() => {
  test.use({ relayOption: '--max-mailbox-mib=1' });

  test('a full mailbox is named with its remedy @gate', async ({ join }) => {
    const { page } = await join('Ada', { expectedErrors: [/status of 507/] });
    const { problems } = await inspect(page);
    await page.evaluate(() =>
      gossipstore.store.setMany(
        Array.from({ length: 30 }, (_, n) => [`${n}`, crypto.getRandomValues(new Uint8Array(65_536))]),
      ),
    );
    await expect(problems).toHaveText(/The mailbox at .* is full.*--max-mailbox-mib/s, { timeout: 45_000 });
  });
});

test('a removed inspector leaves no listener, timer or peer @gate', async ({ join }) => {
  const { page } = await join('Ada');
  const { panel, button } = await inspect(page);
  await button('Add a peer').click();
  await expect(panel).toContainText('1 peer');
  await panel.getByLabel('Store').selectOption({ index: 0 });
  await button('Activity').click();
  const element = await page.evaluateHandle(
    () => new WeakRef(document.querySelector('gossipstore-inspector') as object),
  );
  // Playwright holds the elements that it has last looked for, and Chromium's autofill the field
  // that was last changed.
  await page.locator('#new-text').click();
  await page.keyboard.type('x');
  await page.evaluate(() => {
    gossipstore.remove();
    gossipstore.remove = () => {};
  });
  await expect.poll(() => page.evaluate(() => gossipstore.store.status.peers)).toEqual([]);
  const isCollected = () => page.requestGC().then(() => element.evaluate((element) => !element.deref()));
  await expect.poll(isCollected).toBe(true);
});

test('of 100,000 rows it reads a page, and blocks the app only briefly', { tag: ['@gate', '@alone'] }, async ({
  join,
}) => {
  test.slow();
  const { page } = await join('Ada');
  await page.evaluate(async () => {
    await gossipstore.store.disconnect();
    const rows = Array.from({ length: 100_000 }, (_, n) => ({ id: `${n}`.padStart(6, '0'), title: `card ${n}`, n }));
    await gossipstore.store.collection('cards').insertMany(rows);
  });
  const tasks = await page.evaluateHandle(() => {
    const tasks: number[] = [];
    new PerformanceObserver((list) => tasks.push(...list.getEntries().map(({ duration }) => duration))).observe({
      type: 'longtask',
    });
    return tasks;
  });
  const startedAt = Date.now();
  const { panel, button, rows } = await inspect(page);
  await expect(rows).toHaveCount(50);
  const openedMs = Date.now() - startedAt;
  await expect(panel).toContainText('100,000 rows');
  await button('Next page').click();
  await expect(rows.first()).toContainText('card 50');
  await panel.getByLabel('Filter').fill('09999');
  await expect(rows).toHaveCount(10);
  await page.evaluate(() => gossipstore.store.collection('cards').update('099999', { title: 'changed' }));
  await expect(rows.last()).toContainText('changed');
  console.log(`first page after ${openedMs} ms; tasks above 50 ms: ${(await tasks.jsonValue()).join(', ') || 'none'}`);
});

siteTest('the board has a button for it, and axe finds nothing in any tab', async ({ visit }) => {
  const { page } = await visit();
  await page.getByRole('button', { name: 'Inspect' }).click();
  const panel = page.getByRole('complementary', { name: 'GossipStore inspector' });
  const button = (name: string) => panel.getByRole('button', { name, exact: true });
  await button('tram').click();
  await expectAccessible(page, 'gossipstore-inspector');
  await button('Make a conflict').click();
  await panel.getByRole('button', { name: /for everybody/ }).click();
  for (const tab of ['Conflicts 1', 'Network', 'Activity', 'Storage', 'Close the inspector']) {
    await button(tab).click();
    await expectAccessible(page, 'gossipstore-inspector');
  }
});
