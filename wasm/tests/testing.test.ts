/** `connect` links two stores of one process. */
import type { GossipStore } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { expect, it } from 'vitest';
import { member, open, temporaryFolder } from './store.js';

it('lets two people work together, apart and together again', async () => {
  const ada = await member({}, 'ada');
  const ben = await member({}, 'ben');
  await ada.set('before', 'ada');
  ada.presence.set('Ada');
  const disconnect = await connect(ada, ben);
  await Promise.all([ada.synced(), ben.synced()]);
  expect(await ben.get('before')).toBe('ada');
  expect(ben.status.network).toBe('direct');
  expect(ada.status.peers).toMatchObject([{ by: ben.me, path: 'direct', inSync: true }]);
  const changes = ben.changes();
  await ada.set('live', '1');
  expect((await changes.next()).value).toMatchObject({ key: 'live', value: '1', by: ada.me });
  expect([...ben.presence.others.current].map(({ value }) => value)).toEqual(['Ada']);

  disconnect();
  disconnect();
  await Promise.all([ada.set('apart', 'ada'), ben.set('apart', 'ben')]);
  expect(await ada.get('apart')).toBe('ada');
  await connect(ben, ada);
  await ada.synced();
  const { values } = await ada.getSiblings('apart');
  expect(values.map(({ value }) => value).sort()).toEqual(['ada', 'ben']);
  await ben.set('last', 'one');
  await ben.set('last', 'two');
  await ben.close();
  await expect.poll(() => ada.status.peers).toEqual([]);
  expect(await ada.get('last')).toBe('two');
});

it('says what is wrong with the stores', async () => {
  const ada = await member({}, 'ada');
  const other = await open({ storage: 'memory', relays: [] });
  await expect(connect(ada, other)).rejects.toThrow('use `addMember`');
  await expect(connect(ada, ada)).rejects.toThrow('under another name');
  const ben = await member({}, 'ben');
  await ben.close();
  await expect(connect(ada, ben)).rejects.toThrow('`ben` is closed');
});

it.each(['chain', 'ring'])('forwards writes and presences along a %s', async (shape) => {
  const stores = [
    await member(),
    await member({ storage: { directory: temporaryFolder() } }),
    await member(),
    await member(),
    await member(),
  ];
  const links = stores.flatMap((store, i) =>
    shape === 'chain' && i === 0 ? [] : connect(store, stores.at(i - 1) as typeof store),
  );
  await Promise.all(links);
  const [first, last] = [stores[0], stores[3]] as [GossipStore, GossipStore];
  await Promise.all(stores.map((store) => store.synced()));
  const changes = last.changes();
  const present = new Promise<void>((resolve) =>
    last.presence.others.subscribe(
      () => last.presence.others.current.some(({ value }) => value === 'Ada') && resolve(),
    ),
  );
  first.presence.set('Ada');
  await first.set('k', 1);
  expect((await changes.next()).value).toMatchObject({ key: 'k', by: first.me });
  await present;
});

it('is offline as soon as `disconnect` resolves', async () => {
  const [ada, ben] = [await member(), await member()];
  await connect(ada, ben);
  await ada.synced();
  await ada.disconnect();
  expect(ada.status.network).toBe('offline');
});

it('exchanges nothing between `disconnect` and `reconnect`', async () => {
  const [ada, ben] = [await member(), await member()];
  await connect(ada, ben);
  await ada.synced();
  await Promise.all([ben.disconnect(), ben.set('k', 'Ben'), ada.disconnect(), ada.set('k', 'Ada')]);
  await ada.reconnect();
  expect([ada.status.disconnected, ben.status.disconnected]).toEqual([undefined, true]);
  await expect.poll(() => [ada.status.peers, ben.status.sync]).toEqual([[], 'offline']);
  expect([await ada.get('k'), await ben.get('k')]).toEqual(['Ada', 'Ben']);
  await ben.reconnect();
  await ada.synced();
  expect((await ada.getSiblings('k')).values).toHaveLength(2);
});
