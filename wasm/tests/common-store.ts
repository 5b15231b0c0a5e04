/** Opens replicas of one store under any names. All are devices of its owner. */
import { GossipStore, type OpenOptions } from '@gossipstore/core';

const OPTIONS = { secret: new Uint8Array(32).fill(7), relays: [] };

let invitation: Promise<string> | undefined;

export async function openAsOwner<V>(name: string, options: OpenOptions): Promise<GossipStore<V>> {
  invitation ??= GossipStore.open('common', { ...OPTIONS, storage: 'memory' }).then((store) =>
    store.invite({ withoutRelays: true }).finally(() => store.close()),
  );
  return GossipStore.join<V>(await invitation, { ...OPTIONS, name, ...options });
}
