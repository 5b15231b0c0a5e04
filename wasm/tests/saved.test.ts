/** "Saved" is said only when another device has stored the writes. */
import { GossipStore } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { ClassicLevel } from 'classic-level';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { failure, imported, meet, member, temporaryFolder } from './store.js';

async function connectedPair(): Promise<[ada: GossipStore, ben: GossipStore]> {
  const [ada, ben] = [await member(), await member()];
  await connect(ada, ben);
  await ada.synced();
  return [ada, ben];
}

describe('`synced` waits for', () => {
  it('a long batch', async () => {
    const [ada, ben] = await connectedPair();
    void ada.setMany(Array.from({ length: 30_000 }, (_, n) => [`many/${n}`, { n }]));
    await ada.synced();
    expect(await ben.has('many/29999')).toBe(true);
  });

  it('a transaction that reads', async () => {
    const [ada, ben] = await connectedPair();
    void ada.transaction(async (tx) => {
      for (let n = 0; n < 200; n += 1) await tx.get(`key ${n}`);
      tx.set('k', 1);
    });
    await ada.synced();
    expect(await ben.get('k')).toBe(1);
  });

  it("the other member's disk", async () => {
    const [ada, ben] = [await member(), await member({ storage: { directory: temporaryFolder() } })];
    await connect(ada, ben);
    await ada.synced();
    const full = vi.spyOn(ClassicLevel.prototype, 'batch').mockRejectedValue(new Error('No space left on device'));
    onTestFinished(() => full.mockRestore());
    await ada.set('k', 1);
    const synced = vi.fn();
    const waiting = ada.synced().then(synced);
    await expect.poll(() => ben.status.storage.problem).toContain('the storage is full');
    expect([synced.mock.calls, ada.status.pending]).toEqual([[], 1]);
    full.mockRestore();
    await waiting;
  });
});

it('`synced` resolves under fake timers', async () => {
  const [ada, ben] = await connectedPair();
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  for (let n = 0; n < 3; n += 1) {
    await ada.set('k', n);
    await ada.synced();
    expect(await ben.get('k')).toBe(n);
  }
});

describe('the status', () => {
  it('takes no long answer for a copy while the other disk is full', async () => {
    const [ada, ben] = [await member(), await member({ storage: { directory: temporaryFolder() } })];
    await meet(ada, ben);
    await Promise.all([ada.set('mine', 1), ben.set('large', 'x'.repeat(100_000))]);
    const full = vi.spyOn(ClassicLevel.prototype, 'batch').mockRejectedValue(new Error('No space left on device'));
    onTestFinished(() => full.mockRestore());
    await connect(ada, ben);
    await expect.poll(() => ada.has('large')).toBe(true);
    await failure('UnsavedWrites', () => ada.forget());
  });

  const indicator = ({ status }: GossipStore) => [status.sync, status.pending];

  it('counts a write from the moment of its call', async () => {
    const [ada] = await connectedPair();
    for (const write of [() => ada.set('k', 1), () => ada.update('k', () => 2), () => ada.increment('n')]) {
      expect(indicator(ada)).toEqual(['saved', 0]);
      void write();
      expect(indicator(ada)).toEqual(['saving', 1]);
      await ada.synced();
    }
  });

  it('counts unconfirmed writes also without a relay, and right after opening', async () => {
    const options = { storage: { directory: temporaryFolder() } };
    const ada = await member(options, 's');
    await ada.set('k', 1);
    expect(indicator(ada)).toEqual(['offline', 1]);
    await ada.close();
    const again = await member(options, 's');
    expect(again.status.pending).toBeGreaterThan(0);
    await meet(again, await member({ storage: { directory: temporaryFolder() } }));
    expect(indicator(again)).toEqual(['saved', 0]);
  });

  it('takes a member in memory for no copy of a store on a disk, and neither does `forget`', async () => {
    const ada = await member({ storage: { directory: temporaryFolder() } });
    const bot = await member();
    await ada.set('k', 1);
    await connect(ada, bot);
    await ada.synced();
    expect(await bot.get('k')).toBe(1);
    expect(indicator(ada)).toEqual(['offline', 1]);
    await failure('UnsavedWrites', () => ada.forget());
  });

  it('tells when it was last in sync with a writer', async () => {
    const [ada, ben] = [await member(), await member()];
    expect(ada.status.syncedAt).toBeUndefined();
    const before = Date.now();
    await meet(ada, ben);
    await expect.poll(() => ada.status.syncedAt).toBeGreaterThanOrEqual(before);
  });
});

describe('`forget`', () => {
  it('refuses while a write exists only here, also if the store is closed', async () => {
    const storage = { directory: temporaryFolder() };
    const ada = await member({ storage }, 's');
    void ada.set('k', 1);
    await failure('UnsavedWrites', () => ada.forget());
    expect(await ada.get('k')).toBe(1);
    await ada.close();
    await failure('UnsavedWrites', () => GossipStore.forget('s', { storage }));
    await GossipStore.forget('s', { storage, discard: true });
    expect((await member({ storage }, 's')).size).toBe(0);
  });

  it('refuses while imported data exists only here', async () => {
    const source = await member();
    await source.set('k', 1);
    await using store = await imported('imported', await source.export(), { storage: 'memory', relays: [] });
    await failure('UnsavedWrites', () => store.forget());
  });

  it('never deletes a write that it lets succeed', async () => {
    for (let turns = 0; turns < 40; turns += 1) {
      const store = await member();
      const forgotten = store.forget();
      for (let turn = 0; turn < turns; turn += 1) await undefined;
      const results = await Promise.allSettled([forgotten, store.set('k', 1)]);
      expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    }
  });

  it('waits for a write that is on its way', async () => {
    const [ada, ben] = await connectedPair();
    void ada.set('k', 1);
    await ada.forget();
    expect(await ben.get('k')).toBe(1);
  });

  it('keeps a store whose writes were confirmed by a member that is gone', async () => {
    const storage = { directory: temporaryFolder() };
    const ada = await member({ storage }, 's');
    await ada.set('k', 1);
    await meet(ada, await member({ storage: { directory: temporaryFolder() } }));
    await failure('UnsavedWrites', () => ada.forget());
    await ada.close();
    await failure('UnsavedWrites', () => GossipStore.forget('s', { storage }));
    expect((await member({ storage }, 's')).size).toBe(1);
  });
});
