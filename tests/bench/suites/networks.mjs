import { setTimeout } from 'node:timers/promises';
import { higher, lower, OURS } from '../harness/rows.mjs';
import { inLaboratory, lossyLines, requireNamespaces, TIMEOUT_MS, WARMUP_MS } from './networks/laboratory.mjs';
import { countDocumentedPaths } from './networks/paths.mjs';

export const title = 'Real networks';
export const description = `Two browsers in two homes, in a laboratory of network namespaces (\`tests/e2e/netlab\`, which
needs root on Linux) with NAT, TLS and coturn. Lines carry 6 MB a second. The round trip is 50 ms to the relay and
100 ms between homes. *Timed out* means no result within 40 s. *Silence* lasts from the moment at which the network
works again until writes arrive in both directions. TCP uses BBR; senders with CUBIC are slower on lossy lines.`;
export const parts = ['package', 'relay'];

const SYMMETRIC = [{ kind: 'symmetric' }, { kind: 'symmetric' }];

const renumber = ({ router, computer }) => router.renumber(computer);
const restart = (seconds) => async (scene) => {
  scene.router.disconnect();
  await setTimeout(seconds * 1_000);
  scene.router.reconnect();
};

/** Each row: its title, the unit, the limit of its guard, and the scenario. */
const ROWS = [
  ['from `join` to the first data', 'ms', 900, (lab) => firstData(lab, true)],
  ['the same without the mailbox', 'ms', undefined, (lab) => firstData(lab, false)],
  ['from `join` to a direct connection', 'ms', undefined, directConnection],
  ['longest gap between writes every 20 ms, while the path becomes direct', 'ms', 100, upgrade],
  ['silence after a new address, direct', 's', 3, (lab) => recovery(lab, renumber)],
  ['silence after a new address, relayed', 's', 3, (lab) => recovery(lab, renumber, SYMMETRIC)],
  ['silence after a router was away for 5 s, direct', 's', 2, (lab) => recovery(lab, restart(5))],
  ['silence after a router was away for 20 s, relayed', 's', 2, (lab) => recovery(lab, restart(20), SYMMETRIC)],
  ['20 MB written while connected directly, at 1 % loss', 's', undefined, largeWrite],
  ['idle traffic of a member at the server, direct', 'KB/min', 10, (lab) => idleTraffic(lab)],
  ['idle traffic of a member at the server, relayed', 'KB/min', 10, (lab) => idleTraffic(lab, SYMMETRIC)],
];

export async function measure(harness) {
  requireNamespaces();
  const pause = (ms) => setTimeout(harness.scale(ms, ms / 50));
  // Each value has 10,000 bytes.
  const valueCount = harness.scale(2_000, 10);
  const rows = [];
  for (const [what, unit, limit, scenario] of ROWS) {
    // Idle traffic hardly varies, and a round takes minutes.
    const rounds = unit === 'KB/min' ? 1 : 3;
    // A rival that has timed out once is not waited for again. A quick run tries it in one row.
    let skipsRival = harness.scale(false, rows.length > 0);
    const { value } = await harness.rounds(what, rounds, [OURS, 'Yjs'], async (name) => {
      if (name !== OURS && skipsRival) return undefined;
      const result = await inLaboratory(harness, name, (connect) => scenario({ connect, pause, valueCount }));
      skipsRival ||= name !== OURS && result === undefined;
      return { value: result ?? Number.POSITIVE_INFINITY };
    });
    rows.push(lower(what, unit, value, limit && { limit }));
  }
  const paths = await countDocumentedPaths(harness);
  return [
    ...rows,
    higher('networks that give the [documented path](../networks.md#paths)', 'kinds', paths, { exact: true }),
  ];
}

/** Ben joins the store with the library in his browser's cache, while Ada is online. */
function join({ connect, pause }, mailbox) {
  const before = async (ada, ben) => {
    await ada.fill(1);
    await ben.warmUp();
    await pause(WARMUP_MS);
  };
  return connect({ options: { mailbox }, before });
}

async function firstData(lab, mailbox) {
  const { ben, openedAt } = await join(lab, mailbox);
  return (await ben.waitForEntries(1)) - openedAt;
}

async function directConnection(lab) {
  const { ben, openedAt } = await join(lab, true);
  await ben.waitForPaths();
  const direct = (await ben.statuses()).find(({ peers }) => peers[0]?.path === 'direct');
  return direct && direct.at - openedAt;
}

async function upgrade({ connect, pause }) {
  const { ben } = await connect({ before: (ada) => pause(WARMUP_MS).then(() => ada.keepWriting(20)) });
  await ben.waitForPaths();
  // Until the circuit is closed.
  await pause(4_000);
  return ben.longestSilence();
}

async function recovery({ connect, pause }, changeNetwork, routers) {
  const scene = await connect({ routers });
  const tabs = [scene.ada, scene.ben];
  for (const tab of tabs) await tab.keepWriting(100);
  await scene.ben.waitForArrival(0, TIMEOUT_MS);
  await pause(2 * WARMUP_MS);
  await changeNetwork(scene);
  const changedAt = Date.now();
  // Earlier arrivals were on their way before the change.
  const arrivals = await Promise.all(tabs.map((tab) => tab.waitForArrival(changedAt + 300, TIMEOUT_MS)));
  return (Math.max(...arrivals) - changedAt) / 1_000;
}

async function largeWrite({ connect, pause, valueCount }) {
  const { ada, ben } = await connect({ routers: lossyLines(1) });
  await ben.waitForPaths();
  await pause(2 * WARMUP_MS);
  await ada.fill(valueCount);
  const writtenAt = Date.now();
  return ((await ben.waitForEntries(valueCount, TIMEOUT_MS)) - writtenAt) / 1_000;
}

/** Counts all headers, and starts after the first attempts to connect directly. */
async function idleTraffic({ connect, pause }, routers) {
  const { ada, ben, router } = await connect({ routers, options: { mailbox: true } });
  await ada.fill(1);
  await ben.waitForEntries(1, TIMEOUT_MS);
  await pause(75_000);
  const before = router.serverBytes;
  await pause(120_000);
  if ((await ben.status()).peers.length === 0) return undefined;
  return (router.serverBytes - before) / 2_000;
}
