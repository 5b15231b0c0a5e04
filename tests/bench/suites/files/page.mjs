/** A device with files, and the same transfers by plain HTTP. */

import { GossipStore } from '@gossipstore/core';
import { vector } from '@gossipstore/core/inspect';
import { wasmBytes } from '../../harness/wasm-memory.mjs';

export { settledRecordBytes } from '../durable/page.mjs';

export const wasmMegabytes = () => wasmBytes() / 1e6;

const PHOTO_BYTES = 2e6;
const RANDOM_BYTES_MAX = 65_536;

const input = document.body.appendChild(Object.assign(document.createElement('input'), { type: 'file' }));
let store;

// Playwright copies each request body that is no `Blob` out of the browser, at 13 MB/s.
const { fetch } = globalThis;
globalThis.fetch = (url, init) =>
  fetch(url, init?.body instanceof Uint8Array ? { ...init, body: new Blob([init.body]) } : init);

export async function open(port, options) {
  const secret = Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + 1);
  store = await GossipStore.open('bench', { secret, relays: [`ws://127.0.0.1:${port}`], ...options });
}

export const synced = () => store.synced();

export const uploaded = () => until(({ mailboxes }) => mailboxes.every(({ state }) => state === 'saved'));

/** Waits until a key has a value. */
export function see(key, value) {
  return new Promise((resolve) => store.view(key).subscribe((shown) => shown === value && resolve()));
}

/** Stores photos, as files or as plain bytes. Random bytes compress as badly as JPEG. */
export async function addPhotos(first, count, asFiles) {
  for (let n = first; n < first + count; n += 1) {
    const bytes = new Uint8Array(PHOTO_BYTES);
    for (let at = 0; at < bytes.length; at += RANDOM_BYTES_MAX) {
      crypto.getRandomValues(bytes.subarray(at, at + RANDOM_BYTES_MAX));
    }
    await store.set(`photo/${n}`, asFiles ? new File([bytes], `${n}.jpg`, { type: 'image/jpeg' }) : bytes);
  }
}

export async function deletePhotos(count) {
  for (let n = 0; n < count; n += 1) await store.delete(`photo/${n}`);
}

/** Reads all photos. Returns their number. */
export async function readPhotos() {
  let count = 0;
  for await (const key of store.keys({ prefix: 'photo/' })) {
    const photo = await store.get(key);
    if ((photo.bytes ? await photo.bytes() : photo).length !== PHOTO_BYTES) throw new Error(`${key} is damaged`);
    count += 1;
  }
  return count;
}

export const size = () => store.size;

/**
 * Writes a small key. Returns the milliseconds until the mailbox has it, and the files still to go.
 */
export async function setTitle(title) {
  const start = performance.now();
  await store.set('title', title);
  await until(({ pending, files }) => pending > files.pending);
  await until(({ pending, files }) => pending === files.pending);
  return { ms: performance.now() - start, filesPending: store.status.files.pending };
}

/** Waits until the mailbox has all entries, but not all files. */
export async function uploading() {
  await until(({ pending, files }) => files.pending > 0 && pending === files.pending);
}

export const addChosenFile = () => timed(() => store.set('video', input.files[0]));

export const upload = () => timed(synced);

export async function streamFile() {
  const file = await store.get('video');
  return timed(() => drain(file.stream(), file.size));
}

export async function readRange(start, end) {
  await (await store.get('video')).slice(start, end).bytes();
}

export const uploadByHttp = (url) => timed(() => fetch(url, { method: 'PUT', body: input.files[0] }));

export const streamByHttp = (url) => timed(async () => drain((await fetch(url)).body, input.files[0].size));

export async function setSessions(first, count, options) {
  const entries = Array.from({ length: count }, (_, n) => [`session/${first + n}`, crypto.randomUUID().repeat(2)]);
  await store.setMany(entries, options);
}

/** Returns the number of events that the store has. */
export async function events() {
  return (await vector(store)).reduce((sum, { n }) => sum + n, 0);
}

/** Waits until there are so many events, no key, and peers with equal digests. */
export async function emptied(eventsMin, peerCount) {
  const areEqual = ({ peers }) => peers.length === peerCount && peers.every(({ inSync }) => inSync);
  while (
    store.size > 0 ||
    (await events()) < eventsMin ||
    !areEqual(store.status) ||
    store.status.storage.usedBytes > 0
  ) {
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

/** Changes 10 keys after a backup, and restores that. Returns its time and its events. */
export async function restore() {
  const backup = await store.export();
  await setSessions(0, 10);
  const before = await events();
  return { ms: await timed(() => store.restore(backup)), events: (await events()) - before };
}

async function timed(work) {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

async function drain(stream, size) {
  let length = 0;
  for await (const bytes of stream) length += bytes.length;
  if (length !== size) throw new Error(`${length} of ${size} bytes have arrived`);
}

async function until(test) {
  while (!test(store.status)) await new Promise((resolve) => store.addEventListener('status', resolve, { once: true }));
}
