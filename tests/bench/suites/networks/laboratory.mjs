/** Runs a contender in a new laboratory of network namespaces. */

import { errors } from '@playwright/test';
import { Failure } from '../../../../scripts/console.mjs';
import { npmBin, PACKAGE_DIST } from '../../../../scripts/paths.mjs';
import { DOMAIN, INTERNET } from '../../../e2e/netlab/addresses.mjs';
import { hasNamespaces } from '../../../e2e/netlab/host.mjs';
import { Network } from '../../../e2e/netlab/network.mjs';
import { LINE, openPair } from '../../../e2e/netlab/people.mjs';
import { OURS } from '../../harness/rows.mjs';

/** The time for a browser's own work after its start. */
export const WARMUP_MS = 2_500;
export const TIMEOUT_MS = 40_000;

/** Returns the routers of two homes whose lines together lose so many packets. */
export const lossyLines = (lossPercent) => Array(2).fill({ line: { ...LINE, lossPercent: lossPercent / 2 } });

/** Throws unless this process can make a laboratory. */
export function requireNamespaces() {
  if (hasNamespaces()) return;
  throw new Failure('cannot make network namespaces', 'run `npm run setup` and this as root on Linux');
}

/** Ends TLS in front of the signalling server, as in a real deployment. */
const TLS_PROXY = `tls.createServer({ key: fs.readFileSync('privkey.pem'), cert: fs.readFileSync('fullchain.pem'), noDelay: true },
  (socket) => stream.pipeline(socket, net.connect({ port: 4444, noDelay: true }), socket, () => {})).listen(443, '${INTERNET}.1')`;

/** Each starts the servers of a contender. Returns its site and the options for its stores. */
const SERVERS = {
  [OURS]: async (harness, network) => ({ site: PACKAGE_DIST, relays: [await network.startRelay(harness.relayBinary)] }),
  async Yjs(harness, network) {
    network.createCertificate();
    network.server.start(npmBin('y-webrtc-signaling'));
    network.server.start(`node -e "${TLS_PROXY}"`);
    for (const port of [443, 4444]) await network.server.waitForPort(port);
    const site = await harness.bundle('networks/y-webrtc.mjs');
    return { site, relays: [`wss://${DOMAIN}`], ice: [(await network.startTurn()).stun] };
  },
};

/**
 * Calls `measure` with a function like `openPair`, the network and the options for a store. Returns
 * its result, or `undefined` if a tab has timed out.
 */
export async function inLaboratory(harness, contender, measure) {
  const network = new Network();
  try {
    const { site, ...options } = await SERVERS[contender](harness, network);
    const connect = async (scene = {}) => {
      const people = await openPair(network, { ...scene, site, options: { ...options, ...scene.options } });
      harness.versions.add(`Chromium ${people.ada.page.context().browser().version()}`);
      return people;
    };
    return await measure(connect, network, options);
  } catch (error) {
    if (!(error instanceof errors.TimeoutError)) throw error;
  } finally {
    await network.remove();
  }
}
