import type { GossipStore } from '@gossipstore/core';

// biome-ignore lint/suspicious/noExplicitAny: the types of the application's own data do not matter.
export type Store = GossipStore<any>;
