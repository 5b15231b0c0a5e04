/**
 * Calls to a store that is still loading: single keys are read at once. All other calls run in
 * order when the store is loaded.
 *
 * Method: the host runs a fake engine that finishes loading when the test says so. The tests with
 * the real disk check that early reads are correct.
 */
import { expect, it, vi } from 'vitest';
import type { Status, WriteRequest } from '../ts/gossipstore.js';
import type { Bindings } from '../ts/hosts/engine/load.js';
import { LocalHost } from '../ts/hosts/engine/local-host.js';
import type { HostEvent } from '../ts/hosts/requests/host.js';
import { targetOf } from '../ts/hosts/requests/operation.js';
import { write } from './requests.js';
import { NOTHING_REFUSED } from './store.js';

// The fake engine needs no database, and Node has none.
vi.mock('../ts/basics/platform/databases.js', async (original) => ({
  ...(await original()),
  openDatabase: async () => ({ identity: 'database', readSettings: async () => '{}' }),
}));

const STATUS: Status = {
  tab: 'leader',
  arrived: true,
  outdated: false,
  access: 'admin',
  network: 'offline',
  peers: [],
  storage: { kind: 'indexeddb', persisted: false, usedBytes: 7 },
  relays: [],
  mailboxes: [],
  files: { bytes: 0, pending: 0, pendingBytes: 0, checking: false },
  pending: 0,
  sync: 'saved',
  refused: NOTHING_REFUSED,
};

class LoadingStore {
  static last: LoadingStore;
  /** The signal that tells the last store to stop opening. */
  static superseded: AbortSignal | undefined;
  /** The next store opens when this resolves. */
  static openGate: Promise<void> | undefined;
  readonly log: string[] = [];
  readonly loaded: Promise<undefined>;
  size = 3;
  finish: () => void = () => {};
  fail: (error: unknown) => void = () => {};

  constructor() {
    LoadingStore.last = this;
    this.loaded = new Promise((resolve, reject) => {
      this.finish = () => resolve(undefined);
      this.fail = reject;
    });
  }

  static async openStored(
    _options: object,
    _database: object,
    _takesOver: boolean,
    superseded: AbortSignal,
  ): Promise<LoadingStore> {
    LoadingStore.superseded = superseded;
    await LoadingStore.openGate;
    return new LoadingStore();
  }

  durable(): undefined {}

  executed(): undefined {}

  recoveryCopy(): string {
    return '';
  }

  async preview(): Promise<undefined> {}

  members() {
    return { members: [], invitations: [] };
  }

  status(): Status {
    return STATUS;
  }

  async getWhileLoading(key: string): Promise<Uint8Array | undefined> {
    this.log.push(`early ${key}`);
    if (key === 'moved') throw Object.assign(new Error('a record is missing'), { code: 'StorageUnreadable' });
    return key === 'absent' ? undefined : Uint8Array.of(1);
  }

  get(key: string): Uint8Array {
    this.log.push(`get ${key}`);
    return Uint8Array.of(2);
  }

  getMany(keys: readonly string[]): Uint8Array[] {
    this.log.push(`get ${keys.length}`);
    return keys.map(() => Uint8Array.of(2));
  }

  write({ operations }: WriteRequest) {
    this.log.push(`write ${operations.map(targetOf)}`);
    return [undefined, Promise.resolve()];
  }

  supersede(): void {
    this.log.push('supersede');
  }

  isFreed = false;

  free(): void {
    this.isFreed = true;
  }
}

const bindings = {
  WasmStore: LoadingStore,
  limits: () => ({ keyBytes: 1, transactionWrites: 1 }),
} as unknown as Bindings;

async function open(): Promise<{ host: LocalHost; store: LoadingStore; events: HostEvent[] }> {
  const host = new LocalHost(async () => bindings);
  const events: HostEvent[] = [];
  const opened = await host.call({ call: 'open', name: 'x', relays: [], ice: [], storage: 'indexeddb' });
  host.subscribe((event) => events.push(event));
  expect(opened).toMatchObject({ size: 3, status: { storage: { usedBytes: 7 } } });
  return { host, store: LoadingStore.last, events };
}

it('reads single keys at once if no other call is pending', async () => {
  const { host, store } = await open();
  expect(await host.call({ call: 'get', keys: ['a', 'absent'] })).toEqual([Uint8Array.of(1), undefined]);
  expect(await host.call({ call: 'has', key: 'a' })).toBe(true);
  expect(await host.call({ call: 'has', key: 'absent' })).toBe(false);
  store.finish();
  await store.loaded;
  expect(await host.call({ call: 'get', keys: ['a'] })).toEqual([Uint8Array.of(2)]);
  expect(store.log).toEqual(['early a', 'early absent', 'early a', 'early absent', 'get a']);
});

it('runs all other calls in order when the store is loaded', async () => {
  const { host, store } = await open();
  const many = Array.from({ length: 100 }, (_, n) => `${n}`);
  const calls = [
    host.call({ call: 'get', keys: many }),
    host.call(write('a', Uint8Array.of(2))),
    host.call({ call: 'get', keys: ['a'] }),
  ];
  expect(store.log).toEqual([]);
  store.finish();
  // A call made as soon as the store is loaded must still wait for the earlier ones.
  const next = store.loaded.then(() => host.call({ call: 'get', keys: ['b'] }));
  await Promise.all([...calls, next]);
  expect(store.log).toEqual(['get 100', 'write a', 'get a', 'get b']);
});

it('repeats an early read after loading if its record has moved', async () => {
  const { host, store } = await open();
  const read = host.call({ call: 'get', keys: ['moved'] });
  await host.call({ call: 'has', key: 'a' });
  store.finish();
  expect(await read).toEqual([Uint8Array.of(2)]);
  expect(store.log).toEqual(['early moved', 'early a', 'get moved']);
});

it('repeats an early read before a later write of its key, and holds back no other write', async () => {
  const { host, store } = await open();
  const calls = [{ call: 'get', keys: ['moved'] } as const, write('other'), write('moved')].map((one) =>
    host.call(one),
  );
  store.finish();
  await Promise.all(calls);
  expect(store.log).toEqual(['early moved', 'write other', 'get moved', 'write moved']);
});

it('fails pending calls if the stored data cannot be read', async () => {
  const { host, store, events } = await open();
  const read = host.call({ call: 'get', keys: ['moved'] });
  const written = host.call(write('a'));
  store.fail(Object.assign(new Error('a page is damaged'), { code: 'StorageUnreadable' }));
  const failure = { code: 'StorageUnreadable', message: 'a page is damaged' };
  await expect(written).rejects.toEqual(failure);
  await expect(read).rejects.toEqual(failure);
  await expect(host.call({ call: 'get', keys: ['a'] })).rejects.toEqual(failure);
  expect(events.at(-1)).toEqual({ event: 'ended', failure });
  expect(store.log).toEqual(['early moved']);
  // Its reader would keep the disk locked.
  expect(store.isFreed).toBe(true);
});

it('fails pending calls if another tab takes over the store', async () => {
  const { host, store } = await open();
  const written = host.call(write('a'));
  host.supersede();
  await expect(written).rejects.toMatchObject({ code: 'Superseded' });
  store.finish();
  await store.loaded;
  expect(store.log).toEqual(['supersede']);
});

it('stops opening if another tab has taken over the store', async () => {
  let open = () => {};
  LoadingStore.superseded = undefined;
  LoadingStore.openGate = new Promise((resolve) => {
    open = resolve;
  });
  const host = new LocalHost(async () => bindings);
  const opening = host.call({ call: 'open', name: 'x', relays: [], ice: [], storage: 'indexeddb' });
  const signal = () => LoadingStore.superseded;
  await vi.waitFor(() => expect(signal()?.aborted).toBe(false));
  host.supersede();
  expect(signal()?.aborted).toBe(true);
  open();
  // This store had opened before it received the signal.
  await expect(opening).rejects.toMatchObject({ code: 'Superseded' });
  expect(LoadingStore.last.log).toEqual(['supersede']);
  await expect(host.call({ call: 'has', key: 'a' })).rejects.toMatchObject({ code: 'Closed' });
});
