import { setTimeout } from 'node:timers/promises';
import { openLine } from '../harness/line.mjs';
import { lower, OURS } from '../harness/rows.mjs';

export const title = 'Fifty stores';
export const description = `Two tabs in separate contexts open the same 50 stores in IndexedDB, with mailboxes, or 50 rooms
of y-webrtc in memory. Figures are for the second tab. Bytes are the payload of TCP and of data channels, in both directions.
The idle time is nine minutes, in which each store polls its mailbox and registers once.`;
export const parts = ['package', 'relay'];

const MODULES = { [OURS]: 'stores/gossipstore.mjs', Yjs: 'stores/yjs.mjs' };
const STORES = 50;

export async function measure(harness) {
  const origins = await harness.serveEach(MODULES);
  const ports = { [OURS]: (await harness.startMailboxRelay()).port, Yjs: await harness.startSignaling() };
  const contenders = Object.keys(MODULES);
  let round = 0;

  /** Links two new tabs. Returns the second one, with the processor time that this has taken. */
  const link = async (name) => {
    round += 1;
    const line = await openLine(harness, ports[name]);
    const first = await harness.openTab(origins[name]);
    const tab = await harness.openTab(origins[name]);
    const session = await tab.page.context().newCDPSession(tab.page);
    await session.send('Performance.enable');
    const processorMs = async () => {
      const { metrics } = await session.send('Performance.getMetrics');
      return metrics.find(({ name }) => name === 'ProcessTime').value * 1_000;
    };
    await first.call('open', STORES, round, `ws://127.0.0.1:${ports[name]}`);
    const before = await processorMs();
    await tab.call('open', STORES, round, `ws://127.0.0.1:${line.port}`);
    await tab.call('linked');
    const linking = (await processorMs()) - before;
    const bytes = async () => line.up + line.down + (await tab.call('directBytes'));
    return { tab, linking, processorMs, bytes, close: () => Promise.all([first.close(), tab.close()]) };
  };

  const linked = await harness.rounds('linking', 5, contenders, async (name) => {
    const { tab, linking, close } = await link(name);
    return { linking, ...(await tab.call('connections').finally(close)) };
  });
  const pairs = [];
  for (const name of contenders) pairs.push(await link(name));
  const seconds = harness.scale(540, 5);
  const idle = { bytes: {}, processor: {} };
  await setTimeout(harness.scale(60_000, 1_000));
  await Promise.all(
    pairs.map(async ({ bytes, processorMs }, i) => {
      const before = [await bytes(), await processorMs()];
      await setTimeout(seconds * 1_000);
      idle.processor[contenders[i]] = ((await processorMs()) - before[1]) / seconds / 10;
      idle.bytes[contenders[i]] = ((await bytes()) - before[0]) / seconds;
    }),
  );
  return [
    lower('WebSockets', 'sockets', linked.sockets, { exact: true }),
    lower('peer connections', 'connections', linked.peerConnections, { exact: true }),
    lower('until all are open and linked: processor time of the page', 'ms', linked.linking, { rival: 'Yjs' }),
    lower('idle: traffic', 'bytes/s', idle.bytes, { limit: harness.scale(300, 10_000) }),
    lower('idle: processor of the page', '% of a core', idle.processor),
  ];
}
