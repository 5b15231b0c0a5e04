/** Stores and accounts move to another relay, as `docs/guides/move-relay.md` describes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { GossipStore, type StoredFile } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { expect, it, onTestFinished } from 'vitest';
import { programsFolder } from '../../scripts/paths.mjs';
import { Relay } from './accounts.js';
import { failure, open } from './store.js';

const TEXT = 'more than one chunk '.repeat(30_000);

async function startRelay(options: string[] = []): Promise<Relay> {
  const relay = await new Relay({ options }).start();
  onTestFinished(() => relay.destroy());
  return relay;
}

function closing(account: Account | undefined): Account {
  onTestFinished(() => account?.close());
  return account as Account;
}

/** Starts the command line. `output` has all that it has printed. */
function run(args: string[], relays: Relay[], env: Record<string, string> = {}) {
  const GOSSIPSTORE_RELAYS = relays.map(({ url }) => url).join();
  const command = spawn(join(programsFolder('dev'), 'gossipstore'), args, { env: { ...env, GOSSIPSTORE_RELAYS } });
  onTestFinished(() => void command.kill());
  const result = { output: '', code: once(command, 'close').then(([code]) => code as number), command };
  for (const stream of [command.stdout, command.stderr]) stream.on('data', (text) => (result.output += text));
  return result;
}

const textOf = async (store: GossipStore, key: string) => (await store.get<StoredFile>(key))?.text();

it('moves a store with a file that only the old relay has, and a device that sleeps', async () => {
  const [old, next] = await Promise.all([startRelay(), startRelay()]);
  const [adasDevice, bensDevice] = [old.device(), old.device()];
  const created = await open(adasDevice, 'trip');
  const link = await created.link();
  await created.synced();
  await created.close();
  const ben = await GossipStore.join(link, bensDevice);
  await ben.set('plan', new Blob([TEXT]));
  await ben.synced();
  await ben.disconnect();
  await ben.set('unsent', new Blob(['of the sleeper']));
  await ben.close();

  const ada = await open({ ...adasDevice, relays: [old.url, next.url] }, 'trip');
  await ada.fillMailboxes();
  expect(ada.status.mailboxes.map(({ state }) => state)).toEqual(['saved', 'saved']);
  await ada.close();
  await old.stop();

  const woken = await open({ ...bensDevice, relays: [next.url] }, ben.name);
  await woken.synced();
  await woken.close();
  await using newcomer = await GossipStore.join(link, next.device());
  await newcomer.synced();
  expect([await textOf(newcomer, 'plan'), await textOf(newcomer, 'unsent')]).toEqual([TEXT, 'of the sleeper']);
  expect(newcomer.members.get(ben.me)?.role).toBe('writer');
});

it('names the relay whose copy is incomplete, and completes it when called again', async () => {
  const [old, next, without] = await Promise.all([startRelay(), startRelay(), startRelay(['--no-mailboxes'])]);
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const owner = await open({ ...old.device(), secret }, 'trip');
  await owner.set('key', 'value');
  const [toWrite, toRead] = await Promise.all([owner.link(), owner.link({ role: 'reader' })]);
  await owner.synced();
  await owner.close();
  const joinWith = async (link: string, relays: Relay[]) => {
    const store = await GossipStore.join(link, { ...old.device(), relays: relays.map(({ url }) => url) });
    onTestFinished(() => store.close());
    return store;
  };
  const messageOf = async (store: GossipStore) =>
    (await failure('MailboxUnreachable', () => store.fillMailboxes())).message;

  const reader = await joinWith(toRead, [old, next]);
  await failure('NotAllowed', () => reader.fillMailboxes());
  await reader.close();
  const lacking = await joinWith(toWrite, [old, without]);
  expect(await messageOf(lacking)).toContain(`${without.url} is not complete: it keeps no mailboxes`);
  await lacking.close();
  await old.stop();
  const writer = await joinWith(toWrite, [old, next]);
  expect(await messageOf(writer)).toContain(old.url);
  await old.start();
  await writer.fillMailboxes();
  await writer.close();
  await old.stop();
  // A second device of the owner has nothing but the new relay.
  const newcomer = await open({ ...next.device(), secret }, 'trip');
  await newcomer.synced();
  expect(await newcomer.get('key')).toBe('value');
  const alone = await open({}, 'alone');
  await failure('MailboxUnreachable', () => alone.fillMailboxes());
});

/** Returns an account at one relay with two stores, and a device that has an unsent write. */
async function accountAt(relay: Relay) {
  const { account, phrase } = await Account.create(relay.device());
  for (const name of ['plan', 'photos']) await (await open({ account }, name)).set('file', new Blob([name, TEXT]));
  await account.signOut();
  const sleeper = relay.device();
  const asleep = await Account.signIn({ ...sleeper, phrase });
  const plan = await open({ account: asleep }, 'plan');
  await plan.synced();
  await plan.disconnect();
  await plan.set('key', 'unsent');
  await asleep.close();
  return { phrase, sleeper };
}

it.for(['the package', 'the command line'])('moves an account by %s, from a device without its stores', async (by) => {
  const [old, next] = await Promise.all([startRelay(), startRelay()]);
  const { phrase, sleeper } = await accountAt(old);
  const GOSSIPSTORE_PHRASE = phrase;

  if (by === 'the package') {
    const mover = await Account.signIn({ ...old.device(), relays: [old.url, next.url], phrase });
    expect(await mover.fillMailboxes()).toEqual({ failed: [], skipped: [] });
    await mover.close();
  } else {
    const args = ['replicate-account', old.device().storage.directory, '--fill-mailboxes'];
    const mover = run(args, [old, next], { GOSSIPSTORE_PHRASE });
    expect(await mover.code, mover.output).toBe(0);
  }
  await old.stop();

  const woken = closing(await Account.current({ ...sleeper, relays: [next.url] }));
  await woken.upload();
  await woken.close();
  const { directory } = next.device().storage;
  const replica = run(['replicate-account', directory], [next], { GOSSIPSTORE_PHRASE });
  await expect.poll(() => replica.output).toMatch(/(replicating "(plan|photos)".*){2}/s);

  const account = closing(await Account.signIn({ ...next.device(), phrase }));
  const [plan, photos] = [await open({ account }, 'plan'), await open({ account }, 'photos')];
  // The command line is the only peer.
  await Promise.all([plan, photos].map((store) => store.synced({ peers: 1 })));
  expect([await plan.get('key'), await textOf(photos, 'file')]).toEqual(['unsent', `photos${TEXT}`]);
});

it('says which store of an account has not been moved', async () => {
  const [old, next] = await Promise.all([startRelay(), startRelay()]);
  const { phrase } = await accountAt(old);
  // This copies the list, and the one store that it opens.
  const hasty = await Account.signIn({ ...old.device(), relays: [old.url, next.url], phrase });
  await (await open({ account: hasty }, 'plan')).fillMailboxes();
  await hasty.signOut();
  await old.stop();

  const replica = run(['replicate-account', next.device().storage.directory], [next], { GOSSIPSTORE_PHRASE: phrase });
  const account = closing(await Account.signIn({ ...next.device(), phrase }));
  const { failed } = await account.fillMailboxes();
  expect(failed.map(({ name, error }) => [name, error.code])).toEqual([['photos', 'MailboxUnreachable']]);
  await expect.poll(() => replica.output, { timeout: 30_000 }).toContain(`"photos" cannot be reached`);
  expect(replica.output).toContain('replicating "plan"');
  expect(replica.output).not.toContain('replicating "photos"');
  await old.start();
  await expect.poll(() => replica.output, { timeout: 30_000 }).toContain('replicating "photos"');
});

it.for(['at once', 'after an opening without relays'])(
  'counts a write as unsent if the store leaves its relay %s',
  async (when) => {
    const [old, next] = await Promise.all([startRelay(), startRelay()]);
    const device = old.device();
    const before = await open(device, 'trip');
    await before.set('late', 'value');
    await before.synced();
    await before.close();
    await Promise.all([old.stop(), next.stop()]);

    if (when !== 'at once') await (await open({ ...device, relays: [] }, 'trip')).close();
    const moved = await open({ ...device, relays: [next.url] }, 'trip');
    expect(moved.status.pending).toBe(1);
    await moved.close();
    await next.start();
    expect(await GossipStore.upload({ storage: device.storage })).toEqual({ uploaded: ['trip'], failed: [] });
  },
);

it('moves a store whose relay is spelled differently, and names one at another relay', async () => {
  const [old, next, foreign] = await Promise.all([startRelay(), startRelay(), startRelay()]);
  const device = old.device();
  const { account, phrase } = await Account.create(device);
  for (const [name, relay] of Object.entries({ slash: `${old.url}/`, elsewhere: foreign.url })) {
    await using store = await GossipStore.open(name, { account, relays: [relay] });
    await store.set('key', name);
    await store.synced();
  }
  await account.close();

  const moving = closing(await Account.current({ ...device, relays: [old.url, next.url] }));
  const skipped = [{ name: 'elsewhere', relays: [foreign.url] }];
  expect(await moving.fillMailboxes()).toMatchObject({ failed: [], skipped });
  await old.stop();
  const arrived = closing(await Account.signIn({ ...next.device(), phrase }));
  await using store = await GossipStore.open('slash', { account: arrived });
  await store.synced();
  expect(await store.get('key')).toBe('slash');
});

it("`upload` evicts no files, because it does not know the app's limit @gate", { timeout: 180_000 }, async () => {
  const relay = await startRelay();
  const device = { ...relay.device(), files: 'all' as const };
  const keys = Array.from({ length: 9 }, (_, number) => `${number}`);
  const file = () => new Blob([new Uint8Array(32 << 20)]);
  const before = await open(device, 'album');
  for (const key of keys) await before.set(key, file());
  await before.synced();
  await before.disconnect();
  await before.set('unsent', file());
  await before.close();
  await GossipStore.upload({ storage: device.storage });
  await relay.stop();
  const after = await open(device, 'album');
  expect(after.status.files.bytes).toBeGreaterThanOrEqual(10 * (32 << 20));
});
