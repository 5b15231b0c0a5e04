import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { lower, OURS } from '../harness/rows.mjs';
import { addressOf, CONTENDERS, IDLE_MS, originOf, serveRows, serveSites } from './start/sites.mjs';

export const title = 'A return visit';
export const description = `The page of [the first visit](#the-first-visit) is opened again, and shows 50 rows from the
disk. The time counts from the navigation. The processor is throttled four times, the scripts are in the browser's cache, and
GossipStore connects to a relay. Each visit lasts three seconds. In the last row, it also has a view for each of 20 cards, and a key that expires.`;
export const parts = ['package', 'relay'];

export async function measure(harness) {
  const sites = await serveSites(harness);
  const relays = [`ws://127.0.0.1:${(await harness.startMailboxRelay()).port}`];

  /** Returns a browser that has visited a contender's page, and has stored so many rows. */
  async function firstVisit(name, count, hasCards) {
    const files = originOf(await serveRows(harness, count));
    const args = [`${files}/rows.json`, 1, { relays }];
    const source = name === OURS ? await harness.callOnce(originOf(sites[OURS]), 'publish', { args }) : files;
    const context = await harness.newContext(mkdtempSync(join(harness.folder, 'profile-')));
    const tab = await harness.openTab(addressOf(sites[name], { source, hasCards }), context);
    await tab.call('firstRows');
    while ((await tab.call('count')) < count) await setTimeout(100);
    await setTimeout(harness.scale(IDLE_MS, 0));
    await tab.close();
    return context;
  }

  async function returnVisit(name, context, hasCards) {
    const page = await context.newPage();
    await (await context.newCDPSession(page)).send('Emulation.setCPUThrottlingRate', { rate: 4 });
    await page.goto(addressOf(sites[name], { relays, hasCards }));
    const { shownAt } = await page.evaluate(() => window.loaded.firstRows());
    await setTimeout(harness.scale(IDLE_MS, 0));
    await page.close();
    return { shownAt };
  }

  const rows = [];
  for (const count of harness.scale([200, 1_000, 5_000, 20_000], [200])) {
    const hasCards = count === 20_000;
    const label = `${count.toLocaleString('en')} rows`;
    const contexts = {};
    for (const name of CONTENDERS) contexts[name] = await firstVisit(name, count, hasCards);
    const { shownAt } = await harness.rounds(label, 7, CONTENDERS, (name) =>
      returnVisit(name, contexts[name], hasCards),
    );
    for (const context of Object.values(contexts)) await context.close();
    rows.push(lower(label, 'ms', shownAt, { rival: 'Dexie' }));
  }
  return rows;
}
