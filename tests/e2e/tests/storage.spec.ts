// Stored data in a private window, persistent storage, and data that is damaged or was written by
// another version.
import type { GossipStoreError } from '@gossipstore/core';
import { ALONE, keys, reload, set, storageOf } from '../storage.ts';
import { get } from '../store.ts';
import { expect, test } from '../world.ts';

declare global {
  interface Window {
    /** How often the page asked for persistent storage, and whether it was granted. */
    persistence?: { requests: number; granted: boolean };
  }
}

test('a private window keeps its data until it is closed, and shares it with no other window', async ({ join }) => {
  const ada = await join('Ada', ALONE);
  const { page } = ada;
  await ada.add('milk');
  expect(await set(page, 'key', 'value')).toMatchObject({ code: 'stored' });
  await reload(ada);
  await expect(ada.row('milk')).toBeVisible();
  expect(await get(page, 'key')).toBe('value');

  const storage = await storageOf(ada);
  expect(storage.kind).toBe('indexeddb');
  expect(storage.problem).toBeUndefined();
  await expect
    .poll(async () => {
      const actual = await page.evaluate(async () => {
        const [{ quota }, persisted] = await Promise.all([navigator.storage.estimate(), navigator.storage.persisted()]);
        return { quota: quota as number, persisted };
      });
      const { quotaBytes = 0, persisted } = await storageOf(ada);
      // The browser's quota changes with the free space on the disk.
      return persisted === actual.persisted && Math.abs(quotaBytes / actual.quota - 1) < 0.1;
    })
    .toBe(true);

  const another = await join('Another', ALONE);
  expect(await keys(another.page)).toEqual([]);
});

/**
 * Replaces the browser's answer to a request for persistent storage. Only the list named `granted`
 * gets it.
 */
function mockPersist(): void {
  // An insecure page has no `StorageManager`, for example the empty page that comes first.
  if (!('StorageManager' in window)) return;
  const persistence = { requests: 0, granted: false };
  window.persistence = persistence;
  StorageManager.prototype.persisted = async () => persistence.granted;
  StorageManager.prototype.persist = async () => {
    persistence.requests += 1;
    persistence.granted = location.hash === '#list=granted';
    return persistence.granted;
  };
}

for (const answer of ['granted', 'denied']) {
  test(`requests persistent storage at the first write and not before: ${answer}`, async ({ join }) => {
    const ada = await join('Ada', { fragment: `#list=${answer}`, initScript: mockPersist });
    const requests = () => ada.page.evaluate(() => window.persistence?.requests);
    expect(await get(ada.page, 'key')).toBeUndefined();
    expect(await requests()).toBe(0);
    expect((await storageOf(ada)).persisted).toBe(false);
    for (const value of ['first', 'second']) {
      expect(await set(ada.page, 'key', value)).toMatchObject({ code: 'stored' });
      expect(await requests()).toBe(1);
    }
    await expect.poll(async () => (await storageOf(ada)).persisted).toBe(answer === 'granted');

    await reload(ada);
    expect(await get(ada.page, 'key')).toBe('second');
    expect(await requests()).toBe(0);
  });
}

test('refuses data of a newer format and does not change it', async ({ join }) => {
  const ada = await join('Ada', ALONE);
  const { before, after, code, message } = await ada.page.evaluate(async () => {
    const promisify = <T>(request: IDBRequest<T>) =>
      new Promise<T>((resolve, reject) => {
        request.onsuccess = () => resolve(request.result);
        request.onerror = () => reject(request.error);
      });
    const open = async () => {
      const request = indexedDB.open('gossipstore/newer', 1);
      request.onupgradeneeded = () => {
        for (const store of ['records', 'terms']) request.result.createObjectStore(store);
      };
      return promisify(request);
    };
    /** Returns the complete contents of the database as text. */
    const dump = async () => {
      const database = await open();
      const stores = [...database.objectStoreNames];
      const transaction = database.transaction(stores);
      const contents = await Promise.all(
        stores.flatMap((name) => {
          const store = transaction.objectStore(name);
          return [
            promisify<unknown[]>(store.getAllKeys() as IDBRequest<unknown[]>),
            promisify<unknown[]>(store.getAll()),
          ];
        }),
      );
      database.close();
      const text = (item: unknown) =>
        String(item instanceof ArrayBuffer ? new Uint8Array(item) : (item as object | number));
      return [database.version, stores, contents.map((column) => column.map(text))];
    };

    // The state record of format 200. Like every record, it ends with a checksum over its key and
    // contents.
    const record = new Uint8Array([200, 31, 6, 71, 140, 56, 206, 149, 218]);
    const database = await open();
    await promisify(
      database
        .transaction('records', 'readwrite')
        .objectStore('records')
        .put(record, new Uint8Array([0])),
    );
    database.close();
    const before = await dump();
    const { GossipStore } = window.gossipstore as NonNullable<Window['gossipstore']> & {
      GossipStore: typeof import('@gossipstore/core').GossipStore;
    };
    const { code, message } = await GossipStore.open('newer').then(
      () => ({ code: 'opened', message: '' }),
      (error: GossipStoreError) => error,
    );
    return { before, after: await dump(), code, message };
  });
  expect({ code, message }).toEqual({
    code: 'StorageUnreadable',
    message: expect.stringMatching(/it has format 200.*update GossipStore/),
  });
  expect(after).toEqual(before);
});

test('rescues the readable values of a damaged store, and imports them', async ({ join }) => {
  const ada = await join('Ada', ALONE);
  const rescued = await ada.page.evaluate(async () => {
    const { GossipStore, rescue } = window.gossipstore as NonNullable<Window['gossipstore']> & {
      rescue: typeof import('@gossipstore/core/inspect').rescue;
      GossipStore: typeof import('@gossipstore/core').GossipStore;
    };
    const none = await rescue('never there');
    const wasCreated = (await indexedDB.databases()).some(({ name }) => name === 'gossipstore/never there');
    const store = await GossipStore.open('damaged', { relays: [] });
    for (let n = 0; n < 5; n += 1) await store.set(`key ${n}`, { n });
    await store.close();

    const promisify = <T>(request: IDBRequest<T>) =>
      new Promise<T>((resolve, reject) => {
        request.onsuccess = () => resolve(request.result);
        request.onerror = () => reject(request.error);
      });
    const database = await promisify(indexedDB.open('gossipstore/damaged', 1));
    const records = database.transaction('records', 'readwrite').objectStore('records');
    const keys = await promisify(records.getAllKeys());
    // Damage a commit that has others before and after it.
    const commits = keys.filter((key) => new Uint8Array(key as ArrayBuffer)[0] === 1);
    const key = commits[2] as IDBValidKey;
    const record = new Uint8Array((await promisify(records.get(key))) as ArrayBuffer);
    record[0] = (record[0] as number) ^ 1;
    await promisify(records.put(record, key));
    database.close();

    const code = await GossipStore.open('damaged').then(
      () => 'opened',
      (error: GossipStoreError) => error.code,
    );
    const saved = await rescue('damaged');
    const copy = await GossipStore.open('copy', { relays: [] });
    await copy.import(saved?.file as Blob);
    const found: string[] = [];
    for await (const key of copy.keys()) found.push(key);
    await copy.close();
    return { none, wasCreated, code, values: saved?.values, leftOut: saved?.leftOut, found };
  });
  expect(rescued).toEqual({
    none: undefined,
    wasCreated: false,
    code: 'StorageUnreadable',
    values: 4,
    leftOut: ['a commit record is damaged'],
    found: ['key 0', 'key 1', 'key 3', 'key 4'],
  });
});
