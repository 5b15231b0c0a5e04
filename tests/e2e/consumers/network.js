// The scenario for each test runner: two members of a simulated network write apart, and meet.
import assert from 'node:assert/strict';
import { increment } from '@gossipstore/core';
import { createNetwork } from '@gossipstore/core/testing';

export async function meetOnNetwork() {
  const network = createNetwork({ seed: 1, loss: 0.5 });
  const stores = [await network.add(), await network.add()];
  const views = stores.map((store) => store.collection('cards').row('trip'));
  network.cut(stores[0]);
  for (const store of stores) await store.collection('cards').upsert('trip', { likes: increment(1) });
  network.heal();
  await network.settle();
  for (const view of views) assert.equal(view.current.likes, 2);
  await network.close();
}
