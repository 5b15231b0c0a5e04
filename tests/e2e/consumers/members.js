// The scenario for each server runtime: two members meet at a real relay, one of them in a folder.
import assert from 'node:assert/strict';
import process from 'node:process';
import { GossipStore } from '@gossipstore/core';

const storage = { directory: 'data' };
const ada = await GossipStore.open('ada', { relays: [process.env.RELAY], storage });
await ada.collection('cards').upsert('trip', { title: 'Lisbon', at: new Date(0) });
await ada.synced();
const ben = await GossipStore.join(await ada.link(), { name: 'ben', storage: 'memory' });
await ben.synced({ peers: 1 });
await ben.collection('cards').update('trip', { likes: 1 });
await ben.synced({ peers: 1 });
await Promise.all([ada.close(), ben.close()]);

const reopened = await GossipStore.open('ada', { relays: [], storage });
const { title, at, likes } = await reopened.collection('cards').get('trip');
assert.deepEqual([title, at, likes], ['Lisbon', new Date(0), 1]);
await reopened.close();
