/** The relays of an invitation are found without the engine. */
import { GossipStore } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { peekInvitation } from '../ts/stores/membership/invitation-peek.js';

it.for([false, true])('agrees with the engine, and throws for no prefix (public: %s)', async (isPublic) => {
  const relays = ['ws://127.0.0.1:1', `ws://127.0.0.1:2/${'path'.repeat(40)}`];
  await using store = await GossipStore.open('Grüße', { storage: 'memory', relays });
  const text = (await store.link({ public: isPublic })).replace('#join=', '');
  expect(peekInvitation(text)).toEqual({ relays, isPublic });
  for (let length = 0; length < text.length; length += 1) peekInvitation(text.slice(0, length));
});
