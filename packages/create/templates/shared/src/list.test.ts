import { createNetwork } from '@gossipstore/core/testing';
import { expect, test } from 'vitest';
import { listOf, schema } from './list';

test('two members edit an item while they are apart, and lose nothing', async () => {
  const network = createNetwork({ seed: 1 });
  const stores = [await network.add('ada', { schema }), await network.add('ben', { schema })];
  const [ada, ben] = stores.map(listOf);
  const { id } = await ada.add('milk');
  await network.settle();

  network.cut(stores[0]);
  await Promise.all([ada.like(id), ben.like(id), ben.setDone(id, true)]);
  network.heal();
  await network.settle();

  for (const { view } of [ada, ben]) expect(view.current).toMatchObject([{ text: 'milk', done: true, likes: 2 }]);
  await network.close();
});
