import { GossipStore } from '@gossipstore/core';

const store = await GossipStore.open('notes', { relays: ['ws://127.0.0.1:1'] });
await store.get('key');

export const firstReadAt = performance.now();
