/** Objects of a store in Vue's reactive state. */
import { reactive, readonly } from '@vue/reactivity';
import { expect, it } from 'vitest';
import { conflict, open } from './store.js';

it.each([
  ['reactive', reactive],
  ['readonly', readonly],
])('works in %s state as outside it', async (_name, wrap) => {
  const store = await open();
  const changes = store.changes();
  const state = wrap({ store, changes, presence: store.presence });
  await state.store.increment('likes', 2);
  state.presence.set({ name: 'Ada' });
  expect(state.presence.value).toEqual({ name: 'Ada' });
  expect(state.presence.others.current).toEqual([]);
  expect(await state.store.get('likes')).toBe(2);
  expect((await state.changes.next()).value).toMatchObject({ key: 'likes', value: 2 });
  await state.store.transaction(async (tx) => {
    const inside = wrap({ tx });
    inside.tx.set('doubled', Number(await inside.tx.get('likes')) * 2);
  });
  expect(await store.get('doubled')).toBe(4);
});

it('accepts siblings and a context that were kept in reactive state', async () => {
  const store = await open();
  await conflict(store, 'k', { a: 1 }, { a: 2 });
  const state = reactive({ siblings: await store.getSiblings('k') });
  await store.set('k', state.siblings.values[0]?.value, { context: state.siblings.context });
  expect((await store.getSiblings('k')).values).toHaveLength(1);
});
