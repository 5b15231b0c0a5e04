/** The libraries that are compared, and how one of them is run in a new laboratory. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { errors } from '@playwright/test';
import { build } from 'esbuild';
import { DOMAIN, INTERNET } from '../../e2e/netlab/addresses.mjs';
import { Network } from '../../e2e/netlab/network.mjs';
import { couple } from '../../e2e/netlab/people.mjs';
import { Failure } from '../../scripts/console.mjs';
import { npmBin } from '../../scripts/paths.mjs';

/** A build of GossipStore: the folder of its package, and its relay. */
export function gossipStore(title, site, relay) {
  if (![site, relay].every(existsSync)) throw new Failure(`${site} or ${relay} is missing`, 'run `npm run build`');
  return { title, start: async (network) => ({ site, relays: [await network.startRelay(relay)] }) };
}

/** Ends TLS in front of the signalling server, as in a real deployment. */
const TLS_PROXY = `tls.createServer({ key: fs.readFileSync('privkey.pem'), cert: fs.readFileSync('fullchain.pem'), noDelay: true },
  (socket) => stream.pipeline(socket, net.connect({ port: 4444, noDelay: true }), socket, () => {})).listen(443, '${INTERNET}.1')`;

export const Y_WEBRTC = {
  title: 'y-webrtc',
  async start(network) {
    const site = join(network.folder, 'site');
    const entryPoints = [fileURLToPath(new URL('y-webrtc.mjs', import.meta.url))];
    await build({
      entryPoints,
      bundle: true,
      format: 'esm',
      define: { global: 'globalThis' },
      outfile: join(site, 'index.js'),
    });
    network.certify();
    network.server.start(npmBin('y-webrtc-signaling'));
    network.server.start(`node -e "${TLS_PROXY}"`);
    for (const port of [443, 4444]) await network.server.listening(port);
    return { site, relays: [`wss://${DOMAIN}`], ice: [(await network.startTurn()).stun] };
  },
};

/**
 * Calls `measure` with a function like `couple`, the laboratory and the options for a store.
 * Returns its result, or `undefined` if a tab has waited in vain.
 */
export async function inLaboratory(contender, measure) {
  const network = new Network();
  try {
    const { site, ...options } = await contender.start(network);
    const meet = (scene = {}) => couple(network, { ...scene, site, options: { ...options, ...scene.options } });
    return await measure(meet, network, options);
  } catch (error) {
    if (!(error instanceof errors.TimeoutError)) throw error;
  } finally {
    await network.remove();
  }
}
