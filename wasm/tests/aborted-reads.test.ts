/** A read of a file that ends early also ends its downloads. */

import { subscribe } from 'node:diagnostics_channel';
import type { ClientRequest } from 'node:http';
import { GossipStore, type StoredFile } from '@gossipstore/core';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Relay } from './accounts.js';
import { failure, open } from './store.js';

/** The first byte of a request that waits for hints. */
const WAIT = 136;

const PHOTOS = 60;
const PHOTO_BYTES = 60_000;

/** How many downloads a page runs at once. */
const DOWNLOADS_MAX = 4;

// Without WebSockets, all bytes come from the mailbox.
subscribe('http.client.request.start', (message) => {
  (message as { request: ClientRequest }).request.destroy(new Error('no WebSocket passes'));
});

/** Returns a store that lacks the bytes of its files. Its requests hang until `resume`. */
async function start(sizes: number[]) {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const ada = await open(relay.device(), 'photos');
  await ada.setMany(sizes.map((size, n) => [`${n}`, new Blob([new Uint8Array(size)])] as const));
  await ada.set('last', new Blob(['last']));
  const link = await ada.link();
  await ada.synced();
  await ada.close();
  const device = relay.device();
  const ben = await GossipStore.join(link, device);
  onTestFinished(() => ben.close());
  await ben.synced();

  const { fetch } = globalThis;
  let release = () => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  const traffic = { requests: 0, bytes: 0 };
  vi.stubGlobal('fetch', async (url: string, init: RequestInit) => {
    if ((init.body as Uint8Array | undefined)?.[0] === WAIT) return fetch(url, init);
    traffic.requests += 1;
    await released;
    const response = await fetch(url, init);
    const body = await response.arrayBuffer();
    traffic.bytes += body.byteLength;
    return new Response(body, response);
  });
  onTestFinished(() => void vi.unstubAllGlobals());

  /** Reads one more file, which queues behind all downloads. Returns the bytes until then. */
  const resume = async () => {
    const last = (await ben.get('last')) as StoredFile;
    release();
    expect(await last.text()).toBe('last');
    return traffic.bytes;
  };
  const filesOf = async (store: GossipStore) => (await store.getMany(sizes.map((_, n) => `${n}`))) as StoredFile[];
  return { ben, device, filesOf, traffic, resume };
}

it('aborting the signal of a gallery', async () => {
  const { ben, filesOf, traffic, resume } = await start(Array(PHOTOS).fill(PHOTO_BYTES));
  const photos = await filesOf(ben);
  const abort = new AbortController();
  const reads = Promise.allSettled(photos.map((photo) => photo.bytes({ signal: abort.signal })));
  await expect.poll(() => traffic.requests).toBeGreaterThanOrEqual(DOWNLOADS_MAX);
  const wanted = photos[0]?.bytes();
  abort.abort('enough');
  expect(await reads).toEqual(Array(PHOTOS).fill({ status: 'rejected', reason: 'enough' }));
  expect(await resume()).toBeLessThan(2 * PHOTO_BYTES);
  expect(await wanted).toHaveLength(PHOTO_BYTES);
});

it('cancelling streams', async () => {
  const { ben, filesOf, traffic, resume } = await start(Array(10).fill(PHOTO_BYTES));
  const readers = (await filesOf(ben)).map((photo) => photo.stream().getReader());
  const reads = Promise.all(readers.map((reader) => reader.read()));
  await expect.poll(() => traffic.requests).toBeGreaterThanOrEqual(DOWNLOADS_MAX);
  await Promise.all(readers.map((reader) => reader.cancel()));
  expect((await reads).every(({ done }) => done)).toBe(true);
  expect(await resume()).toBeLessThan(PHOTO_BYTES);
});

it('closing one of two openings', async () => {
  const { ben, device, filesOf, traffic, resume } = await start(Array(10).fill(PHOTO_BYTES));
  const second = await GossipStore.open(ben.name, device);
  const reads = (await filesOf(second)).map((photo) => failure('Closed', () => photo.bytes()));
  await expect.poll(() => traffic.requests).toBeGreaterThanOrEqual(DOWNLOADS_MAX);
  await second.close();
  await Promise.all(reads);
  expect(await resume()).toBeLessThan(PHOTO_BYTES);
});
