// Stores of one page share its connections, and closed ones can be listed and uploaded.
import { rmSync } from 'node:fs';
import { join as joinPath } from 'node:path';
import type { GossipStore, OpenOptions } from '@gossipstore/core';
import { expect, PEER_LEFT_EARLY, type Person, RELAY_NOT_REACHED, type TestFixtures, test } from '../world.ts';

declare global {
  interface Window {
    stores: GossipStore[];
  }
}

/** Returns a person whose own list has no relay. */
const arrive = (join: TestFixtures['join'], name: string) =>
  join(name, { fragment: '#list=unused', expectedErrors: [RELAY_NOT_REACHED, PEER_LEFT_EARLY] });

const relaysOf = ({ line }: Person) => [`ws://127.0.0.1:${line.port}`];

/** Opens the stores `0`, `1` and so on. Those of the same number are one store for all people. */
function openStores(person: Person, count: number, options: OpenOptions = {}): Promise<void> {
  return person.page.evaluate(
    async ({ count, options }) => {
      const open = (n: number) =>
        window.GossipStore.open(`${n}`, {
          ...options,
          secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + n),
        });
      window.stores = await Promise.all(Array.from({ length: count }, (_, n) => open(n)));
    },
    { count, options: { relays: relaysOf(person), ...options } },
  );
}

const paths = ({ page }: Person) => page.evaluate(() => window.stores.map(({ status }) => status.peers[0]?.path));
const sizes = ({ page }: Person) => page.evaluate(() => window.stores.map(({ size }) => size));
const writeToAll = ({ page, name }: Person, key = name) =>
  page.evaluate((key) => Promise.all(window.stores.map((store) => store.set(key, store.name))), key);
const peerConnections = ({ page }: Person) =>
  page.evaluate(() => window.directConnections?.filter(({ connectionState }) => connectionState !== 'closed').length);

test('50 stores use one WebSocket and one peer connection, and closing some disturbs no other', async ({ join }) => {
  const people = [await arrive(join, 'Ada'), await arrive(join, 'Ben')] as const;
  const [ada, ben] = people;
  for (const person of people) await openStores(person, 50);
  for (const person of people) await writeToAll(person);
  for (const person of people) {
    await expect.poll(() => paths(person), { timeout: 60_000 }).toEqual(Array(50).fill('direct'));
    await expect.poll(() => sizes(person)).toEqual(Array(50).fill(2));
    await expect.poll(() => peerConnections(person)).toBe(1);
  }
  const names = Array.from({ length: 50 }, (_, n) => `${n}`);
  expect(await ben.page.evaluate(() => Promise.all(window.stores.map((store) => store.get('Ada'))))).toEqual(names);

  const interruptions = await ben.page.evaluateHandle(() => {
    const interrupted: string[] = [];
    for (const store of window.stores.slice(20)) {
      store.addEventListener(
        'status',
        ({ status }) => status.peers[0]?.path === 'direct' || interrupted.push(store.name),
      );
    }
    return interrupted;
  });
  await ada.page.evaluate(() =>
    Promise.all(
      window.stores.splice(0, 20).map((store, n) => (n % 2 ? store.close() : store.forget({ discard: true }))),
    ),
  );
  await expect.poll(() => paths(ben)).toEqual([...Array(20).fill(undefined), ...Array(30).fill('direct')]);
  await writeToAll(ada, 'later');
  await expect.poll(() => sizes(ben)).toEqual([...Array(20).fill(2), ...Array(30).fill(3)]);
  expect([await interruptions.jsonValue(), ada.line.webSockets, await peerConnections(ada)]).toEqual([[], 1, 1]);
});

test('a store with `connection: own` has a socket and a peer id of its own', async ({ join }) => {
  const [ada, ben] = [await arrive(join, 'Ada'), await arrive(join, 'Ben')];
  await openStores(ada, 3, { connection: 'own' });
  await openStores(ben, 3);
  const peerIds = ({ page }: Person) =>
    page.evaluate(() => window.stores.flatMap(({ status }) => status.peers.map(({ id }) => id)));
  for (const person of [ada, ben]) await expect.poll(() => paths(person)).toEqual(Array(3).fill('direct'));
  expect([ada.line.webSockets, new Set(await peerIds(ben)).size, new Set(await peerIds(ada)).size]).toEqual([3, 3, 1]);
});

test('`list` counts the unsent writes of closed stores, and `upload` sends them', async ({ join, relay }) => {
  const ada = await arrive(join, 'Ada');
  ada.line.cut();
  await openStores(ada, 6);
  await ada.page.evaluate(async () => {
    for (const [n, store] of window.stores.entries()) for (let i = 0; i < n; i += 1) await store.set(`${i}`, i);
    await window.stores[1]?.set('file', new Blob([new Uint8Array(300_000)]));
    await window.gossipstore?.store.set('local', 1);
  });
  await ada.page.evaluate(() => Promise.all(window.stores.slice(0, 5).map((store) => store.close())));

  // In another tab: one store is open in the first, and the others nowhere.
  const tab = await ada.newTab();
  const pending = () => tab.evaluate(async () => (await window.GossipStore.list()).map(({ pending }) => pending));
  expect(await pending()).toEqual([0, 3, 2, 3, 4, 5, 1]);
  const offline = await tab.evaluate(() => window.GossipStore.upload({ names: ['0', '2', 'unused', 'missing'] }));
  expect(offline.uploaded).toEqual([]);
  expect(offline.failed.map(({ name }) => name)).toEqual(['2', 'missing', 'unused']);

  ada.line.restore();
  await ada.page.evaluate(() => window.stores[5]?.synced());
  const [result, progress] = await tab.evaluate(async () => {
    const progress: string[] = [];
    return [await window.GossipStore.upload({ onProgress: (...step) => progress.push(step.join('/')) }), progress];
  });
  expect(result).toMatchObject({ uploaded: ['1', '2', '3', '4'], failed: [{ name: 'unused' }] });
  expect(progress).toEqual(['0/4', '1/4', '2/4', '3/4', '4/4']);
  // The store without relays stays on this device.
  expect(await pending()).toEqual([0, 0, 0, 0, 0, 0, 1]);

  // The relay loses its mailboxes.
  await relay.stop();
  rmSync(joinPath(relay.folder, 'mailboxes'), { recursive: true });
  await relay.start();
  await ada.page.evaluate(() => window.stores[5]?.close());
  const verified = await tab.evaluate(() => window.GossipStore.upload({ verify: true }));
  expect(verified.uploaded).toEqual(['0', '1', '2', '3', '4', '5']);

  await ada.page.context().close();
  const ben = await arrive(join, 'Ben');
  await openStores(ben, 6);
  await expect.poll(() => sizes(ben)).toEqual([0, 2, 2, 3, 4, 5]);
  const bytes = await ben.page.evaluate(async () => {
    const file = (await window.stores[1]?.get('file')) as Blob;
    return (await file.arrayBuffer()).byteLength;
  });
  expect(bytes).toBe(300_000);
});

test('a file that another tab is adding counts as unsent', async ({ join }) => {
  const ada = await arrive(join, 'Ada');
  await openStores(ada, 1);
  const tab = await ada.newTab();
  await ada.page.evaluate(
    () =>
      new Promise((resolve) => {
        // The end of this file never arrives.
        const file = new Blob([new Uint8Array(20_000_000)]);
        const { arrayBuffer } = Blob.prototype;
        let reads = 0;
        Blob.prototype.arrayBuffer = function () {
          reads += 1;
          return reads < 20 ? arrayBuffer.call(this) : new Promise(() => resolve(undefined));
        };
        void window.stores[0]?.set('file', file);
      }),
  );
  expect((await tab.evaluate(() => window.GossipStore.list()))[0]).toMatchObject({ name: '0', pending: 1 });
  await expect(tab.evaluate(() => window.GossipStore.forget('0'))).rejects.toThrow('was not deleted');
});
