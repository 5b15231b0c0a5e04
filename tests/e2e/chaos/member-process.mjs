// One member as a process, with its store in a folder. `member.ts` calls it by messages. An
// uncaught error ends it, as it would end an application.
import { appendFileSync } from 'node:fs';
import { GossipStore } from '@gossipstore/core';
import { schema, Workload } from './workload.mjs';

const { directory, relays, cache, historyFile, clockSkewMs, ...settings } = JSON.parse(process.argv[2]);

let skewMs = clockSkewMs;
const { now } = Date;
Date.now = () => now() + skewMs;

process.on('disconnect', () => process.exit());

const log = (entries) => appendFileSync(historyFile, entries.map((entry) => `${JSON.stringify(entry)}\n`).join(''));
const secret = Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + 7);
const store = await GossipStore.open('chaos', { schema, secret, storage: { directory }, relays, cache });
const workload = await Workload.start(store, settings, log, { storage: { directory }, relays });

if (skewMs > 0) await workload.beforeClockAhead();

const calls = {
  async skewClock(ms) {
    if (ms > 0) await workload.beforeClockAhead();
    skewMs = ms;
  },
  close: () => store.close(),
  syncedWithPeer: () => store.synced({ peers: 1 }),
};
process.on('message', async ({ id, name, argument }) => {
  process.send({ id, result: await (calls[name] ? calls[name](argument) : workload[name](argument)) });
});
process.send({ id: 0 });
