import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { openLine } from '../harness/line.mjs';
import { lower, OURS, processorLimit } from '../harness/rows.mjs';
import { addressOf, CONTENDERS, IDLE_MS, originOf, serveRows, serveSites } from './start/sites.mjs';

export const title = 'The first sync, and the next opening';
export const description = `A new device gets cities of GeoNames from the mailbox, and shows the first 50 by name. Bytes
are counted at 10 Mbit/s, and times without a limit. The rivals fetch one file with Brotli. *Processor* is the time of the
page's main thread. A longest task of 0 means none over 50 ms. *Opening* includes the start of the engine.`;
export const parts = ['package', 'relay'];

const SHORT_VISITS = 4;
const SHORT_VISIT_MS = 2_000;

export async function measure(harness) {
  const sites = await serveSites(harness);
  const relay = await harness.startMailboxRelay();
  const line = await openLine(harness, relay.port);
  const relays = [`ws://127.0.0.1:${line.port}`];
  const newProfile = () => harness.newContext(mkdtempSync(join(harness.folder, 'profile-')));
  const open = (name, options, context) => harness.openTab(addressOf(sites[name], options), context);

  async function publish(count, steps, mailbox = true) {
    const rows = await serveRows(harness, count);
    const writer = await harness.openTab(originOf(sites[OURS]));
    const invitation = await writer.call('publish', `${originOf(rows)}/rows.json`, steps, { relays, mailbox });
    if (mailbox) await writer.close();
    const files = originOf(await line.addPort(rows));
    return { count, optionsOf: (name) => ({ source: name === OURS ? invitation : files }) };
  }

  async function receive(name, { count, optionsOf }, then) {
    const context = await newProfile();
    line.down = 0;
    const tab = await harness.openTab(`${originOf(sites[name])}`, context);
    const devtools = await context.newCDPSession(tab.page);
    await devtools.send('Performance.enable', { timeDomain: 'threadTicks' });
    await tab.page.goto(addressOf(sites[name], optionsOf(name)));
    await tab.page.reload();
    const { shownAt } = await tab.call('firstRows');
    const before = line.down / 1e6;
    while ((await tab.call('count')) < count) await setTimeout(100);
    await setTimeout(harness.scale(IDLE_MS, 0));
    const { metrics } = await devtools.send('Performance.getMetrics');
    const processor = 1_000 * metrics.find(({ name }) => name === 'TaskDuration').value;
    const received = { shownAt, before, all: line.down / 1e6, processor, longest: await tab.call('longestTask') };
    const memory = name === OURS ? { wasm: (await tab.call('wasmBytes')) / 1e6 } : {};
    await tab.close();
    return { ...received, ...memory, ...(await Promise.resolve(then?.(name, context)).finally(() => context.close())) };
  }

  /** Each visit edits the first row, and closes its tab as soon as that is stored. */
  async function reopen(name, context) {
    const times = {};
    let population;
    for (const visit of ['known', 'afterEdit', 'afterWrite']) {
      const tab = await open(name, { writesFirst: visit === 'afterWrite' }, context);
      const { openedAt, shownAt, first } = await tab.call('firstRows');
      if (first.population !== (population ?? first.population)) throw new Error(`${name} shows an old row`);
      times[visit] = shownAt - openedAt;
      population = first.population + 1;
      await tab.call('update', first.id, { population });
      await tab.close();
      await setTimeout(harness.scale(1_000, 0));
    }
    return times;
  }

  async function interrupt({ count, optionsOf }) {
    const context = await newProfile();
    line.down = 0;
    for (let visit = 0; visit < SHORT_VISITS; visit += 1) {
      const tab = await open(OURS, optionsOf(OURS), context);
      await setTimeout(SHORT_VISIT_MS);
      await tab.close();
    }
    const tab = await open(OURS, optionsOf(OURS), context);
    await tab.call('firstRows');
    while ((await tab.call('count')) < count) await setTimeout(100);
    await context.close();
    return { all: line.down / 1e6 };
  }

  const count = harness.scale(100_000, 2_000);
  const imported = await publish(count, 1);
  const grown = await publish(count, 20);
  const triple = await publish(3 * count, 1);
  line.bitsPerSecond = 10e6;
  const bytes = await harness.rounds('one import', 1, CONTENDERS, (name) => receive(name, imported));
  const steps = await harness.rounds('20 steps', 1, [OURS], (name) => receive(name, grown));
  const cut = await harness.rounds('short visits', 1, [OURS], () => interrupt(imported));
  line.bitsPerSecond = Number.POSITIVE_INFINITY;
  // Dexie takes a minute for a round.
  const timed = (store, then) => (name, round) =>
    name === 'Dexie' && round > 0 ? undefined : receive(name, store, then);
  const small = await harness.rounds('100,000 rows', 3, CONTENDERS, timed(imported));
  const large = await harness.rounds('300,000 rows', 3, CONTENDERS, timed(triple, reopen));
  const member = await harness.rounds('from a member', 1, [OURS], timed(await publish(3 * count, 1, false)));
  return [
    lower('100,000 rows: downloaded', 'MB', bytes.all, { limit: 5 }),
    lower('100,000 rows: downloaded before the first rows', 'MB', bytes.before, { limit: 1.5 }),
    lower('100,000 rows: processor', 'ms', small.processor, { rival: 'Yjs' }),
    lower('300,000 rows: processor', 'ms', large.processor, { rival: 'Yjs' }),
    lower('300,000 rows: first rows', 'ms', large.shownAt, { rival: 'Yjs' }),
    lower('300,000 rows: longest task', 'ms', large.longest, processorLimit(100)),
    lower('300,000 rows: open to a known view', 'ms', large.known, { rival: 'Dexie' }),
    lower('the same after an edit and closing', 'ms', large.afterEdit, { rival: 'Dexie' }),
    lower('the same with a write before the view', 'ms', large.afterWrite, { rival: 'Dexie' }),
    lower('100,000 rows written in 20 steps: downloaded', 'MB', steps.all, { limit: 5 }),
    lower('100,000 rows written in 20 steps: before the first rows', 'MB', steps.before, { limit: 1.5 }),
    lower('100,000 rows, closed 4 times after 2 s: downloaded', 'MB', cut.all, { limit: 7.5 }),
    lower('300,000 rows: memory of wasm', 'MB', large.wasm, { limit: 200 }),
    lower('300,000 rows from a member: first rows', 'ms', member.shownAt),
    lower('300,000 rows from a member: processor', 'ms', member.processor),
    lower('300,000 rows from a member: longest task', 'ms', member.longest),
  ];
}
