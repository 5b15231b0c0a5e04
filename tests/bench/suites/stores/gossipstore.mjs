/** A tab with many stores. */

import './connections.mjs';
import { GossipStore } from '@gossipstore/core';
import { until } from './connections.mjs';

export { connections, directBytes } from './connections.mjs';

let stores;

export async function open(count, round, relay) {
  const openOne = async (_, n) => {
    const secret = Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + (at < 16 ? n : round));
    const store = await GossipStore.open(`${n}`, { relays: [relay], secret });
    await store.set(crypto.randomUUID(), 'value');
    return store;
  };
  stores = await Promise.all(Array.from({ length: count }, openOne));
}

export const linked = () =>
  until(() => stores.every(({ size, status }) => size === 2 && status.peers[0]?.path === 'direct'));

export async function openOffline(count) {
  stores = await Promise.all(Array.from({ length: count }, (_, n) => GossipStore.open(`${n}`, { relays: [] })));
}
