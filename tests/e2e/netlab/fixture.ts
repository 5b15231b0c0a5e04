// Gives each test a laboratory of its own.
import { test as base } from '@playwright/test';
import { hasNamespaces } from './host.mjs';
import { Network } from './network.mjs';

export const test = base.extend<{ network: Network }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
  network: async ({}, use, info) => {
    if (!hasNamespaces()) throw new Error('network namespaces need root on Linux: run `npm run gate -- deployment`');
    const network = new Network();
    await use(network);
    await network.remove();
    if (info.status !== info.expectedStatus) console.log(network.server.log.slice(-4_000));
  },
});
