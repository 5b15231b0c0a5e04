// The package takes the class `WebSocket` when it is loaded, so this import comes first.
import './sockets.mjs';
import { GossipStore } from '@gossipstore/core';
import { blockSockets } from './sockets.mjs';

const randomValue = (bytes) => crypto.getRandomValues(new Uint8Array(bytes));

/** Puts random values into a mailbox, and returns an invitation. */
export async function publish(count, valueBytes, relays) {
  const store = await GossipStore.open('bench', { relays });
  await store.setMany(Array.from({ length: count }, (_, n) => [`value/${n}`, randomValue(valueBytes)]));
  const invitation = await store.link({ uses: 100 });
  await store.synced();
  await store.close();
  return invitation;
}

/** Returns the seconds until a new member has all values. The engine has started before. */
export async function join(invitation, count, relays) {
  await GossipStore.open('earlier', { relays: [] });
  const startedAt = performance.now();
  const store = await GossipStore.join(invitation, { name: 'bench', relays });
  await new Promise((resolve) => {
    const check = () => store.size === count && !store.status.storage.missing && resolve();
    store.addEventListener('status', check);
    store.addEventListener('change', check);
    check();
  });
  return (performance.now() - startedAt) / 1_000;
}

/** Returns the seconds that a file takes. */
export async function download(url) {
  const startedAt = performance.now();
  await (await fetch(url)).arrayBuffer();
  return (performance.now() - startedAt) / 1_000;
}

/** Returns the seconds that a POST of so many bytes takes. */
export async function post(url, bytes) {
  const body = new Uint8Array(bytes);
  const startedAt = performance.now();
  await (await fetch(url, { method: 'POST', body })).arrayBuffer();
  return (performance.now() - startedAt) / 1_000;
}

const randomFile = (count, bytes) => new Blob(Array.from({ length: count }, () => randomValue(bytes)));

/** Returns the seconds from a write until it has a copy. */
async function timeToSave(store, key, value) {
  const startedAt = performance.now();
  await store.set(key, value);
  await store.synced();
  return (performance.now() - startedAt) / 1_000;
}

/** Returns the seconds until a file is in the mailbox. */
export async function upload(count, valueBytes, relays) {
  const store = await GossipStore.open('upload', { relays });
  await store.synced();
  return timeToSave(store, 'file', randomFile(count, valueBytes));
}

/** Puts photos into a mailbox, and returns an invitation. */
export async function publishPhotos(count, bytes, relays) {
  const store = await GossipStore.open('gallery', { relays });
  await store.setMany(Array.from({ length: count }, (_, n) => [`photo/${n}`, randomFile(1, bytes)]));
  const invitation = await store.link({ uses: 100 });
  await store.synced();
  await store.close();
  return invitation;
}

/** Returns the seconds that a small write takes while all photos are being read. */
export async function writeBesidePhotos(invitation, count, relays) {
  const store = await GossipStore.join(invitation, { name: 'gallery', relays });
  await store.synced();
  const photos = await Promise.all(Array.from({ length: count }, (_, n) => store.get(`photo/${n}`)));
  await Promise.any(photos.map((photo) => photo.arrayBuffer()));
  const seconds = await timeToSave(store, 'note', 'small');
  await store.close();
  return seconds;
}

/** Returns the seconds until a write reaches one of many stores. Neither device has a WebSocket. */
export async function changeWithoutSockets(stores, relays) {
  blockSockets();
  const open = (_, n) => GossipStore.open(`store ${n}`, { relays, storage: 'memory' });
  const all = await Promise.all(Array.from({ length: stores }, open));
  const reader = all.at(-1);
  const options = { name: 'writer', relays, storage: 'memory', connection: 'own' };
  const link = await reader.link();
  await Promise.all(all.map((store) => store.synced()));
  const writer = await GossipStore.join(link, options);
  await writer.synced();
  await new Promise((resolve) => setTimeout(resolve, 5_000));
  const startedAt = performance.now();
  void writer.set('news', 1);
  await new Promise((resolve) => reader.view('news').subscribe((value) => value && resolve()));
  return (performance.now() - startedAt) / 1_000;
}
