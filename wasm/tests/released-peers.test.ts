/** Devices that still run a released package, beside this build's devices and relay. */
import { globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore, increment, type OpenOptions } from '@gossipstore/core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Relay } from './accounts.js';
import { buildReleasedPackage } from './previous-build.js';

// The first run compiles an engine.
const SLOW = { timeout: 3_600_000 };

async function setUp(release: '9de12669' | 'ddb4f455', mailbox: boolean) {
  const released: typeof GossipStore = (await import(join(await buildReleasedPackage(release), 'index.js')))
    .GossipStore;
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const options: OpenOptions = { relays: [relay.url], storage: 'memory', connection: 'own', mailbox };
  const closing = (store: GossipStore) => {
    onTestFinished(() => store.close());
    return store;
  };
  return {
    released,
    open: async (Store: typeof GossipStore) => closing(await Store.open(crypto.randomUUID(), options)),
    enter: async (Store: typeof GossipStore, link: string) =>
      closing(await Store.join(link, { ...options, name: crypto.randomUUID() })),
  };
}

const likes = async (store: GossipStore) => (await store.collection('notes').get('trip'))?.likes;

describe.each([true, false])('with `mailbox: %s`', (mailbox) => {
  it.each(['owner', 'newcomer'])('exchanges rows with ddb4f455 as the %s @soak', SLOW, async (role) => {
    const { released, open, enter } = await setUp('ddb4f455', mailbox);
    const owner = await open(role === 'owner' ? released : GossipStore);
    await owner.collection('notes').insert({ id: 'trip', likes: 1 });
    const newcomer = await enter(role === 'owner' ? GossipStore : released, await owner.link());
    await expect.poll(() => likes(newcomer)).toBe(1);
    await newcomer.collection('notes').update('trip', { likes: increment(2) });
    await expect.poll(() => likes(owner)).toBe(3);
    for (const store of [owner, newcomer])
      await expect.poll(() => store.status.peers.map(({ inSync }) => inSync)).toEqual([true]);
  });

  it('prunes what ddb4f455 has replaced, which is outdated from then on @soak', SLOW, async () => {
    const { released, open, enter } = await setUp('ddb4f455', mailbox);
    const owner = await open(GossipStore);
    const member = await enter(released, await owner.link());
    await member.collection('notes').insert({ id: 'trip', likes: 1, note: 'door code' });
    await member.collection('notes').update('trip', { likes: 2, note: undefined });
    await expect.poll(() => likes(owner)).toBe(2);
    expect(await (await owner.export()).text()).not.toContain('door code');
    await expect.poll(() => member.status.outdated).toBe(true);
    expect(await likes(member)).toBe(2);
  });

  it.each([false, true])('lets a member of ddb4f455 leave; after an outage: %s @soak', SLOW, async (wasOffline) => {
    const { released, open, enter } = await setUp('ddb4f455', mailbox);
    const owner = await open(GossipStore);
    const member = await enter(released, await owner.link());
    await expect.poll(() => member.status.peers).toHaveLength(1);
    if (wasOffline) await owner.disconnect();
    const left = member.members.leave().then(() => member.synced());
    if (wasOffline) await owner.reconnect();
    await left;
    await expect.poll(() => owner.members.current).toHaveLength(1);
  });

  it.each(['owner', 'newcomer'])('exchanges no data with 9de12669 as the %s @soak', SLOW, async (role) => {
    const { released, open, enter } = await setUp('9de12669', mailbox);
    const [OfOwner, OfNewcomer] = role === 'owner' ? [released, GossipStore] : [GossipStore, released];
    const owner = await open(OfOwner);
    await owner.set('first', 1);
    const link = await owner.link();
    const other = await enter(OfNewcomer, link);
    await other.set('other', 2);
    // The control begins later than the other device, and makes all round trips of a link.
    const control = await enter(OfOwner, link);
    await control.set('control', 3);
    await expect.poll(() => owner.status.peers.map(({ inSync }) => inSync)).toEqual([true]);
    await expect.poll(() => owner.get('control')).toBe(3);
    expect([await owner.get('other'), await other.get('first')]).toEqual([undefined, undefined]);
    expect(other.status.peers).toEqual([]);
  });
});

describe('a relay that lacks objects', () => {
  const text = Buffer.from(crypto.getRandomValues(new Uint8Array(60_000))).toString('hex');

  /** Ada, of ddb4f455, has saved a long value that Ben lacks. The relay has lost all objects. */
  async function loseObjects(beforeLoss?: (link: string, relay: Relay) => Promise<void>) {
    const Released: typeof GossipStore = (await import(join(await buildReleasedPackage('ddb4f455'), 'index.js')))
      .GossipStore;
    const relay = await new Relay().start();
    onTestFinished(() => relay.destroy());
    const [ada, ben] = [relay.device(), relay.device()];
    const visit = async (device: OpenOptions, use: (store: GossipStore) => Promise<unknown>) => {
      const store = await Released.open('notes', device);
      await use(store).finally(() => store.close());
    };
    let link = '';
    await visit(ada, async (store) => {
      await store.set('first', 1);
      link = await store.link();
      await store.synced();
    });
    const joined = await Released.join(link, { ...ben, name: 'notes' });
    await joined.synced().finally(() => joined.close());
    await visit(ada, (store) => store.set('long', text).then(() => store.synced()));
    await beforeLoss?.(link, relay);
    await relay.stop();
    const paths = globSync(join(relay.folder, 'data/mailboxes/*/*/*')).filter((path) => !path.endsWith('index'));
    const backup = paths.map((path) => ({ path, bytes: readFileSync(path) }));
    for (const path of paths) rmSync(path);
    await relay.start();
    const read = async (last = 'long') => {
      const store = await GossipStore.join(link, relay.device());
      onTestFinished(() => store.close());
      await store.synced();
      return [await store.get('first'), await store.get(last)];
    };
    return { ada, ben, visit, backup, read };
  }

  it('loses nothing by a member of ddb4f455 that is behind @soak', SLOW, async () => {
    const { ben, visit, backup, read } = await loseObjects();
    await visit(ben, (store) => store.set('ben', 2).then(() => store.synced()));
    for (const { path, bytes } of backup) writeFileSync(path, bytes);
    expect(await read()).toEqual([1, text]);
  });

  it(
    'keeps an intact pack that a member of ddb4f455 has replaced, for a writer that can read it @soak',
    SLOW,
    async () => {
      let dan!: OpenOptions;
      const { ben, visit, read } = await loseObjects(async (link, relay) => {
        dan = relay.device();
        // Dan has the long value, and only the mailbox has Cy's write.
        for (const device of [dan, relay.device()]) {
          await using store = await GossipStore.join(link, { ...device, name: 'notes' });
          await store.synced();
          if (device !== dan) await store.set('cy', 3).then(() => store.synced());
        }
      });
      await visit(ben, (store) => store.set('ben', 2).then(() => store.synced()));
      {
        await using store = await GossipStore.open('notes', dan);
        await store.synced();
      }
      expect(await read('cy')).toEqual([1, 3]);
    },
  );

  it('is repaired by a writer of ddb4f455 @soak', SLOW, async () => {
    const { ada, visit, read } = await loseObjects();
    await visit(ada, (store) => store.synced());
    expect(await read()).toEqual([1, text]);
  });
});
