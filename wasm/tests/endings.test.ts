/**
 * The end of a store is one signal with a reason. Each way to end it meets each API that waits.
 * The ends that only a browser has are in `tests/e2e/tests/wiped.spec.ts` and `tabs.test.ts`.
 */
import { type ErrorCode, GossipStore, type OpenOptions, type StoredFile } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Relay } from './accounts.js';
import { collect, failure, open } from './store.js';

const relay = new Relay();
beforeAll(async () => void (await relay.start()));
afterAll(() => relay.destroy());

interface Opened {
  readonly store: GossipStore;
  readonly options: OpenOptions;
  readonly account: Account;
}

interface Ending {
  readonly how: string;
  readonly code: ErrorCode;
  readonly where: 'memory' | 'the fallback to memory' | 'a directory' | 'an account';
  end(opened: Opened): Promise<unknown>;
}

const plainEndings = (where: Ending['where']): Ending[] => [
  { where, how: 'close', code: 'Closed', end: ({ store }) => store.close() },
  {
    where,
    how: 'close, while another opening goes on',
    code: 'Closed',
    end: ({ store, options }) => open(options, store.name).then(() => store.close()),
  },
  { where, how: 'forget', code: 'Forgotten', end: ({ store }) => store.forget({ discard: true }) },
  {
    where,
    how: 'forget by another opening',
    code: 'Forgotten',
    end: async ({ store, options }) => (await open(options, store.name)).forget({ discard: true }),
  },
];

const ENDINGS: Ending[] = [
  ...(['memory', 'the fallback to memory', 'a directory', 'an account'] as const).flatMap(plainEndings),
  { where: 'an account', how: 'account.close', code: 'Closed', end: ({ account }) => account.close() },
  { where: 'an account', how: 'lock', code: 'Locked', end: ({ account }) => account.lock() },
  { where: 'an account', how: 'signOut', code: 'SignedOut', end: ({ account }) => account.signOut({ discard: true }) },
];

const never = new Promise<never>(() => {});

/** The calls that wait until the store ends, because no member and no mailbox can be reached. */
const WAITS: Record<string, (store: GossipStore, file: StoredFile) => Promise<unknown>> = {
  changes: (store) => collect(store.changes()),
  synced: (store) => store.synced(),
  'synced with peers': (store) => store.synced({ peers: 2 }),
  leave: (store) => store.leave(),
  'synced behind a transaction': (store) => {
    void store.transaction(() => never);
    return store.synced();
  },
};

/** The calls that are made after the end. */
const LATER: Record<string, (store: GossipStore, file: StoredFile) => unknown> = {
  get: (store) => store.get('key'),
  set: (store) => store.set('key', 1),
  changes: (store) => store.changes(),
  'view.ready': (store) => store.collection('others').view().ready,
  'a file': (_, file) => file.blob(),
  synced: (store) => store.synced(),
  fillMailboxes: (store) => store.fillMailboxes(),
  export: (store) => store.export(),
  link: (store) => store.link(),
  transaction: (store) => store.transaction((tx) => tx.set('key', 1)),
};

async function openIn(where: Ending['where']): Promise<Opened> {
  const device = relay.device();
  const account = where === 'an account' ? (await Account.create({ ...device, encrypt: true })).account : undefined;
  onTestFinished(() => account?.close());
  const storage = where === 'a directory' ? device.storage : where === 'memory' ? 'memory' : undefined;
  const options: OpenOptions = account ? { account } : { ...device, storage };
  return { store: await open(options), options, account: account as Account };
}

async function outcomes(calls: typeof LATER, store: GossipStore, file: StoredFile): Promise<Record<string, string>> {
  const outcome = async ([name, call]: [string, (typeof LATER)[string]]) => {
    try {
      await call(store, file);
      return [name, 'resolved'];
    } catch (error) {
      return [name, (error as { code: string }).code];
    }
  };
  return Object.fromEntries(await Promise.all(Object.entries(calls).map(outcome)));
}

const all = (calls: object, outcome: string) => Object.fromEntries(Object.keys(calls).map((name) => [name, outcome]));

it.each(ENDINGS)('in $where, $how ends every wait with $code', async ({ where, code, end }) => {
  const opened = await openIn(where);
  const { store } = opened;
  await store.disconnect();
  await store.set('photo', new Blob(['photo']));
  const file = (await store.get('photo')) as StoredFile;
  const waited = outcomes(WAITS, store, file);
  await store.has('photo');

  await end(opened);
  // Only a loop over changes ends without an error, and only after `close`.
  expect(await waited).toEqual({ ...all(WAITS, code), ...(code === 'Closed' && { changes: 'resolved' }) });
  expect(store.signal.reason.code).toBe(code);
  await store.close();
  expect(await outcomes(LATER, store, file)).toEqual(all(LATER, code));
});

it('rejects `stores.ready` of a locked account when that ends', async () => {
  const { account } = await openIn('an account');
  await account.lock();
  const waiting = failure('Closed', () => account.stores.ready);
  await account.close();
  await waiting;
  await failure('Closed', () => account.stores.ready);
});

it('completes a removal, with the name, if the store is closed at once', async () => {
  const { store: ada, options } = await openIn('a directory');
  const link = await ada.link();
  await ada.synced();
  const ben = await GossipStore.join(link, { ...relay.device(), memberName: 'Ben' });
  onTestFinished(() => ben.close());
  await expect.poll(() => ada.members.get(ben.me)?.name).toBe('Ben');
  await Promise.all([ada.members.remove(ben.me), ada.close()]);
  const reopened = await open(options, ada.name);
  await expect.poll(() => reopened.members.get(ben.me)).toMatchObject({ name: 'Ben', role: 'removed' });
});

it.each(['memory', undefined] as const)('`leave` ends a store with `storage: %s`', async (storage) => {
  const link = await (await open(relay.device())).link();
  const store = await GossipStore.join(link, { connection: 'own', storage });
  await store.synced();
  await store.leave();
  await failure('Forgotten', () => store.get('key'));
});

it.each(['memory', undefined] as const)('`adopt` ends a store with `storage: %s`', async (storage) => {
  const options = { relays: [relay.url], storage };
  const store = await open(options);
  await store.set('key', 1);
  const { account } = await Account.create(options);
  onTestFinished(() => account.close());
  await account.adopt(store.name);
  await failure('Forgotten', () => store.get('key'));
  expect(await (await open({ account }, store.name)).get('key')).toBe(1);
});

it.each(['memory', undefined] as const)(
  '`forget` ends a store that is being opened with `storage: %s`',
  async (storage) => {
    const opening = open({ storage }, 'opening');
    await GossipStore.forget('opening', { storage, discard: true });
    await failure('Forgotten', async () => (await opening).get('key'));
  },
);
