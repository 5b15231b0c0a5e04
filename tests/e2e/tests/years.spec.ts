// Members over the years: the package in Node and real relays, which lose data and are replaced.
// Nobody is online together.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join as path } from 'node:path';
import { GossipStore, type OpenOptions } from '@gossipstore/core';
import { freePort } from '../../../scripts/relay.mjs';
import { joinCrowd } from '../crowd.ts';
import { newSecret } from '../invitation.mjs';
import { test as base, expect, Relay } from '../world.ts';

type Visit = <T>(
  device: string,
  act: (store: GossipStore) => T | Promise<T>,
  options?: OpenOptions & { by?: string },
) => Promise<T>;

const realNow = Date.now;
const realFetch = fetch;

const test = base.extend<{ visit: Visit; other: Relay }>({
  /** Opens the store of a device, or joins it `by` an invitation. Syncs, acts, syncs and closes. */
  visit: async ({ relay }, use) => {
    await use(async (device, act, { by, ...given } = {}) => {
      const options = { storage: { directory: path(relay.folder, device) }, memberName: device, ...given };
      const store = await (by ? GossipStore.join(by, { ...options, name: 'list' }) : GossipStore.open('list', options));
      try {
        await settled(store);
        const result = await act(store);
        await settled(store);
        return result;
      } finally {
        await store.close();
      }
    });
    Date.now = realNow;
    globalThis.fetch = realFetch;
  },
  other: async ({ relay }, use) => {
    mkdirSync(path(relay.folder, 'other'));
    const other = new Relay(await freePort(), path(relay.folder, 'other', 'relay.key'), []);
    await other.start();
    await use(other);
    await other.stop();
  },
});

async function settled(store: GossipStore): Promise<void> {
  let isSynced = false;
  const end = () => (isSynced = true);
  store.synced().then(end, end);
  const isSettled = () => {
    const { mailboxes, pending } = store.status;
    // A member that the last writer did not know uploads its data, and reads after the next one.
    const isLocked = pending === 0 && mailboxes.some(({ error }) => error?.includes('its key was not given'));
    return isLocked || (isSynced && mailboxes.every(({ state }) => state === 'saved' || state === 'waiting'));
  };
  await expect.poll(isSettled, { intervals: [20], timeout: 60_000 }).toBe(true);
}

const urlOf = (relay: Relay) => `ws://127.0.0.1:${relay.port}`;
const mailboxesOf = (relay: Relay) => path(relay.folder, 'mailboxes');
const namesOf = ({ members }: GossipStore) => members.current.map(({ name, role }) => `${name} ${role}`);
const stateOf = (store: GossipStore) => [store.status.access, store.size];
const idOf = (store: GossipStore) => store.me;

/** Copies the mailboxes. Returns a function that restores them while the relay is stopped. */
function backUp(relay: Relay): () => void {
  const backup = path(relay.folder, 'backup');
  cpSync(mailboxesOf(relay), backup, { recursive: true });
  return () => {
    rmSync(mailboxesOf(relay), { recursive: true });
    cpSync(backup, mailboxesOf(relay), { recursive: true });
  };
}

/**
 * Starts a stopped relay with a deadline of 90 days, and with a clock that is so many days ahead,
 * like that of the devices.
 */
async function startLater(relay: Relay, days: number): Promise<void> {
  Date.now = () => realNow() + days * 86_400_000;
  const library = execFileSync('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' });
  const clock = { LD_PRELOAD: library.trim(), FAKETIME: `+${days}d`, FAKETIME_DONT_FAKE_MONOTONIC: '1' };
  await relay.start({ ...clock, GOSSIPSTORE_RELAY_MAILBOX_DAYS: '90' });
}

const filesOf = (relay: Relay) => readdirSync(mailboxesOf(relay), { recursive: true });

test('a start with a clock that is four months ahead deletes nothing', async ({ visit, relay }) => {
  const by = await visit('ada', (ada) => ada.set('key', 1).then(() => ada.link()), { relays: [urlOf(relay)] });
  await relay.stop();
  await startLater(relay, 120);
  // The sweep has measured the mailbox.
  const metrics = async () => (await fetch(`http://127.0.0.1:${relay.port}/metrics`)).text();
  await expect.poll(metrics).toContain('gossipstore_relay_mailboxes 1\n');
  await relay.stop();
  expect(relay.log).toContain('the clock is 2880 hours after');
  await startLater(relay, 0);
  expect(await visit('ben', (ben) => ben.get('key'), { by })).toBe(1);
});

for (const fault of ['a lost mailbox', 'a lost key of the relay', '91 days without a visit']) {
  for (const first of ['ada', 'ben']) {
    test(`after ${fault}, ${first} comes first, and all are still members`, async ({ visit, relay }) => {
      const by = await visit('ada', (ada) => ada.link(), { relays: [urlOf(relay)] });
      for (const name of ['ben', 'cat']) await visit(name, (store) => store.set(name, 1), { by });
      await relay.stop();
      if (fault.includes('lost')) rmSync(mailboxesOf(relay), { recursive: true });
      if (fault.includes('key')) rmSync(path(relay.folder, 'relay.key'));
      // The relay trusts a clock that has been steady for three days.
      for (const days of fault.includes('91') ? [91, 92, 93] : []) {
        await startLater(relay, days);
        await relay.stop();
      }
      await startLater(relay, fault.includes('91') ? 94 : 8);
      // The listing fails if the relay deletes a folder meanwhile.
      await expect(() => expect(filesOf(relay).join()).not.toMatch(/[\da-f]{16}/)).toPass({ timeout: 20_000 });

      expect(await visit(first, ({ status }) => status.mailboxes)).toMatchObject([{ state: 'saved' }]);
      for (const name of ['ben', 'ada', 'cat', 'ben', 'cat']) await visit(name, idOf);
      expect(await visit('ada', (ada) => [namesOf(ada), ada.size])).toEqual([
        ['ada admin', 'ben writer', 'cat writer'],
        2,
      ]);
    });
  }
}

test("a restored relay and the owner's new phone undo no removal, and expel nobody", async ({ visit, relay }) => {
  const owner = { secret: newSecret(), memberName: 'ada', relays: [urlOf(relay)] };
  const by = await visit('ada', (ada) => ada.link(), owner);
  const mallory = await visit('mallory', idOf, { by });
  const restore = backUp(relay);
  const bob = await visit('bob', idOf, { by });
  await visit('ada', ({ members }) => members.setRole(bob, 'admin'));
  const forCarol = await visit('bob', (bob) => bob.members.remove(mallory).then(() => bob.link()));
  await visit('carol', (carol) => carol.set('secret', 1), { by: forCarol });
  await relay.stop();
  restore();
  await startLater(relay, 8);

  await visit('phone', idOf, owner);
  await visit('carol', idOf);
  expect(await visit('phone', (ada) => [namesOf(ada), ada.size])).toEqual([
    ['ada admin', 'bob admin', 'carol writer'],
    1,
  ]);
  expect(await visit('mallory', stateOf)).toEqual(['removed', 0]);
});

test('the end of an admin needs all mailboxes, and a removal that it misses is reported', async ({
  visit,
  relay,
  other,
}) => {
  const by = await visit('ada', (ada) => ada.link(), { relays: [relay, other].map(urlOf) });
  const [bob, mallory] = [await visit('bob', idOf, { by }), await visit('mallory', idOf, { by })];
  await visit('ada', ({ members }) => members.setRole(bob, 'admin'));
  await visit('bob', ({ members }) => members.remove(mallory), { relays: [urlOf(other)] });
  await other.stop();
  await visit('ada', async ({ members }) => {
    await expect(members.remove(bob)).rejects.toMatchObject({ code: 'MailboxUnreachable' });
    await members.remove(bob, { force: true });
  });
  await other.start();
  await visit('ada', async (ada) => {
    expect(ada.members.returned.map(({ id }) => id)).toEqual([mallory]);
    await ada.members.remove([mallory]);
    expect([namesOf(ada), ada.members.returned]).toEqual([['ada admin'], []]);
  });
});

test('a write with a former key at a restored relay is reported, and can be accepted', async ({ visit, relay }) => {
  const owner = { secret: newSecret(), relays: [urlOf(relay)] };
  await visit('ada', (ada) => ada.set('first', 1), owner);
  const restore = backUp(relay);
  await visit('ada', ({ members }) => members.compact());
  await relay.stop();
  restore();
  await relay.start();
  await visit('phone', (phone) => phone.set('second', 1), owner);
  await visit('ada', (ada) => {
    expect(ada.status.mailboxes).toMatchObject([{ hasStrandedWrites: true }]);
    return ada.members.acceptStrandedWrites();
  });
  expect(await visit('ada', stateOf)).toEqual(['admin', 2]);
});

test('a newcomer waits with its writes, is accepted, becomes the owner, and the first one leaves', async ({
  visit,
  relay,
}) => {
  const by = await visit('ada', (ada) => ada.set('ada', 1).then(() => ada.link()), { relays: [urlOf(relay)] });
  await relay.stop();
  await startLater(relay, 8);
  expect(await visit('ben', (ben) => ben.set('ben', 1).then(() => stateOf(ben)), { by })).toEqual(['waiting', 1]);
  await visit('ada', async (ada) => {
    const ben = ada.members.waiting[0]?.id as string;
    await ada.members.setRole(ben, 'writer');
    await ada.members.compact();
    await ada.members.handOver(ben);
    await Promise.all([ada.set('last', 1), ada.members.leave()]);
  });
  await visit('ben', async (ben) => {
    expect([...stateOf(ben), namesOf(ben)]).toEqual(['admin', 3, ['ben admin']]);
    await ben.members.remove(ben.members.left.map(({ id }) => id));
  });
  expect(await visit('cat', stateOf, { by: await visit('ben', (ben) => ben.link()) })).toEqual(['writer', 3]);
});

test('a newcomer gets its role with the answer to its first request to the mailbox', async ({ visit, relay }) => {
  const by = await visit('ada', (ada) => ada.link(), { relays: [urlOf(relay)] });
  let requests = 0;
  // The request before it asks for the identity of the relay.
  globalThis.fetch = (...request) => (++requests > 2 ? Promise.reject(new Error('offline')) : realFetch(...request));
  const ben = await GossipStore.join(by, { name: 'ben' });
  await expect.poll(() => ben.status.access).toBe('writer');
  await ben.close();
});

test('a store in memory uploads writes that change no value', async ({ relay }) => {
  const store = await GossipStore.open('list', { relays: [urlOf(relay)] });
  for (const ttl of [undefined, undefined, undefined, 60_000, 120_000]) {
    await store.set('key', 'same', { ttl });
    await store.synced({ signal: AbortSignal.timeout(10_000) });
  }
  await store.close();
});

test('one call removes all who came by a link of 1,000 uses', async ({ visit, relay }) => {
  const by = await visit('ada', (ada) => ada.link({ uses: 1_000 }), { relays: [urlOf(relay)] });
  await visit('troll', (troll) => troll.set('kept', 1), { by });
  await joinCrowd(by, 1_063, relay.port);
  const next = await visit('ada', async (ada) => {
    expect([ada.members.current.length, ada.members.waiting.length]).toEqual([1_000, 64]);
    await ada.members.revoke(ada.members.current[1]?.invitation as string, { removeMembers: true });
    expect([namesOf(ada), ada.members.waiting]).toEqual([['ada admin'], []]);
    return ada.link();
  });
  expect([await visit('troll', stateOf), await visit('ben', stateOf, { by: next })]).toEqual([
    ['removed', 1],
    ['writer', 1],
  ]);
});

test('a store with 10,000 former members works', { tag: '@gate' }, async ({ visit, relay }) => {
  test.slow();
  await visit('ada', (ada) => ada.set('kept', 1), { relays: [urlOf(relay)] });
  for (let round = 0; round < 20; round += 1) {
    await joinCrowd(await visit('ada', (ada) => ada.link({ uses: 500 })), 500, relay.port);
    await visit('ada', async ({ members }) => {
      expect(members.current).toHaveLength(501);
      await members.remove(members.current.slice(1).map(({ id }) => id));
    });
  }
  const ben = await visit('ben', (ben) => ben.set('new', 1).then(() => ben.me), {
    by: await visit('ada', (ada) => ada.link()),
  });
  await visit('ada', ({ members }) => members.remove(ben));
  expect([await visit('ada', stateOf), await visit('ben', stateOf)]).toEqual([
    ['admin', 2],
    ['removed', 2],
  ]);
});
