import { higher, lower, OURS, processorLimit } from '../harness/rows.mjs';
import { percentile } from '../harness/statistics.mjs';

export const title = 'Members on one machine';
export const description = `Tabs in separate contexts of one browser, with a relay on the same machine. The latency
is half the round trip of a small write that the other tab answers with a write. A longest task of 0 means none over
50 ms.`;
export const parts = ['package', 'relay'];

const MODULES = { [OURS]: 'direct/gossipstore.mjs', Yjs: 'direct/yjs.mjs', RTCDataChannel: 'direct/channel.mjs' };

export async function measure(harness) {
  const origins = await harness.serveEach(MODULES);
  const relay = await harness.startRelay();
  const signaling = `ws://127.0.0.1:${await harness.startSignaling()}`;

  /** Opens a tab with a new store. Its `join()` opens a tab of another member. */
  const newStore = async (storage = '') => {
    const url = `${origins[OURS]}?${new URLSearchParams({ relay, storage })}`;
    const tab = await harness.openTab(url);
    const invitation = await tab.call('invite');
    return { ...tab, join: () => harness.openTab(invitation) };
  };
  /** Connects two tabs of a contender directly, and calls `work` with them. */
  const withPair = async (name, work, storage = 'memory') => {
    const url = `${origins[name]}?${new URLSearchParams({ signaling, room: crypto.randomUUID() })}`;
    const a = await (name === OURS ? newStore(storage) : harness.openTab(url));
    const b = await (name === OURS ? a.join() : harness.openTab(url));
    if (name === 'RTCDataChannel') await a.call('negotiate', await b.call('negotiate', await a.call('negotiate')));
    for (const tab of [a, b]) await tab.call('connected');
    return work(a, b).finally(() => closeAll([a, b]));
  };

  const rows = [];
  for (const scenario of [latency, transfer, opening, upgrade, newMember, group]) {
    rows.push(...(await scenario(harness, { newStore, withPair })));
  }
  return rows;
}

async function latency(harness, { withPair }) {
  const ping = async (a, b) => {
    await b.call('echo');
    return a.call('ping', harness.scale(500, 5));
  };
  const inMemory = await harness.rounds('latency', 5, Object.keys(MODULES), (name) => withPair(name, ping));
  const durable = await harness.rounds('latency with storage', 5, [OURS], () => withPair(OURS, ping, ''));
  return [
    lower('latency in memory', 'ms', inMemory.p50, { rival: 'Yjs' }),
    lower('latency in memory, 99th percentile', 'ms', inMemory.p99),
    lower('latency with storage on the disk', 'ms', durable.p50),
    lower('latency with storage on the disk, 99th percentile', 'ms', durable.p99),
  ];
}

async function transfer(harness, { newStore, withPair }) {
  const bytes = harness.scale(50_000_000, 500_000);
  const sendMessages = async (a, b) => {
    await b.call('expectBytes', bytes);
    return { rate: bytes / 1_000 / (await a.call('sendBytes', bytes)) };
  };
  const { rate, longestTask } = await harness.rounds('transfer', 3, [OURS, 'RTCDataChannel'], async (name) => {
    if (name !== OURS) return withPair(name, sendMessages);
    const sender = await newStore();
    const count = await sender.call('fill', bytes);
    const receiver = await sender.join();
    await receiver.call('connected');
    const { direct, complete } = await receiver.call('complete', count);
    const tasks = [await sender.call('longestTask'), await receiver.call('longestTask')];
    await closeAll([sender, receiver]);
    return { rate: bytes / 1_000 / (complete - direct), longestTask: Math.max(...tasks) };
  });
  return [
    higher('50 MB to an empty tab, from the direct connection on', 'MB/s', rate, { rival: 'RTCDataChannel' }),
    lower('longest task of either tab meanwhile', 'ms', longestTask, processorLimit(50)),
  ];
}

async function opening(harness, { newStore }) {
  const first = await newStore();
  const { open, relay, peer, direct } = await harness.rounds('opening', 50, [OURS], async () => {
    const tab = await first.join();
    const milestones = await tab.call('connected');
    await tab.call('leave');
    await tab.close();
    await first.call('connected', 0, 0);
    return milestones;
  });
  await first.close();
  return [
    lower('from navigation until the store is open', 'ms', open),
    lower('… until other members can find the tab', 'ms', relay),
    lower('… until data is exchanged through the relay', 'ms', peer),
    lower('… until the connection is direct', 'ms', direct, processorLimit(1_000)),
    lower('… the same, 95th percentile', 'ms', percentile(direct[OURS], 95), processorLimit(1_500)),
  ];
}

async function upgrade(harness, { newStore }) {
  const { delay } = await harness.rounds('upgrades', 10, [OURS], async () => {
    const reader = await newStore();
    const writer = await reader.join();
    const delay = await reader.call('longestDelay', await writer.call('writeDuringUpgrade'));
    await closeAll([reader, writer]);
    return { delay };
  });
  return [lower('slowest write while the path becomes direct', 'ms', Math.max(...delay[OURS]), processorLimit(1_000))];
}

async function newMember(harness, { newStore }) {
  const first = await newStore();
  const count = await first.call('fillByAuthors', harness.scale(20, 2), harness.scale(5_000, 100));
  const { time } = await harness.rounds('new members', 30, [OURS], async () => {
    const tab = await first.join();
    const { peer, complete } = await tab.call('complete', count);
    await tab.close();
    return { time: complete - peer };
  });
  await first.close();
  return [
    lower('a new member receives 100,000 entries by 20 authors', 'ms', time),
    lower('… the same, slowest of 30', 'ms', Math.max(...time[OURS]), processorLimit(2_000)),
  ];
}

async function group(harness, { newStore }) {
  const tabs = [await newStore()];
  while (tabs.length < harness.scale(12, 3)) tabs.push(await tabs[0].join());
  for (const tab of tabs) await tab.call('connected', harness.scale(6, 2));
  const delays = [];
  for (const writer of tabs) {
    const key = await writer.call('writeTimestamp');
    delays.push(...(await Promise.all(tabs.map((tab) => tab.call('longestDelay', [key])))));
  }
  const links = await Promise.all(tabs.map((tab) => tab.call('peerCount')));
  return [
    lower('slowest write to all of 12 tabs', 'ms', Math.max(...delays), processorLimit(1_000)),
    lower('most links of one of these tabs', 'links', Math.max(...links), { limit: 12 }),
  ];
}

const closeAll = (tabs) => Promise.all(tabs.map((tab) => tab.close()));
