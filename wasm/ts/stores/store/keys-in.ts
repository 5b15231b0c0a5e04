import type { Range } from '../../keys/range.js';
import type { GossipStore } from './store.js';

/** Returns the keys of a range in order. */
export async function keysIn(store: GossipStore, range: Range): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of store.keys(range)) keys.push(key);
  return keys;
}
