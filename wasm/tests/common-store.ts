/** Opens replicas of one store under any names. All are devices of its owner. */
import { GossipStore, type OpenOptions, type Schema } from '@gossipstore/core';

const OPTIONS = { secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + 7), relays: [] };

let invitation: Promise<string> | undefined;

export async function openAsOwner<S extends Schema>(name: string, options: OpenOptions<S>): Promise<GossipStore<S>> {
  invitation ??= GossipStore.open('common', { ...OPTIONS, storage: 'memory' }).then((store) =>
    store.link({ withoutRelays: true }).finally(() => store.close()),
  );
  return GossipStore.join<S>(await invitation, { ...OPTIONS, name, ...options });
}
