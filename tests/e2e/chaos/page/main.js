// The page of `tabs.spec.ts`. The test provides `log`.
import { GossipStore } from '@gossipstore/core';
import { schema, Workload } from '../workload.mjs';

window.openStore = (options) =>
  GossipStore.open('chaos', { schema, secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + 7), ...options });

window.startWorkload = async (options, settings) => {
  window.workload = await Workload.start(await window.openStore(options), settings, window.log, options);
  window.workload.run();
};
