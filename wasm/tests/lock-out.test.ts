/** A thief acts first, with a modified client. The person then locks it out from a new device. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { GossipStore } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Relay } from './accounts.js';
import { failure, open } from './store.js';

/** The internals of an account, which a modified client can use. */
interface Session {
  store: GossipStore;
  entries: { slot: string }[];
  call(request: unknown): Promise<unknown>;
}

const relay = new Relay();

beforeAll(async () => void (await relay.start()));
afterAll(() => relay.destroy());

function closing<T extends { close(): Promise<void> }>(opened: T): T {
  onTestFinished(() => opened.close().catch(() => {}));
  return opened;
}

const sessionOf = (account: Account) => (account as unknown as { session: Session }).session;

/** Returns the stolen device, which has the store `trip`. */
async function steal(relays = [relay.url]) {
  const { account, phrase } = await Account.create({ ...relay.device(), name: 'Ada' });
  const trip = await open({ account: closing(account), relays }, 'trip');
  await trip.set('day', 1);
  await account.upload();
  const signIn = async () => closing(await Account.signIn({ ...relay.device(), phrase }));
  return { thief: account, session: sessionOf(account), trip, phrase, signIn };
}

/** Writes 20 MB of keys, which take little room in a pack. */
async function flood(store: GossipStore): Promise<void> {
  await store.transaction((tx) => {
    for (let n = 0; n < 20_000; n += 1) tx.set(`${n}`.padStart(1_000, '-'), 0);
  });
  await store.synced();
}

it('takes neither the keys that fill the account nor those of a store, and starts afresh', async () => {
  const { thief, session, trip, phrase, signIn } = await steal();
  await Promise.all([flood(session.store), flood(trip)]);
  const ada = await signIn();
  const { failed, relays, secured } = await ada.signOutOthers({ phrase });
  expect({ failed, relays, secured }).toEqual({
    failed: [],
    relays: [relay.url],
    secured: [{ id: trip.id, name: 'trip', relays: [relay.url] }],
  });
  expect(sessionOf(ada).store.size).toBeLessThan(10);
  await expect.poll(() => [thief.status, trip.status.access]).toEqual(['signed-out', 'signed-out']);
  await ada.setName('Ada L.');
  await ada.signOut();
  const next = await signIn();
  expect([next.name, next.stores.current[0]?.exposed]).toEqual(['Ada L.', false]);
}, 60_000);

it('keeps the name, the titles and the hidden stores, also those of a device that returns', async () => {
  const { thief: phone, trip, phrase, signIn } = await steal();
  await trip.setTitle('Rome');
  await expect.poll(() => phone.stores.current[0]?.title).toBe('Rome');
  await phone.upload();
  const laptop = await signIn();
  await laptop.signOutOthers({ phrase });
  await laptop.setName('Ada L.');
  await laptop.upload();
  await expect.poll(() => phone.status).toBe('signed-out');
  await phone.hide('trip');
  await phone.unlock({ phrase });
  const expected = ['Ada L.', expect.objectContaining({ title: 'Rome', hidden: true, exposed: false })];
  for (const device of [phone, laptop, await signIn()]) {
    await expect.poll(() => [device.name, device.stores.current[0]], { timeout: 10_000 }).toEqual(expected);
  }
}, 40_000);

it("secures the app's relay first, although false stores and relays never answer", async () => {
  const silent = createServer((socket) => onTestFinished(() => void socket.destroy())).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  onTestFinished(() => void silent.close());
  const address = `ws://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const { session, trip, phrase, signIn } = await steal();
  await session.call({ record: [session.entries[0]?.slot, [address], false] });
  for (let n = 0; n < 6; n += 1) await session.call({ add: [`false ${n}`, [address], undefined, undefined] });
  await session.store.synced();
  let hasEnded = false;
  const lockOut = (await signIn()).signOutOthers({ phrase }).finally(() => (hasEnded = true));
  await expect.poll(() => trip.status.access, { timeout: 7_000 }).toBe('signed-out');
  expect(hasEnded).toBe(false);
  const { failed, secured } = await lockOut;
  expect(failed.map(({ name }) => name)).toContain('trip');
  expect(secured).toEqual([{ id: trip.id, name: 'trip', relays: [relay.url] }]);
}, 90_000);

it('leaves a store exposed until a call reports it, also after a sign-in', async () => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { trip, phrase, signIn } = await steal([other.url]);
  await closing(await GossipStore.join(await trip.link(), other.device())).synced();
  await other.stop();
  expect((await (await signIn()).signOutOthers({ phrase })).failed).toMatchObject([{ name: 'trip' }]);
  await other.start();
  const next = await signIn();
  expect(next.stores.current[0]?.exposed).toBe(true);
  const { failed, shared } = await next.signOutOthers({ phrase, resume: true });
  expect({ failed, shared }).toEqual({ failed: [], shared: [{ id: trip.id, name: 'trip' }] });
}, 40_000);

it('warns at each sign-in and unlock until a lock-out is finished', async () => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { thief: laptop, phrase, signIn } = await steal([other.url]);
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const warnings = () => warn.mock.calls.filter(([text]) => text.includes('`resume: true`')).length;
  await other.stop();
  await (await signIn()).signOutOthers({ phrase });
  expect(warnings()).toBe(0);

  const next = await signIn();
  expect(warnings()).toBe(1);
  await expect.poll(() => laptop.status).toBe('signed-out');
  await laptop.unlock({ phrase });
  expect(warnings()).toBe(2);

  await other.start();
  await next.signOutOthers({ phrase, resume: true });
  await signIn();
  expect(warnings()).toBe(2);
});

it('names a shared store again after an abort', async () => {
  const { trip, phrase, signIn } = await steal();
  await closing(await GossipStore.join(await trip.link(), relay.device())).synced();
  const [ada, abort] = [await signIn(), new AbortController()];
  const onProgress = (done: number) => done > 0 && abort.abort();
  await expect(ada.signOutOthers({ phrase, onProgress, signal: abort.signal })).rejects.toThrow();
  expect((await ada.signOutOthers({ phrase, resume: true })).shared).toEqual([{ id: trip.id, name: 'trip' }]);
});

it('keeps a write that only a relay of others has', async () => {
  const [own, other] = [await new Relay().start(), await new Relay().start()];
  onTestFinished(async () => void (await Promise.all([own.destroy(), other.destroy()])));
  const { account, phrase } = await Account.create(own.device());
  const trip = await open({ account: closing(account), relays: [own.url, other.url] }, 'trip');
  await account.upload();
  await own.stop();
  await trip.set('day', 2);
  await trip.synced();
  await account.close();
  await own.start();
  const ada = closing(await Account.signIn({ ...own.device(), storage: 'memory', phrase }));
  expect((await ada.signOutOthers({ phrase })).failed).toEqual([]);
  const again = await GossipStore.open('trip', { account: ada });
  await again.synced();
  expect(await again.get('day')).toBe(2);
  await ada.upload();
}, 40_000);

it('ignores a false address of a real relay', async () => {
  const { session, trip, phrase, signIn } = await steal();
  const alias = `/dns4/127.0.0.1/tcp/${new URL(relay.url).port}/ws/p2p/12D3KooWCmnbHVosZQDmq7fjHfpGFWPjBrpDVKqvWdVc1QCCHE5m`;
  await session.call({ record: [session.entries[0]?.slot, [alias], false] });
  await session.store.synced();
  const { failed, secured } = await (await signIn()).signOutOthers({ phrase });
  expect({ failed, secured }).toEqual({ failed: [], secured: [{ id: trip.id, name: 'trip', relays: [relay.url] }] });
});

it('also asks the relays that only this device remembers', async () => {
  const other = await new Relay().start();
  onTestFinished(() => other.destroy());
  const { thief: laptop, session, trip, phrase } = await steal();
  await trip.close();
  const moved = await open({ account: laptop, relays: [other.url] }, 'trip');
  await moved.synced();
  await moved.close();
  await session.store.delete(`relays/${session.entries[0]?.slot}`);
  const { secured } = await laptop.signOutOthers({ phrase });
  expect([...(secured[0]?.relays ?? [])].sort()).toEqual([relay.url, other.url].sort());
}, 40_000);

it('refuses a new store when the list is full, and still locks out', async () => {
  const { thief, session, trip, phrase, signIn } = await steal();
  const add = (length: number) =>
    session.call({ add: [randomBytes(length).toString('hex'), [relay.url], undefined, undefined] });
  for (const length of [4_000, 100]) while (await add(length).catch(() => false));
  await failure('LimitReached', () => GossipStore.open('x'.repeat(200), { account: thief }));
  await session.store.synced();
  const { secured } = await (await signIn()).signOutOthers({ phrase });
  expect(secured.map(({ id }) => id)).toContain(trip.id);
}, 90_000);
