/**
 * The measurements. Each has the rows of the table that it fills, with their bars, and returns a
 * number for each row.
 */

import { setTimeout } from 'node:timers/promises';
import { LINE } from '../../e2e/netlab/people.mjs';

/** The time for a browser's own work after its start, in milliseconds. */
const CALM_MS = 2_500;
/** The time after which a contender has failed, in milliseconds. */
const GIVEN_UP_MS = 40_000;
/** Values of 10,000 bytes. */
const VALUES = 2_000;
const SYMMETRIC = [{ kind: 'symmetric' }, { kind: 'symmetric' }];

/** Ben joins the store with filled caches, while Ada is online. */
async function meeting(meet, mailbox) {
  const before = async (ada, ben) => {
    await ada.fill(1);
    await ben.warmUp();
    await setTimeout(CALM_MS);
  };
  const { ben, openedAt } = await meet({ options: { mailbox }, before });
  const firstAt = await ben.holding(1);
  await ben.settled();
  const direct = (await ben.statuses()).find(({ peers }) => peers[0]?.path === 'direct');
  return [firstAt - openedAt, direct && direct.at - openedAt];
}

async function upgrading(meet) {
  const { ben } = await meet({ before: (ada) => setTimeout(CALM_MS).then(() => ada.keepWriting(20)) });
  await ben.settled();
  // Until the circuit is closed.
  await setTimeout(4_000);
  return [await ben.longestSilence()];
}

/** Returns the seconds from the end of a change until the writes of both arrive again. */
async function recovery(meet, routers, change) {
  const scene = await meet({ routers });
  const tabs = [scene.ada, scene.ben];
  for (const tab of tabs) await tab.keepWriting(100);
  await scene.ben.arrivalAfter(0, GIVEN_UP_MS);
  await setTimeout(2 * CALM_MS);
  await change(scene);
  const changedAt = Date.now();
  // Earlier arrivals were on their way before the change.
  const arrivals = await Promise.all(tabs.map((tab) => tab.arrivalAfter(changedAt + 300, GIVEN_UP_MS)));
  return [(Math.max(...arrivals) - changedAt) / 1_000];
}

const renumber = ({ router, computer }) => router.renumber(computer);

const restart =
  (seconds) =>
  async ({ router }) => {
    router.disconnect();
    await setTimeout(seconds * 1_000);
    router.reconnect();
  };

const lines = (lossPercent) => Array(2).fill({ line: { ...LINE, lossPercent: lossPercent / 2 } });

/** Returns the seconds from the first peer until an empty tab has 20 MB. */
async function joining(meet, routers) {
  const { ben } = await meet({ routers, before: (ada) => ada.fill(VALUES).then(() => setTimeout(CALM_MS)) });
  const doneAt = await ben.holding(VALUES, GIVEN_UP_MS);
  return [(doneAt - (await ben.statuses()).find(({ peers }) => peers.length > 0).at) / 1_000];
}

async function writing(meet) {
  const { ada, ben } = await meet({ routers: lines(1) });
  await ben.settled();
  await setTimeout(2 * CALM_MS);
  await ada.fill(VALUES);
  const writtenAt = Date.now();
  return [((await ben.holding(VALUES, GIVEN_UP_MS)) - writtenAt) / 1_000];
}

/** Returns the kilobytes in a minute between the server and one home, after the first attempts. */
async function idling(meet, routers) {
  const { ada, ben, router } = await meet({ routers, options: { mailbox: true } });
  await ada.fill(1);
  await ben.holding(1, GIVEN_UP_MS);
  await setTimeout(75_000);
  const before = router.serverBytes;
  await setTimeout(120_000);
  if ((await ben.status()).peers.length === 0) return undefined;
  return [(router.serverBytes - before) / 2_000];
}

/** `isQuiet`: it mostly waits, so the contenders run at the same time. */
export const MEASUREMENTS = {
  meeting: [
    { rows: [['first data, ms', 900], ['direct connection, ms']], rounds: 5, run: (meet) => meeting(meet, true) },
    { rows: [['first data without the mailbox, ms']], run: (meet) => meeting(meet, false) },
    { rows: [['longest silence while the path becomes direct, a write every 20 ms, ms', 100]], run: upgrading },
  ],
  changes: [
    ['after a new address, direct, s', 3, undefined, renumber],
    ['after a new address, relayed, s', 3, SYMMETRIC, renumber],
    ['after a router was away for 5 s, direct, s', 2, undefined, restart(5)],
    ['after a router was away for 20 s, relayed, s', 2, SYMMETRIC, restart(20)],
  ].map(([when, bar, ...how]) => ({
    rows: [[`silence ${when}`, bar]],
    isQuiet: true,
    run: (meet) => recovery(meet, ...how),
  })),
  transfers: [
    { rows: [['20 MB to an empty tab, s', 5]], run: (meet) => joining(meet, lines(0)) },
    { rows: [['the same at 1 % loss, s', 20]], run: (meet) => joining(meet, lines(1)) },
    { rows: [['20 MB written while connected directly, 1 % loss, s']], run: writing },
  ],
  idling: [
    ['direct', undefined],
    ['relayed', SYMMETRIC],
  ].map(([path, routers]) => ({
    rows: [[`idle traffic of a member at the server, ${path}, KB a minute with all headers`, 10]],
    rounds: 1,
    isQuiet: true,
    run: (meet) => idling(meet, routers),
  })),
};
