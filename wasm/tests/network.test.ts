/** `createNetwork`: real replicas on a virtual clock. */
import { between, type GossipStore, increment } from '@gossipstore/core';
import { dots, type TracedMessage, trace, vector } from '@gossipstore/core/inspect';
import { createNetwork, type Network } from '@gossipstore/core/testing';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';

async function open(options: Parameters<typeof createNetwork>[0] = { seed: 1 }) {
  const network = createNetwork(options);
  onTestFinished(() => network.close());
  return { network, ada: await network.add('ada'), ben: await network.add('ben'), cy: await network.add('cy') };
}

afterEach(() => void vi.useRealTimers());

describe('a simulated network', () => {
  it('moves a message only when its delay has passed', async () => {
    const { network, ada, ben } = await open({ seed: 1, delay: 100 });
    await network.settle();
    await ada.set('lunch', 'soup');
    await network.advance(99);
    expect(await ben.get('lunch')).toBeUndefined();
    expect(network.messages.map(({ kind, to }) => `${kind} ${to.name}`)).toEqual(['TXN ben', 'TXN cy']);
    await network.advance(1);
    expect(await ben.get('lunch')).toBe('soup');
  });

  it('keeps both writes of a partition, and merges them when it heals', async () => {
    const { network, ada, ben, cy } = await open();
    network.partition([ada, ben]);
    await Promise.all([ada.set('lunch', 'pizza'), cy.set('lunch', 'ramen')]);
    await network.settle();
    expect([await ben.get('lunch'), await cy.get('lunch')]).toEqual(['pizza', 'ramen']);
    expect(ada.status.peers).toMatchObject([{ by: ben.me, inSync: true }]);
    network.heal();
    await network.settle();
    for (const store of [ada, ben, cy]) expect((await store.getSiblings('lunch')).values).toHaveLength(2);
  });

  it.each(['removed', 'left'])('settles beside a member whose access is %s', async (access) => {
    const { network, ada, ben, cy } = await open();
    await network.settle();
    await network.run<unknown>(access === 'left' ? ben.members.leave() : ada.members.remove(ben.me));
    await network.settle();
    await ada.set('lunch', 'soup');
    await network.settle();
    expect([ben.status.access, await ben.get('lunch'), await cy.get('lunch')]).toEqual([access, undefined, 'soup']);
  });

  it('repairs lost gossip by anti-entropy, along a chain', async () => {
    const { network, ada, cy } = await open({ seed: 1, loss: 1 });
    network.cut(ada, cy);
    await network.settle();
    await ada.set('lunch', 'soup');
    await network.advance(1_000);
    expect(await cy.get('lunch')).toBeUndefined();
    await network.settle();
    expect(await cy.get('lunch')).toBe('soup');
  });

  it('does not wait for ever beside a loop of sleeps', async () => {
    const { network } = await open();
    void (async () => {
      for (let beats = 0; beats < 1_000; beats += 1) await network.sleep(10_000);
    })();
    await expect(network.settle()).rejects.toThrow('a loop keeps calling `sleep`');
  });

  it('gives each member its own clock, which picks the winner and drops nothing', async () => {
    const { network, ada } = await open();
    const late = await network.add('late', { clockOffset: -86_400_000, links: [] });
    await ada.collection('cards').upsert('a', { title: 'first' });
    await network.advance(60_000);
    await late.collection('cards').upsert('a', { title: 'second' });
    network.link(ada, late);
    await network.settle();
    const row = await late.collection('cards').get('a');
    expect([row?.title, row?.conflicts.title?.map(({ at }) => at - Date.UTC(2030, 0))]).toEqual([
      'first',
      [0, -86_340_000],
    ]);
  });

  it('follows `disconnect` and `close`, and expires presences in virtual time', async () => {
    const { network, ada, ben, cy } = await open();
    for (const store of [ben, cy]) store.presence.set(store.name);
    await network.settle();
    expect(ada.presence.others.current).toHaveLength(2);
    await Promise.all([ben.disconnect(), cy.close(), ada.set('k', 1)]);
    await network.advance(31_000);
    expect([ada.presence.others.current, ada.status.peers, await ben.get('k')]).toEqual([[], [], undefined]);
    await ben.reconnect();
    await ben.synced();
    expect(await ben.get('k')).toBe(1);
  });

  it('carries large batches and values', async () => {
    const { network, ada, cy } = await open();
    await ada.collection('rows').insertMany(Array.from({ length: 5_000 }, (_, n) => ({ n })));
    await ada.set('large', new Uint8Array(900_000).fill(7));
    await network.settle();
    expect(await cy.collection('rows').count({ where: { n: { gte: 1_000 } }, orderBy: 'n' })).toBe(4_000);
    expect(await cy.get('large')).toHaveLength(900_000);
  });

  it('ends a wait that cannot succeed, and names the seed', async () => {
    const { network, ada } = await open({ seed: 'named' });
    network.cut(ada);
    await expect(ada.synced()).rejects.toThrow(/may be cut.*seed named/);
  });

  it('refuses wrong arguments', async () => {
    const [{ network, ada }, other] = [await open(), await open()];
    for (const call of [
      () => createNetwork({ los: 1 } as never),
      () => network.configure({ loss: 5 }),
      () => network.configure({ delay: [9, 1] }),
      () => network.link(ada, other.ben),
      () => network.link(ada, ada),
      () => network.sleep(-1),
    ]) {
      expect(call).toThrow(expect.objectContaining({ code: 'InvalidOptions' }));
    }
  });
});

/** Returns everything that can be observed of a run with random calls, faults and losses. */
async function record(seed: number): Promise<string> {
  const { network, ...named } = await open({ seed, delay: [1, 400], loss: 0.2 });
  const stores = Object.values(named);
  const log: unknown[] = [];
  const act = async (store: GossipStore) => {
    const cards = store.collection<{ order: string; likes?: number }>('cards');
    const view = cards.view({ orderBy: 'order', limit: 5 });
    view.subscribe((rows) => log.push([network.now, store.name, rows]));
    trace(store, (message) => log.push(message));
    store.addEventListener('status', ({ status }) => log.push(status));
    store.presence.others.subscribe(() => log.push(store.presence.others.current));
    for (let n = 0; n < 20; n += 1) {
      await network.sleep(network.random() * 500);
      const id = view.current[0]?.id ?? '';
      const calls = [
        () => cards.insert({ order: between() }),
        () => cards.update(id, { likes: increment(1), order: between() }).catch(() => {}),
        () => store.set('key', n),
        () => store.undo(),
        () => store.presence.set(n),
        () => network.cut(store),
        () => network.heal(),
      ];
      void calls[Math.floor(network.random() * calls.length)]?.();
    }
  };
  await network.run(Promise.all(stores.map(act)));
  network.heal();
  await network.settle();
  const vectors = await Promise.all(stores.map(vector));
  expect(vectors.slice(1)).toEqual([vectors[0], vectors[0]]);
  return JSON.stringify([log, vectors, network.now]);
}

describe('a seed', () => {
  it.each([1, 2, 3, 4, 5])('%i replays exactly, with or without fake timers', async (seed) => {
    const first = await record(seed);
    vi.useFakeTimers({
      toFake: ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask', 'Date', 'performance'],
    });
    expect((await record(seed)) === first).toBe(true);
    expect((await record(seed + 100)) === first).toBe(false);
  });

  /** A sample app: each member sells a ticket at some time of the day. Returns the count. */
  async function sell(network: Network, sellOne: (store: GossipStore) => Promise<void>): Promise<unknown> {
    const stores = [await network.add(), await network.add()];
    await network.run(
      Promise.all(stores.map((store) => network.sleep(network.random() * 1_000).then(() => sellOne(store)))),
    );
    await network.settle();
    return stores[0]?.get('sold').finally(() => network.close());
  }

  it('finds a read-then-write bug within 100 seeds, and replays it', async () => {
    const buggy = async (store: GossipStore) => store.set('sold', ((await store.get<number>('sold')) ?? 0) + 1);
    const correct = (store: GossipStore) => store.increment('sold');
    const failing: number[] = [];
    for (let seed = 0; seed < 100; seed += 1) {
      if ((await sell(createNetwork({ seed }), buggy)) !== 2) failing.push(seed);
      expect(await sell(createNetwork({ seed }), correct)).toBe(2);
    }
    // Rare enough for a test by example to miss it.
    expect(failing.length).toBeGreaterThan(0);
    expect(failing.length).toBeLessThan(20);
    for (const seed of failing) expect(await sell(createNetwork({ seed }), buggy)).toBe(1);
  });
});

describe('`/inspect`', () => {
  it('shows the vector, the dots of a key, and which dots each message brings', async () => {
    const { network, ada, ben, cy } = await open({ seed: 1, delay: 10 });
    network.partition([ada, cy]);
    await network.settle();
    const messages: TracedMessage[] = [];
    const stop = trace(ada, (message) => messages.push(message));
    await ada.set('lunch', 'pizza');
    await ben.set('lunch', 'ramen');
    await ben.set('room', '4B');
    await network.settle();
    network.link(ada, ben);
    await network.settle();
    const names = new Map([ada, ben, cy].map(({ me, name }) => [me, name]));
    const described = (dots: { by: string; n: number }[]) => dots.map(({ by, n }) => `${names.get(by)} ${n}`).sort();
    expect(described(await vector(cy))).toEqual(['ada 1', 'ben 2']);
    expect(described(await dots(cy, 'lunch'))).toEqual(['ada 1', 'ben 1']);
    const withDots = messages.flatMap(({ direction, kind, peer = '', dots }) =>
      dots.map(({ by, first, last }) => `${direction} ${kind} ${names.get(peer)}: ${names.get(by)} ${first}-${last}`),
    );
    expect(withDots.sort()).toEqual([
      'received END ben: ben 1-2',
      'sent END ben: ada 1-1',
      'sent END cy: ben 1-2',
      'sent TXN cy: ada 1-1',
    ]);
    stop();
    const count = messages.length;
    await ada.set('lunch', 'soup');
    await network.settle();
    // @ts-expect-error: only the inside shows that the engine has stopped recording.
    expect([messages.length, ada.internals.shared.local?.engine?.takeTrace()]).toEqual([count, []]);
  });
});

it('ends a member that is forgotten', async () => {
  const ada = await createNetwork().add('Ada');
  await ada.forget({ discard: true });
  await expect(ada.get('k')).rejects.toMatchObject({ code: 'Forgotten' });
});
