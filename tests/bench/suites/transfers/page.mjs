import { GossipStore } from '@gossipstore/core';

const randomValue = (bytes) => crypto.getRandomValues(new Uint8Array(bytes));

/** Puts random values into a mailbox, and returns an invitation. */
export async function publish(count, valueBytes, relays) {
  const store = await GossipStore.open('bench', { relays });
  await store.setMany(Array.from({ length: count }, (_, n) => [`value/${n}`, randomValue(valueBytes)]));
  const invitation = await store.link({ uses: 100 });
  await store.synced();
  await store.close();
  return invitation;
}

/** Returns the seconds until a new member has all values. The engine has started before. */
export async function join(invitation, count, relays) {
  await GossipStore.open('earlier', { relays: [] });
  const startedAt = performance.now();
  const store = await GossipStore.join(invitation, { name: 'bench', relays });
  await new Promise((resolve) => {
    const check = () => store.size === count && !store.status.storage.missing && resolve();
    store.addEventListener('status', check);
    store.addEventListener('change', check);
    check();
  });
  return (performance.now() - startedAt) / 1_000;
}

/** Returns the seconds that a file takes. */
export async function download(url) {
  const startedAt = performance.now();
  await (await fetch(url)).arrayBuffer();
  return (performance.now() - startedAt) / 1_000;
}
