/** Accounts in ordinary life: weeks away, colleagues who type or leave. */
import { readdirSync } from 'node:fs';
import { GossipStore } from '@gossipstore/core';
import { Account, type SignInOptions } from '@gossipstore/core/account';
import { ClassicLevel } from 'classic-level';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Relay } from './accounts.js';
import { errorsOf, failure, imported, open } from './store.js';

const DAY_MS = 86_400_000;

const relay = new Relay();

beforeAll(async () => void (await relay.start()));
afterAll(() => relay.destroy());

function closing<T extends { close(): Promise<void> }>(opened: T): T {
  onTestFinished(() => opened.close().catch(() => {}));
  return opened;
}

async function create() {
  const { account, phrase } = await Account.create(relay.device());
  return { account: closing(account), phrase };
}

const signIn = async (options: SignInOptions) => closing(await Account.signIn({ ...relay.device(), ...options }));

/** Opens a store of an account, and lets Ben join it. */
async function share(account: Account, name: string) {
  const ada = await open({ account }, name);
  const ben = closing(await GossipStore.join(await ada.link(), relay.device()));
  await expect.poll(() => ada.members.get(ben.me)?.role).toBe('writer');
  await Promise.all([ada.synced({ peers: 1 }), ben.synced()]);
  return { ada, ben };
}

it('visits each unopened store once a week, also in a short use, and repeats only a failed visit', async () => {
  const others = await Promise.all([new Relay().start(), new Relay().start()]);
  onTestFinished(async () => void (await Promise.all(others.map((other) => other.destroy()))));
  const { account, phrase } = await create();
  for (const [at, { url }] of others.entries()) await (await open({ account, relays: [url] }, `${at}`)).synced();
  await account.signOut();
  const device = relay.device();
  await (await signIn({ ...device, phrase })).close();

  const now = Date.now;
  const spies = [vi.spyOn(Date, 'now'), vi.spyOn(globalThis, 'fetch')] as const;
  onTestFinished(() => void spies.map((spy) => spy.mockRestore()));
  const askedOnDay = async (day: number) => {
    spies[0].mockImplementation(() => now() + day * DAY_MS);
    spies[1].mockClear();
    await (await Account.current(device))?.close();
    return others.map(({ url }) => spies[1].mock.calls.some(([asked]) => `${asked}`.includes(`${url.slice(2)}/`)));
  };
  expect(await askedOnDay(6)).toEqual([false, false]);
  await others[1]?.stop();
  expect(await askedOnDay(8)).toEqual([true, true]);
  await others[1]?.start();
  expect(await askedOnDay(9)).toEqual([false, true]);
  expect(await askedOnDay(10)).toEqual([false, false]);
  expect(readdirSync(device.storage.directory), 'the stores stay off the device').toHaveLength(1);
});

it.each(['signOut', 'upload', 'fillMailboxes'] as const)('%s does not wait for a colleague who types', async (call) => {
  const { account, phrase } = await create();
  const { ada, ben } = await share(account, 'notes');
  const typing = setInterval(() => ben.increment('n').catch(() => {}), 5);
  onTestFinished(() => clearInterval(typing));
  await expect.poll(() => ada.get('n')).toBeGreaterThan(10);
  await ada.set('own', 'value');
  await account[call]({ signal: AbortSignal.timeout(20_000) });
  clearInterval(typing);
  await Promise.all([account.close(), ben.close()]);
  const again = await open({ account: await signIn({ phrase }) }, 'notes');
  await again.synced();
  expect(await again.get('own')).toBe('value');
});

it('locks out of a store whose other member has left, and names the stores to check', async () => {
  const { account, phrase } = await create();
  const [abandoned, shared] = [await share(account, 'abandoned'), await share(account, 'shared')];
  const joined = await GossipStore.join(await (await open(relay.device(), 'joined')).link(), { account });
  await joined.synced();
  await joined.leave();
  await account.upload();
  await account.close();
  await abandoned.ben.members.leave();
  await abandoned.ben.synced();

  const phone = await signIn({ phrase });
  const report = {
    failed: [],
    shared: [{ id: shared.ada.id, name: 'shared' }],
    left: [{ id: joined.id, name: joined.name }],
  };
  expect(await phone.signOutOthers({ phrase })).toMatchObject(report);
  expect(await phone.signOutOthers({ phrase })).toMatchObject(report);
});

it('strands no write of a person who has left a store before a lock-out', async () => {
  const { account, phrase } = await create();
  const device = relay.device();
  const owner = await open(device, 'plan');
  const link = await owner.link();
  await owner.synced();
  await owner.close();
  const joined = await GossipStore.join(link, { account });
  await joined.set('last', 'words');
  await joined.synced();
  await joined.leave();
  expect((await account.signOutOthers({ phrase })).failed).toEqual([]);
  const back = await open(device, 'plan');
  await back.synced();
  expect([await back.get('last'), back.members.current.length]).toEqual(['words', 1]);
});

it('keeps the unsent writes of a device whose person has left on another one, and says so', async () => {
  const { account, phrase } = await create();
  const owner = await open(relay.device(), 'plan');
  const joined = await GossipStore.join(await owner.link(), { account });
  await joined.synced({ peers: 1 });
  await account.upload();
  const phone = await signIn({ phrase });
  const before = await open({ account: phone }, joined.name);
  await before.synced();
  await before.disconnect();
  await before.collection('notes').insert({ id: 'late' });
  await before.close();
  await joined.leave();
  await owner.synced();
  await owner.close();

  const store = await open({ account: phone }, joined.name);
  const errors = errorsOf(store);
  const unsent = expect.stringContaining('this device has unsent writes');
  await expect.poll(() => errors).toMatchObject([{ code: 'Removed', message: unsent }]);
  expect((await failure('Removed', () => store.synced())).message).toEqual(unsent);
  expect(store.status).toMatchObject({ access: 'left', sync: 'blocked', pending: 1 });
  expect(await store.collection('notes').unsent().ready).toEqual(new Set(['late']));
  const deletions = [() => store.leave(), () => phone.signOut()];
  for (const { message } of await Promise.all(deletions.map((call) => failure('UnsavedWrites', call))))
    expect(message).toEqual(unsent);
  const copy = await imported('copy', await store.export({ onStale() {} }));
  expect(await copy.collection('notes').get('late')).toBeDefined();
});

it('names the narrow remedy when a removed member signs out', async () => {
  const { account } = await create();
  const owner = await open(relay.device(), 'plan');
  const joined = await GossipStore.join(await owner.link(), { account });
  await joined.set('key', 'value');
  await joined.synced({ peers: 1 });
  await joined.close();
  await owner.members.remove(joined.me);
  await owner.synced();
  await owner.close();
  const { message } = await failure('UnsavedWrites', () => account.signOut());
  expect(message).toContain('`forget({ discard: true })` for this store alone');
  await (await open({ account }, joined.name)).forget({ discard: true });
  await account.signOut();
}, 40_000);

it('calls a full disk by its name', async () => {
  const { phrase } = await create();
  const cause = new Error('IO error: 000003.log: No space left on device');
  const full = vi.spyOn(ClassicLevel.prototype, 'open').mockRejectedValue(new Error('not open', { cause }));
  onTestFinished(() => full.mockRestore());
  await failure('QuotaExceeded', () => signIn({ phrase }));
});

it.each([
  ['equal bytes', () => 7],
  ['a count', (at: number) => 200 + 3 * at],
  ['a pattern', (at: number) => [9, 200, 31, 77][at % 4] as number],
  ['a padded name', (at: number) => 'user-1234567'.charCodeAt(at) || 0],
])('refuses a secret of %s', async (_, byteAt) => {
  const secret = Uint8Array.from({ length: 32 }, (_, at) => byteAt(at));
  await failure('InvalidOptions', () => signIn({ secret, create: true }));
});

it('ends a sign-in at a silent relay when its signal aborts', async () => {
  const abort = new AbortController();
  const silent = vi.spyOn(globalThis, 'fetch').mockImplementation(() => {
    abort.abort(new Error('enough'));
    return new Promise(() => {});
  });
  onTestFinished(() => silent.mockRestore());
  const secret = crypto.getRandomValues(new Uint8Array(32));
  await expect(signIn({ secret, signal: abort.signal })).rejects.toThrow('enough');
});

it('tells the first device if the new one goes away while the words are compared', async () => {
  const { account } = await create();
  const abort = new AbortController();
  const linking = account.linkDevice({
    onLink: (link) => void signIn({ link, signal: abort.signal, onWords: () => abort.abort() }).catch(() => {}),
    confirm: () => new Promise((resolve) => abort.signal.addEventListener('abort', () => resolve(true))),
  });
  await failure('InvitationEnded', () => linking);
});

it('links a device while the clock of the first one is behind', async () => {
  const { account } = await create();
  const { now } = Date;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() - 15 * 60_000);
  onTestFinished(() => clock.mockRestore());
  let linking: Promise<boolean> | undefined;
  const link = await new Promise<string>((onLink) => {
    linking = account.linkDevice({ onLink, confirm: () => true });
  });
  clock.mockRestore();
  expect((await signIn({ link, onWords() {} })).id).toBe(account.id);
  expect(await linking).toBe(true);
});

it('gives up on a link whose dialog was closed @gate', async () => {
  const { account } = await create();
  const abort = new AbortController();
  const link = await new Promise<string>((onLink) => {
    account.linkDevice({ onLink, confirm: () => true, signal: abort.signal }).catch(() => {});
  });
  abort.abort();
  await failure('InvitationEnded', () => signIn({ link, onWords() {} }));
}, 60_000);

it('does not join again by a link that an adopted member has never needed', async () => {
  const [ada, device] = [await open(relay.device()), relay.device()];
  let name = '';
  for (const link of [await ada.link({ uses: 1 }), await ada.link()]) {
    await ada.synced();
    await using ben = await GossipStore.join(link, device);
    await ben.synced();
    name = ben.name;
  }
  const { account, phrase } = await Account.create(device);
  await closing(account).adopt(name);
  await ada.members.remove(ada.members.current[1]?.id as string);
  await ada.synced();
  const again = await open({ account: await signIn({ phrase }) }, name);
  await expect.poll(() => again.status.access).toBe('removed');
});

it('does not secure a store in which a visitor waits to be a member', async () => {
  const ada = await open(relay.device());
  const links = [await ada.link({ public: true }), await ada.link({ uses: 1 })] as const;
  await ada.synced();
  await closing(await GossipStore.join(links[1], relay.device())).synced();
  const { account, phrase } = await create();
  for (const link of links) await GossipStore.join(link, { account });
  await expect.poll(() => ada.members.waiting).toHaveLength(1);
  await (account as unknown as { session: { store: GossipStore } }).session.store.synced();
  const { failed } = await (await signIn({ phrase })).signOutOthers({ phrase });
  expect(failed).toMatchObject([{ error: { code: 'AwaitingApproval' } }]);
});

it('gives another device the data of a reader that has come in by its second link', async () => {
  const ada = await open(relay.device());
  await ada.set('note', 'Soup');
  const ended = await ada.link({ role: 'reader', uses: 1 });
  await ada.synced();
  await closing(await GossipStore.join(ended, relay.device())).synced();
  const second = await ada.link({ role: 'reader', uses: 2 });
  await ada.synced();
  await ada.close();
  const { account, phrase } = await create();
  const refused = await GossipStore.join(ended, { account });
  await expect.poll(() => refused.status.access).toBe('waiting');
  await (await GossipStore.join(second, { account })).synced();
  await (account as unknown as { session: { store: GossipStore } }).session.store.synced();
  await account.close();

  const there = await open({ account: await signIn({ phrase }) }, refused.name);
  await expect.poll(() => there.get('note'), { timeout: 10_000 }).toBe('Soup');
});
