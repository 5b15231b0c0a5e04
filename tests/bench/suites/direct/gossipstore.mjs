/** A tab that opens a new store, or joins the store of the invitation in its fragment. */

import { GossipStore } from '@gossipstore/core';
import { measureLatency } from './latency.mjs';

const VALUE_BYTES = 1_000;
/** Short enough for many writes during an upgrade, which takes some tenths of a second. */
const WRITE_INTERVAL_MS = 10;
const WRITE_AFTER_UPGRADE_MS = 500;

const { relay, storage } = Object.fromEntries(new URLSearchParams(location.search));
const options = { relays: [relay], ...(storage && { storage }) };
let store = await (location.hash ? GossipStore.join(location.hash, options) : GossipStore.open('bench', options));

/** When each stage was reached, in milliseconds since the navigation. */
const milestones = { open: performance.now() };
store.addEventListener('status', recordMilestones);
recordMilestones();

/** By key, the milliseconds that each write of `writeTimestamp` took to arrive. */
const delays = new Map();
const wallClock = () => performance.timeOrigin + performance.now();
onChange('time/', ({ key, value }) => delays.set(key, wallClock() - value));

export async function invite() {
  await until(() => milestones.relay);
  return store.link({ uses: 100 });
}

/** Closes the store. Without that, others may notice the end of the tab only by a timeout. */
export const leave = () => store.close();

export const peerCount = () => store.status.peers.length;

/** Waits for a number of peers that are all direct and in sync. Returns the milestones. */
export async function connected(min = 1, max = Number.POSITIVE_INFINITY) {
  const isReady = ({ path, inSync }) => path === 'direct' && inSync;
  await until(() => peerCount() >= min && peerCount() <= max && store.status.peers.every(isReady));
  return milestones;
}

/** Waits until the store has `count` entries. Returns the milestones, with that time. */
export async function complete(count) {
  await until(() => store.size === count && milestones.peer);
  return { ...milestones, complete: performance.now() };
}

/** Returns the longest task since the first peer, in milliseconds. */
export function longestTask() {
  const tasks = window.longTasks.filter(({ startTime }) => startTime > milestones.peer);
  return Math.max(0, ...tasks.map(({ duration }) => duration));
}

export const echo = () => void onChange('ping', ({ value }) => store.set('pong', value));

export function ping(count) {
  const send = (n) => store.set('ping', n);
  return measureLatency(count, send, (handler) => onChange('pong', handler));
}

/** Writes values with this many bytes in all. Returns their number. */
export async function fill(bytes) {
  const entry = (_, n) => [keyFor(n), new Uint8Array(VALUE_BYTES).fill(n)];
  await store.setMany(Array.from({ length: bytes / VALUE_BYTES }, entry));
  return store.size;
}

/** Imports entries that several authors wrote in their own stores. Returns their number. */
export async function fillByAuthors(authors, entriesEach) {
  await store.close();
  for (let author = 0; author < authors; author++) {
    const source = await GossipStore.open(`author ${author}`, { storage: 'memory', relays: [] });
    const entry = (_, n) => [
      keyFor(author * entriesEach + n),
      `value of about fifty bytes, as many of them are ${n % 10}`,
    ];
    await source.setMany(Array.from({ length: entriesEach }, entry));
    const merged = await GossipStore.open('bench');
    await merged.import(await source.export());
    await Promise.all([source.close(), merged.close()]);
  }
  store = await GossipStore.open('bench', options);
  return authors * entriesEach;
}

/** Writes the current time under a new key. Returns the key. */
export function writeTimestamp() {
  const key = `time/${crypto.randomUUID()}`;
  void store.set(key, wallClock());
  return key;
}

/** Writes timestamps from the first peer until after the upgrade. Returns their keys. */
export async function writeDuringUpgrade() {
  await until(() => milestones.peer);
  const keys = [];
  do {
    keys.push(writeTimestamp());
    await sleep(WRITE_INTERVAL_MS);
  } while (!milestones.direct || performance.now() < milestones.direct + WRITE_AFTER_UPGRADE_MS);
  return keys;
}

/** Waits for timestamps. Returns the longest time that one took to arrive, in milliseconds. */
export async function longestDelay(keys) {
  await until(() => keys.every((key) => delays.has(key)));
  return Math.max(...keys.map((key) => delays.get(key)));
}

function recordMilestones() {
  const { relays, peers } = store.status;
  if (relays.some(({ state }) => state === 'connected')) milestones.relay ??= performance.now();
  if (peers.length > 0) milestones.peer ??= performance.now();
  if (peers.some(({ path }) => path === 'direct')) milestones.direct ??= performance.now();
}

async function onChange(prefix, handler) {
  for await (const change of store.changes({ prefix })) handler(change);
}

async function until(condition) {
  while (!condition()) await sleep(5);
}

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

const keyFor = (n) => `key/${String(n).padStart(8, '0')}`;
