/**
 * A panic of the engine: pending and later calls fail, and nothing hangs.
 *
 * Method: the host runs a fake engine that traps like a panicked one. `panic.rs` tests in the
 * browser that a panic of the real engine reaches the listener, and `process.test.ts` a trap.
 */
import { beforeEach, expect, it, vi } from 'vitest';
import type { Status } from '../ts/gossipstore.js';
import type { Bindings } from '../ts/hosts/engine/load.js';
import type { HostEvent } from '../ts/hosts/requests/host.js';
import { write } from './requests.js';
import { NOTHING_REFUSED } from './store.js';

// The fake engine needs no database, and Node has none.
vi.mock('../ts/basics/platform/databases.js', async (original) => ({
  ...(await original()),
  openDatabase: async () => ({ identity: 'database', readSettings: async () => '{}' }),
}));

const ADDRESS = '/ip4/127.0.0.1/tcp/1/ws/p2p/x';

const CONNECTED: Status = {
  tab: 'leader',
  arrived: true,
  outdated: false,
  access: 'admin',
  network: 'relayed',
  peers: [{ id: 'peer', by: 'member', role: 'writer', path: 'relayed', inSync: false, bytesIn: 1, bytesOut: 2 }],
  storage: { kind: 'memory', persisted: false, usedBytes: 7 },
  relays: [{ address: ADDRESS, state: 'connected' }],
  mailboxes: [],
  files: { bytes: 0, pending: 0, pendingBytes: 0, checking: false },
  pending: 1,
  sync: 'saving',
  refused: NOTHING_REFUSED,
};

/** Returns the last status event of an engine that has stopped. */
function offlineEvent(reason: string): HostEvent {
  return {
    event: 'status',
    status: {
      tab: 'leader',
      arrived: true,
      outdated: false,
      access: 'admin',
      network: 'offline',
      peers: [],
      storage: { kind: 'memory', persisted: false, usedBytes: 0 },
      relays: [{ address: ADDRESS, state: 'waiting', error: expect.stringContaining(reason) }],
      mailboxes: [],
      files: { bytes: 0, pending: 0, pendingBytes: 0, checking: false },
      pending: 1,
      sync: 'offline',
      refused: NOTHING_REFUSED,
    },
  };
}

/** An engine that never answers a write, and traps when it is read. */
class StuckStore {
  size = 0;

  static open(): StuckStore {
    return new StuckStore();
  }

  static openStored(): Promise<StuckStore> {
    return new Promise(() => {});
  }

  members() {
    return { members: [], invitations: [] };
  }

  status(): Status {
    return CONNECTED;
  }

  executed(): undefined {}

  write() {
    return [undefined, new Promise(() => {})];
  }

  get(): never {
    throw new WebAssembly.RuntimeError('unreachable');
  }

  lastEvent(): undefined {}

  free(): void {}

  close(): Promise<undefined> {
    return Promise.resolve(undefined);
  }
}

const bindings = {
  WasmStore: StuckStore,
  limits: () => ({ keyBytes: 1, transactionWrites: 1 }),
} as unknown as Bindings;

// The module remembers a defect, because the engine belongs to the whole page. So each test loads
// the module again.
beforeEach(() => vi.resetModules());

async function openHost() {
  const { LocalHost } = await import('../ts/hosts/engine/local-host.js');
  const { reportDefect } = await import('../ts/hosts/requests/defects.js');
  const { loadWasm } = await import('../ts/hosts/engine/load.js');
  const host = new LocalHost(() => Promise.resolve(bindings));
  await host.call({ call: 'open', name: 'x', relays: [], mailbox: false, storage: 'memory' });
  const events: HostEvent[] = [];
  host.subscribe((event) => events.push(event));
  return { host, events, reportDefect, loadWasm };
}

const internal = expect.objectContaining({ code: 'Internal', message: expect.stringContaining('reload the page') });

it('fails pending calls when the engine panics, and reports it once', async () => {
  const { host, events, reportDefect, loadWasm } = await openHost();
  const stuck = host.call(write('k'));
  reportDefect('panicked at somewhere');
  reportDefect('and again');
  await expect(stuck).rejects.toEqual(internal);
  await expect(stuck).rejects.toMatchObject({ message: expect.stringContaining('panicked at somewhere') });
  const emptyPresence = { event: 'presence', present: [], changed: [] };
  expect(events).toEqual([emptyPresence, offlineEvent('defect'), { event: 'ended', failure: internal }]);

  await expect(host.call({ call: 'clear' })).rejects.toEqual(internal);
  await expect(host.call({ call: 'close' })).rejects.toEqual(internal);
  await expect(loadWasm()).rejects.toEqual(internal);
});

it('treats a trap as a panic, and fails the other stores of the page too', async () => {
  const { host, events } = await openHost();
  const { LocalHost } = await import('../ts/hosts/engine/local-host.js');
  const other = new LocalHost(() => Promise.resolve(bindings));
  await other.call({ call: 'open', name: 'y', relays: [], mailbox: false, storage: 'memory' });
  const stuck = other.call(write('k'));

  await expect(host.call({ call: 'get', keys: ['k'] })).rejects.toEqual(internal);
  await expect(stuck).rejects.toEqual(internal);
  expect(events).toHaveLength(3);
});

it('fails an opening that is in progress when the engine panics', async () => {
  const { reportDefect } = await openHost();
  const { LocalHost } = await import('../ts/hosts/engine/local-host.js');
  const host = new LocalHost(() => Promise.resolve(bindings));
  const opening = host.call({ call: 'open', name: 'y', relays: [], storage: 'indexeddb' });
  reportDefect('panicked at somewhere');
  await expect(opening).rejects.toEqual(internal);
});

it('does not report a panic to a closed store', async () => {
  const { host, events, reportDefect } = await openHost();
  await host.call({ call: 'close' });
  reportDefect('panicked at somewhere');
  expect(events).toEqual([
    offlineEvent('closed'),
    { event: 'ended', failure: expect.objectContaining({ code: 'Closed' }) },
  ]);
  await expect(host.call({ call: 'clear' })).rejects.toMatchObject({ code: 'Closed' });
});
