import('@gossipstore/core').then(async ({ GossipStore }) => {
  const store = await GossipStore.open('cjs', { relays: [], storage: 'memory' });
  await store.set('k', 1);
  if ((await store.get('k')) !== 1) throw new Error('the value was lost');
  await store.close();
});
