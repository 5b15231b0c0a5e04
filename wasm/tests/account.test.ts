/** Accounts in Node, with real relays. Each device is a directory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore, type OpenOptions } from '@gossipstore/core';
import { Account, type CreateOptions, type SignInOptions } from '@gossipstore/core/account';
import { rescue } from '@gossipstore/core/inspect';
import { addDevice, connect } from '@gossipstore/core/testing';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { programsFolder } from '../../scripts/paths.mjs';
import type { Internals } from '../ts/stores/store/internals.js';
import { Relay } from './accounts.js';
import { errorsOf, failure, open } from './store.js';

const UNUSED_PHRASE = `${'abandon '.repeat(11)}about`;

const relay = new Relay();
const accounts: Account[] = [];

beforeAll(async () => void (await relay.start()));
afterEach(async () => void (await Promise.all(accounts.splice(0).map((account) => account.close()))));
afterAll(() => relay.destroy());

async function create(options: Partial<CreateOptions> = {}) {
  const device = { ...relay.device(), ...options };
  const created = await Account.create(device);
  accounts.push(created.account);
  return { ...created, storage: device.storage as { directory: string } };
}

async function signIn(options: SignInOptions): Promise<Account> {
  const account = await Account.signIn({ ...relay.device(), ...options });
  accounts.push(account);
  return account;
}

async function saved(name: string, options: OpenOptions, value = name): Promise<GossipStore> {
  const store = await open(options, name);
  await store.set('key', value);
  await expect.poll(() => store.status.mailboxes.map(({ state }) => state)).toEqual(['saved']);
  return store;
}

const namesOf = (account: Account) => account.stores.current.map(({ name }) => name);

it('keeps a store in memory that is opened again after `forget`', async () => {
  const { account } = await create({ storage: 'memory', relays: [] });
  await (await open({ account }, 'notes')).forget({ discard: true });
  const store = await open({ account }, 'notes');
  await store.set('key', 1);
  await store.close();
  expect(await (await open({ account }, 'notes')).get('key')).toBe(1);
});

it('refuses a wrong phrase, and creates nothing', async () => {
  const device = relay.device();
  const atRelay = () => readdirSync(join(relay.folder, 'data'), { recursive: true });
  const before = atRelay();
  for (const phrase of [UNUSED_PHRASE, 'abandon', UNUSED_PHRASE.replace('about', 'zoo'), `x${UNUSED_PHRASE}`]) {
    await failure('NoSuchAccount', () => Account.signIn({ ...device, phrase }));
  }
  await failure('NoSuchAccount', () =>
    Account.signIn({ ...device, secret: crypto.getRandomValues(new Uint8Array(32)) }),
  );
  await failure('PasskeyUnsupported', () => Account.signIn({ ...device, passkey: true }));
  expect([existsSync(device.storage.directory), atRelay()]).toEqual([false, before]);
});

it('brings own and joined stores to a new device, under the name of the person', async () => {
  const { account, phrase } = await create({ name: 'Ann' });
  const own = await saved('notes', { account });
  const friend = await saved('plan', relay.device());
  const link = await friend.link();
  await friend.synced();
  const joined = await GossipStore.join(link, { account });
  await joined.synced();
  await account.hide('notes');
  await account.upload();
  await account.close();

  const numbered = phrase.split(' ').map((word, i) => `${i + 1}. ${word.toUpperCase()}`);
  const next = await signIn({ phrase: numbered.join('\n') });
  expect(next.stores.current).toEqual(
    expect.arrayContaining([
      { id: own.id, name: 'notes', hidden: true, left: false, remains: false, exposed: false },
      { id: friend.id, name: joined.name, hidden: false, left: false, remains: false, exposed: false },
    ]),
  );
  const again = await open({ account: next }, joined.name);
  await again.synced();
  expect([again.me, again.status.access, await again.get('key')]).toEqual([joined.me, 'writer', 'plan']);
  await expect.poll(() => friend.members.get(joined.me)?.name).toBe('Ann');
  await next.setName('Anne');
  await expect.poll(() => friend.members.get(joined.me)?.name).toBe('Anne');
  expect((await GossipStore.readInvitation(await (await open({ account: next }, 'notes')).link())).name).toBe('notes');
});

it('leaves the stores from before signing in alone, until one is adopted', async () => {
  const device = relay.device();
  const old = await open({ storage: device.storage }, 'notes');
  await old.set('key', 'old');
  await old.set('photo', new Blob(['bytes']));
  await old.close();
  const { account, phrase } = await create(device);
  await saved('notes', { account }, 'new');
  expect((await GossipStore.list({ storage: device.storage })).map(({ name }) => name)).toEqual(['notes']);

  const [{ name }, again] = await Promise.all([account.adopt('notes'), account.adopt('notes')]);
  expect(again.name).toBe(name);
  expect(name).toMatch(/^notes \([\da-f]{8}\)$/);
  expect(await GossipStore.list({ storage: device.storage })).toEqual([]);
  await failure('NoSuchStore', () => account.adopt('notes'));
  await account.signOutOthers({ phrase });
  await account.signOut();
  expect(readdirSync(device.storage.directory)).toEqual([]);

  const next = await signIn({ phrase });
  expect(namesOf(next).sort()).toEqual(['notes', name]);
  const adopted = await open({ account: next }, name);
  await adopted.synced();
  expect([adopted.me, await adopted.get('key')]).toEqual([old.me, 'old']);
  expect(await (await adopted.get<{ text(): Promise<string> }>('photo'))?.text()).toBe('bytes');
});

it('signs others out, and takes their offline writes and stores after they sign in again', async () => {
  const { account, phrase } = await create();
  const here = await saved('notes', { account });
  await account.upload();
  const phone = await signIn({ phrase });
  const there = await open({ account: phone }, 'notes');
  const errors = errorsOf(there);
  await there.synced();
  await there.disconnect();
  await there.set('offline', 1);

  const progress: number[] = [];
  await failure('NoSuchAccount', () => account.signOutOthers({ phrase: UNUSED_PHRASE }));
  expect(await account.signOutOthers({ phrase, onProgress: (done) => progress.push(done) })).toMatchObject({
    failed: [],
  });
  expect(progress).toEqual([0, 1]);
  await here.set('secret', 2);
  await there.reconnect();
  await expect.poll(() => [phone.status, errors[0]?.code]).toEqual(['signed-out', 'LockedOut']);
  expect(errors[0]?.message).toContain('`account.unlock`');
  await failure('LockedOut', () => there.link());
  await failure('LockedOut', () => open({ account: phone }, 'new'));
  await failure('UnsavedWrites', () => phone.signOut());
  expect([await there.get('secret'), await here.get('offline')]).toEqual([undefined, undefined]);

  await phone.unlock({ phrase });
  await expect.poll(async () => [await there.get('secret'), await here.get('offline')]).toEqual([2, 1]);
  expect([phone.status, account.status]).toEqual(['signed-in', 'signed-in']);
});

it('lists a store that a lock-out cannot reach, and resumes without signing anybody out again', async () => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { account, phrase } = await create();
  await (await saved('far', { account, relays: [other.url] })).close();
  await other.stop();
  const { failed } = await account.signOutOthers({ phrase });
  expect(failed.map(({ name, error }) => [name, error.code])).toEqual([['far', 'MailboxUnreachable']]);
  const phone = await signIn({ phrase });
  expect(phone.stores.current.map(({ exposed }) => exposed)).toEqual([true]);

  await other.start();
  expect(await account.signOutOthers({ phrase, resume: true })).toMatchObject({ failed: [] });
  await expect.poll(() => phone.stores.current.map(({ exposed }) => exposed)).toEqual([false]);
  expect(phone.status).toBe('signed-in');
});

it.each([3, 4, 5])('completes a lock-out that another device overtakes at request %i', async (overtaken) => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { account, phrase } = await create();
  await (await saved('far', { account, relays: [other.url] })).close();
  const overtake = async () => (await signIn({ phrase })).signOutOthers({ phrase, resume: true });
  const send = fetch;
  let requests = 0;
  let overtaking: ReturnType<typeof overtake> | undefined;
  const spy = vi.spyOn(globalThis, 'fetch').mockImplementation(async (...args) => {
    const request = new Request(...args);
    if (new URL(request.url).host === new URL(other.url).host && ++requests === overtaken) {
      overtaking = overtake();
      await overtaking;
    }
    return send(request);
  });
  onTestFinished(() => spy.mockRestore());

  expect(await account.signOutOthers({ phrase })).toMatchObject({ failed: [] });
  expect(await overtaking).toMatchObject({ failed: [] });
  await saved('far', { account, relays: [other.url] }, 'afterwards');
});

it('does not blame the relay if `close` ends a lock-out', async () => {
  const own = await new Relay().start();
  onTestFinished(() => own.destroy());
  const { account, phrase } = await create(own.device());
  await account.upload();
  const spy = vi.spyOn(globalThis, 'fetch').mockImplementation(async () => {
    void account.close();
    await expect.poll(() => account.status).toBe('closed');
    throw new TypeError('fetch failed');
  });
  onTestFinished(() => spy.mockRestore());
  await failure('Closed', () => account.signOutOthers({ phrase }));
});

it('signs others out of stores that know one relay by two addresses', async () => {
  const { account, phrase } = await create();
  const relays = [relay.url, relay.url.replace('127.0.0.1', 'localhost')];
  for (const name of 'abcde') await (await open({ account, relays }, name)).close();
  await account.upload();
  const phone = await signIn({ phrase });
  expect(await phone.signOutOthers({ phrase })).toMatchObject({ failed: [] });
});

it('expels no members when it signs others out after a relay has lost their store', async () => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { account, phrase } = await create();
  const store = await saved('plan', { account, relays: [other.url] });
  const friend = await GossipStore.join(await store.link(), other.device());
  onTestFinished(() => friend.close());
  await expect.poll(() => store.members.current.length).toBe(2);
  await friend.synced();
  await friend.disconnect();
  await account.signOut();
  await other.stop();
  rmSync(join(other.folder, 'data'), { recursive: true });
  await other.start();

  const phone = await signIn({ phrase });
  expect((await phone.signOutOthers({ phrase })).failed.map(({ name }) => name)).toEqual(['plan']);
  await friend.reconnect();
  await expect.poll(async () => (await phone.signOutOthers({ phrase, resume: true })).failed).toEqual([]);
  const again = await open({ account: phone }, 'plan');
  await again.synced();
  expect([again.members.get(friend.me)?.role, await again.get('key')]).toEqual(['writer', 'plan']);
});

it('gives its stores a relay that is added later, and signs others out there, too', async () => {
  const second = await new Relay().start();
  onTestFinished(() => second.destroy());
  const { account, phrase } = await create();
  await (await saved('notes', { account })).close();
  await account.upload();
  const thief = await signIn({ phrase, relays: [relay.url, second.url] });
  const stolen = await open({ account: thief }, 'notes');
  await expect.poll(() => stolen.status.mailboxes.map(({ state }) => state)).toEqual(['saved', 'saved']);
  await stolen.close();
  await thief.upload();
  await thief.close();

  const phone = await signIn({ phrase });
  expect(await phone.signOutOthers({ phrase })).toMatchObject({ failed: [] });
  const there = await open({ account, relays: [second.url] }, 'notes');
  await failure('LockedOut', () => there.synced());
});

it('gives a store new keys although a thief has hidden it', async () => {
  const { account: thief, phrase } = await create();
  const stolen = await saved('notes', { account: thief });
  await thief.hide('notes');
  await thief.upload();

  const phone = await signIn({ phrase });
  expect(phone.stores.current).toMatchObject([{ name: 'notes', hidden: true }]);
  expect(await phone.signOutOthers({ phrase })).toMatchObject({ failed: [] });
  await failure('LockedOut', () => stolen.set('key', 'late').then(() => stolen.synced()));
});

it('finds a store whose first relay is gone', async () => {
  const first = await new Relay().start();
  onTestFinished(() => first.destroy());
  const { account, phrase } = await create();
  await (await saved('moved', { account, relays: [first.url] })).close();
  await first.stop();
  await saved('moved', { account, relays: [relay.url] }, 'later');
  await account.signOut();
  const store = await open({ account: await signIn({ phrase }) }, 'moved');
  await store.synced();
  expect(await store.get('key')).toBe('later');
});

it('gives a contested name to nobody after a lock-out, until the person hides one', async () => {
  const own = await new Relay().start();
  onTestFinished(() => own.destroy());
  const { account, phrase } = await create(own.device());
  const other = await signIn({ ...own.device(), phrase, relays: [own.url] });
  // With the relay, one device might hear of the other's store in time, and open that.
  await own.stop();
  const stores = await Promise.all([account, other].map((account) => open({ account }, 'notes')));
  expect(stores[0]?.id).not.toBe(stores[1]?.id);
  await own.start();
  await Promise.all([account.upload(), other.upload()]);
  await expect.poll(() => namesOf(account).length).toBe(2);
  expect((await open({ account }, 'notes')).id).toBe(stores[0]?.id);
  await account.signOutOthers({ phrase });

  const phone = await signIn({ ...own.device(), phrase });
  await failure('NameTaken', () => open({ account: phone }, 'notes'));
  const [kept, hidden] = stores.map((store) => phone.stores.current.find(({ id }) => id === store.id)?.name);
  await phone.hide(hidden as string);
  for (const name of ['notes', kept]) expect((await open({ account: phone }, name)).id).toBe(stores[0]?.id);
});

it('keeps its own store under a name that another device adds during the first opening', async () => {
  const { account, phrase, storage } = await create();
  const other = await signIn({ phrase });
  const { scheduler } = ((await open()) as unknown as { internals: Internals }).internals;
  const { call } = scheduler;
  const spy = vi.spyOn(Object.getPrototypeOf(scheduler) as typeof scheduler, 'call');
  spy.mockImplementation(function (this: typeof scheduler, request) {
    if (!('account' in request && Object.hasOwn(Object(request.account), 'add'))) return call.call(this, request);
    spy.mockRestore();
    return saved('notes', { account: other }, 'theirs').then(async () => {
      await expect.poll(() => namesOf(account)).toEqual(['notes']);
      return this.call(request);
    });
  });

  const own = await saved('notes', { account }, 'mine');
  expect([own.name, namesOf(account).length]).toEqual(['notes', 2]);
  await account.close();
  const reopened = (await Account.current({ storage, relays: [relay.url] })) as Account;
  accounts.push(reopened);
  expect(await (await open({ account: reopened }, 'notes')).get('key')).toBe('mine');
});

it('takes the copy on another device as no reason to sign out', async () => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { account, phrase } = await create();
  const here = await saved('notes', { account, relays: [other.url] });
  await account.upload();
  const there = await open({ account: await signIn({ phrase }) }, 'notes');
  await there.synced();
  await here.close();
  await other.stop();
  const offline = await open({ account }, 'notes');
  await connect(offline, there);
  await offline.set('key', 'only on devices');
  await offline.synced({ peers: 1 });
  await failure('UnsavedWrites', () => account.signOut());
  expect(await offline.get('key')).toBe('only on devices');
});

it('hands a store over only with the root', async () => {
  const { account, phrase } = await create();
  const store = await saved('notes', { account });
  const successor = await GossipStore.join(await store.link(), relay.device());
  onTestFinished(() => successor.close());
  await expect.poll(() => store.members.get(successor.me)?.role).toBe('writer');
  await failure('NotAllowed', () => store.members.handOver(successor.me));
  await failure('NotAllowed', () => store.members.compact());
  await account.handOver(store, successor.me, { phrase });
  await expect.poll(() => successor.members.get(successor.me)?.isOwner).toBe(true);
});

it.each([true, false])('links a device only if the person confirms its words (%s)', async (confirms) => {
  const { account } = await create();
  await saved('notes', { account });
  let shown: readonly string[] = [];
  let compared: readonly string[] = [];
  let newcomer: Promise<unknown> | undefined;
  const isLinked = await account.linkDevice({
    page: 'https://app.example.org/#/link',
    onLink(link) {
      expect(link).toMatch(/^https:\/\/app\.example\.org\/#\/link\?device=[^&]+$/);
      const signedIn = signIn({ link, onWords: (words) => (shown = words) });
      newcomer = signedIn.then(namesOf, ({ code }) => code);
    },
    confirm(words) {
      compared = words;
      return confirms;
    },
  });
  expect([isLinked, await newcomer]).toEqual(confirms ? [true, ['notes']] : [false, 'NotAllowed']);
  expect([shown.length, shown]).toEqual([4, compared]);
});

it('locks an encrypted device, and unlocks it without a network', async () => {
  const own = await new Relay().start();
  onTestFinished(() => own.destroy());
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const device = own.device();
  const account = await signIn({ ...device, secret, create: true, encrypt: true });
  const store = await open({ account }, 'diary');
  await store.setMany(Array.from({ length: 5_000 }, (_, i) => [`day/${i}`, 'x'.repeat(200)] as const));
  await own.stop();
  await account.lock();
  await failure('Locked', () => store.get('day/1'));
  await account.close();
  await failure('Closed', () => account.lock());

  const next = (await Account.current(device)) as Account;
  accounts.push(next);
  expect([next.status, next.stores.loaded]).toEqual(['locked', false]);
  await failure('Locked', () => open({ account: next }, 'diary'));
  await failure('NoSuchAccount', () => next.unlock({ phrase: UNUSED_PHRASE }));
  await failure('Locked', () => Promise.all([next.unlock({ secret }), next.lock()]));
  await next.unlock({ secret });
  expect((await rescue('diary', { account: next }))?.values).toBe(5_000);
  const again = await open({ account: next }, 'diary');
  expect([await again.get('day/17'), again.size]).toEqual(['x'.repeat(200), 5_000]);
  await next.signOut({ discard: true });
  expect([next.status, readdirSync(device.storage.directory)]).toEqual(['closed', []]);
});

it('refuses a second account, and options that would keep a store from other devices', async () => {
  const { account, storage } = await create();
  await failure('NotAllowed', () => create({ storage }));
  await failure('NotAllowed', () => account.lock());
  const refused: OpenOptions[] = [
    { mailbox: false },
    { relays: [] },
    { storage: 'memory' },
    { secret: new Uint8Array(32) },
  ];
  for (const options of refused) await failure('InvalidOptions', () => open({ account, ...options }));
  await failure('InvalidOptions', () => open({ account: { ...account } as Account }));
  expect(namesOf(account)).toEqual([]);
});

it('keeps an account for each scope of one storage', async () => {
  const { account: ann, storage } = await create({ name: 'Ann', scope: 'notes' });
  await saved('diary', { account: ann });
  await ann.close();
  expect(await Account.current({ storage })).toBeUndefined();
  expect(await Account.current({ storage, scope: 'note' })).toBeUndefined();
  await (await create({ storage })).account.signOut();

  const again = (await Account.current({ storage, scope: 'notes' })) as Account;
  accounts.push(again);
  expect([again.name, namesOf(again)]).toEqual(['Ann', ['diary']]);
  await failure('InvalidOptions', () => Account.current({ storage, scope: 'a_b' }));
});

it('has the name in the mailbox when `create` resolves', async () => {
  const { account, phrase } = await create({ name: 'Ann' });
  // Otherwise closing could upload the name. `pending` proves nothing here, because the account
  // records its monthly visit in the background.
  await (account as unknown as { session: { store: GossipStore } }).session.store.disconnect();
  await account.signOut({ discard: true });
  expect((await signIn({ phrase })).name).toBe('Ann');
});

it('advises no option of a lock-out if no mailbox answers, and names the reason', async () => {
  const gone = await new Relay().start();
  onTestFinished(() => gone.destroy());
  const { account, phrase } = await create({ relays: [gone.url] });
  await gone.stop();
  for (const skipSilentRelays of [false, true]) {
    const { message } = await failure('MailboxUnreachable', () => account.signOutOthers({ phrase, skipSilentRelays }));
    expect(message).toMatch(/\(the request to .* failed .*\); try again when that is mended$/);
  }
});

it('names the erased mailbox as the reason why it cannot sign out', async () => {
  const { account } = await create();
  const store = await saved('notes', { account });
  await store.eraseMailbox();
  const { message } = await failure('UnsavedWrites', () => account.signOut());
  expect(message).toContain('after `eraseMailbox`, write to the store');
  await store.set('key', 'again');
  await account.signOut();
});

it('has devices without a relay, for the tests of apps', async () => {
  const { account, phrase } = await create({ relays: [], storage: 'memory', name: 'Ann' });
  await (await open({ account }, 'notes')).set('key', 1);
  const phone = await addDevice(account);
  accounts.push(phone);
  const store = await open({ account: phone }, 'notes');
  await store.synced();
  expect([phone.name, await store.get('key')]).toEqual(['Ann', 1]);
  await account.signOutOthers({ phrase });
  await expect.poll(() => [phone.status, store.status.access]).toEqual(['signed-out', 'signed-out']);
  await phone.unlock({ phrase });
  await expect.poll(() => store.status.access).toBe('admin');
});

it('is replicated by the command line, until that is signed out', async () => {
  const { account, phrase } = await create();
  const args = ['replicate-account', relay.device().storage.directory, '--relay', relay.url];
  const command = spawn(join(programsFolder('dev'), 'gossipstore'), args, { env: { GOSSIPSTORE_PHRASE: phrase } });
  onTestFinished(() => void command.kill());
  const exited = once(command, 'exit');
  const store = await saved('notes', { account });
  await store.synced({ peers: 1 });
  await account.signOutOthers({ phrase });
  expect((await exited)[0]).toBe(2);
});

it('lets the command line open a store later that another process had open', async () => {
  const { account, phrase } = await create();
  const store = await saved('notes', { account });
  await account.upload();
  const { directory } = relay.device().storage;
  const run = (args: string[], env = {}) => {
    const command = spawn(join(programsFolder('dev'), 'gossipstore'), args, { env });
    onTestFinished(() => void command.kill());
    let output = '';
    for (const stream of [command.stdout, command.stderr]) stream.on('data', (text) => (output += text));
    const stop = async () => command.kill() && (await once(command, 'exit'))[0];
    return { stop, prints: (text: string) => expect.poll(() => output).toContain(text) };
  };
  const first = run(['replicate-account', directory, '--relay', relay.url], { GOSSIPSTORE_PHRASE: phrase });
  await first.prints('replicating "notes"');
  expect(await first.stop()).toBe(0);

  const file = readdirSync(directory).find((name) => name !== 'account.redb') as string;
  const watch = run(['watch', '--file', join(directory, file)]);
  await watch.prints(await store.get('key').then(String));
  const second = run(['replicate-account', directory]);
  await second.prints('"notes" is left out');
  await watch.stop();
  await second.prints('replicating "notes"');
});
