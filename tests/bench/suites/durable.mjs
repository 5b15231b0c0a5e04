import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { folderBytes } from '../harness/folder-bytes.mjs';
import { heapBytes } from '../harness/heap.mjs';
import { higher, lower, OURS, processorLimit } from '../harness/rows.mjs';

export const title = 'Durable storage';
export const description = `100,000 entries with keys of 12 bytes and values of 50 bytes as JSON. Each library has
its own profile on the disk, and the browser is restarted before reading. A write of GossipStore or IndexedDB is done
when it is on the disk; the others only wait until the operating system has accepted it. A longest task of 0 means
none over 50 ms. *Records* are all keys and values in the database. The browser compacts its *files* when it chooses.`;
export const parts = ['package'];

const MODULES = {
  [OURS]: 'durable/gossipstore.mjs',
  Yjs: 'durable/yjs.mjs',
  PouchDB: 'durable/pouchdb.mjs',
  'idb-keyval': 'durable/idb-keyval.mjs',
  IndexedDB: 'durable/indexeddb.mjs',
};
const ALL = Object.keys(MODULES);
/** PouchDB is filled only once, which takes as long as all rounds of the others. */
const FAST = ALL.filter((name) => name !== 'PouchDB');

export async function measure(harness) {
  const count = harness.scale(100_000, 200);
  const origins = await harness.serveEach(MODULES);
  const newProfile = () => mkdtempSync(join(harness.folder, 'profile-'));
  const filledProfiles = {};

  const launch = async (name, profile) => {
    const context = await harness.newContext(profile);
    // A browser is busy just after its start.
    await setTimeout(harness.scale(500, 0));
    return harness.openTab(`${origins[name]}?entries=${count}`, context);
  };
  /** Starts a browser for `work`, and closes it while the page is open, as a user would. */
  const visit = async (name, profile, work) => {
    const tab = await launch(name, profile);
    return work(tab).finally(() => tab.page.context().close());
  };
  const measureSizes = async (tab, profile) => ({
    records: (await tab.call('settledRecordBytes', harness.scale(5_000, 0))) / 1e6,
    files: folderBytes(profile, /[\\/]IndexedDB[\\/]/) / 1e6,
  });

  const filled = await harness.rounds('all entries at once', 5, ALL, (name, round) => {
    if (round > 0 && !FAST.includes(name)) return undefined;
    const profile = newProfile();
    filledProfiles[name] ??= profile;
    return visit(name, profile, async (tab) => ({
      rate: await tab.call('fill'),
      ...(round === 0 && (await measureSizes(tab, profile))),
    }));
  });
  const opened = await harness.rounds('opening', 9, ALL, (name) =>
    visit(name, filledProfiles[name], async (tab) => ({
      ...(await tab.call('measureOpening', harness.scale(2_000, 0))),
      heap: (await heapBytes(tab.page)) / 1e6,
    })),
  );
  const batched = await harness.rounds('batches, and reading all', 5, [OURS, 'Yjs'], async (name) => {
    const profile = newProfile();
    const rate = await visit(name, profile, (tab) => tab.call('fill', { batch: 1_000 }));
    return { rate, readAll: await visit(name, profile, (tab) => tab.call('timeToReadAll')) };
  });
  const overwritten = await harness.rounds('overwriting', 1, FAST, (name) =>
    visit(name, filledProfiles[name], async (tab) => {
      for (let version = 1; version <= harness.scale(10, 1); version++) await tab.call('fill', { version });
      return measureSizes(tab, filledProfiles[name]);
    }),
  );
  const tabs = {};
  for (const name of ALL) tabs[name] = await launch(name, newProfile());
  const writes = await harness.rounds('single writes', 9, ALL, async (name) => ({
    serial: await tabs[name].call('writeRate', 1, harness.scale(1_000, 50)),
    concurrent: await tabs[name].call('writeRate', 64, harness.scale(1_000, 50)),
  }));

  return [
    lower('from navigation to the first read', 'ms', opened.firstRead, { rival: 'IndexedDB' }),
    lower('longest task until 2 s after that', 'ms', opened.longestTask, processorLimit(50)),
    lower('from navigation until all values are read', 'ms', batched.readAll, { rival: 'Yjs' }),
    lower('memory of JavaScript', 'MB', opened.heap),
    lower('memory of wasm', 'MB', opened.wasm),
    higher('single writes, each awaited', 'keys/s', writes.serial, { rival: 'IndexedDB' }),
    higher('single writes, 64 in flight', 'keys/s', writes.concurrent, { rival: 'IndexedDB' }),
    higher('all entries at once', 'keys/s', filled.rate, { rival: 'Yjs' }),
    higher('batches of 1,000', 'keys/s', batched.rate, { rival: 'Yjs' }),
    lower('records', 'MB', filled.records, { limit: 5.5 }),
    lower('files', 'MB', filled.files, { limit: 6 }),
    lower('records after 10 overwrites of each entry', 'MB', overwritten.records, { limit: 11.7 }),
    lower('files after 10 overwrites of each entry', 'MB', overwritten.files),
  ];
}
