/** Checks the table of `docs/networks.md` that gives the path for each kind of router. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../../../scripts/paths.mjs';
import { LINE } from '../../../e2e/netlab/people.mjs';
import { Tab } from '../../../e2e/netlab/tab.mjs';
import { OURS } from '../../harness/rows.mjs';
import { inLaboratory } from './laboratory.mjs';

const SYMMETRIC = { kind: 'symmetric' };
const OFFICE = { kind: 'office' };

/** Each returns a scene, given the ICE servers of coturn and the laboratory. */
const SCENES = {
  'one home': () => ({ routers: [{}] }),
  'two homes, Firefox and Chromium': () => ({ browser: 'firefox' }),
  'five people in five homes': () => ({ others: 3 }),
  'two homes, `ice: []`': () => ({ options: { ice: [] } }),
  "one home behind a carrier's NAT": (_, network) => ({ routers: [{}, { behind: network.router() }] }),
  "both behind one carrier's NAT without hairpinning": (_, network) => ({
    routers: Array(2).fill({ behind: network.router() }),
  }),
  'home and symmetric router': () => ({ routers: [{}, SYMMETRIC] }),
  'symmetric routers with IPv6, STUN on both families': ({ stun }) => ({
    routers: Array(2).fill({ ...SYMMETRIC, ipv6: true }),
    options: { ice: [stun] },
  }),
  'symmetric routers, TURN': ({ udp }) => ({ routers: [SYMMETRIC, SYMMETRIC], options: { ice: [udp] } }),
  'the same with a wrong password': ({ udp }) => ({
    routers: [SYMMETRIC, SYMMETRIC],
    options: { ice: [{ ...udp, credential: 'wrong' }] },
  }),
  'home and office (only TCP 80 and 443)': () => ({ routers: [{}, OFFICE] }),
  'the same with TURN on TCP 443': ({ tcp }) => ({ routers: [{}, OFFICE], options: { ice: [tcp] } }),
};

/** Returns the number of scenes in which data arrives, and all statuses match the table. */
export async function countDocumentedPaths(harness) {
  const documented = readFileSync(join(ROOT, 'docs', 'networks.md'), 'utf8').split('\n');
  let count = 0;
  for (const [who, sceneOf] of Object.entries(SCENES).slice(0, harness.scale(undefined, 1))) {
    const peers = await inLaboratory(harness, OURS, async (connect, network, options) => {
      const { others = 0, ...scene } = sceneOf(await network.startTurn(), network);
      const { ada, ben } = await connect(scene);
      const readers = [ben];
      while (readers.length <= others) {
        readers.push(await Tab.launch(network, network.router({ line: LINE }).computer()));
        await readers.at(-1).open(options);
      }
      const settled = await Promise.all([ada, ...readers].map((tab) => tab.waitForPaths(readers.length)));
      await ada.fill(1);
      for (const tab of readers) await tab.waitForEntries(1);
      return settled.flat();
    });
    const cell = (field) => (peers ? [...new Set(peers.map((peer) => peer[field]))].join(' / ') : 'no data');
    const line = `| ${who} | ${cell('path')} | ${cell('relayedBecause')} |`;
    if (documented.includes(line)) count += 1;
    else console.error(`not in docs/networks.md: ${line}`);
  }
  return count;
}
