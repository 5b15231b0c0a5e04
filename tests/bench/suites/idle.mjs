import { setTimeout } from 'node:timers/promises';
import { lower, OURS } from '../harness/rows.mjs';

export const title = 'Idle tabs';
export const description = `One or two visible tabs of one browser have the same 20 stores open, without relays, and do nothing
for two minutes. The processor time is the sum of their pages.`;
export const parts = ['package'];

const STORES = 20;

export async function measure(harness) {
  const origins = await harness.serveEach({ [OURS]: 'stores/gossipstore.mjs' });
  const seconds = harness.scale(120, 2);

  /** Returns a function that reads the processor time of some new tabs, in milliseconds. */
  const openTabs = async (count) => {
    const context = await harness.newContext();
    const sessions = [];
    while (sessions.length < count) {
      const { page, call } = await harness.openTab(origins[OURS], context);
      await call('openOffline', STORES);
      sessions.push(await context.newCDPSession(page));
      await sessions.at(-1).send('Performance.enable');
    }
    return async () => {
      const replies = await Promise.all(sessions.map((session) => session.send('Performance.getMetrics')));
      const times = replies.map(({ metrics }) => metrics.find(({ name }) => name === 'ProcessTime').value);
      return 1_000 * times.reduce((sum, time) => sum + time);
    };
  };

  const meters = [await openTabs(1), await openTabs(2)];
  // The browser compiles the engine and collects garbage for a while.
  await setTimeout(harness.scale(60_000, 1_000));
  const [one, two] = await Promise.all(
    meters.map(async (processorMs) => {
      const before = await processorMs();
      await setTimeout(seconds * 1_000);
      return (((await processorMs()) - before) * 60) / seconds;
    }),
  );
  return [
    lower('one tab', 'ms a minute', { [OURS]: one }),
    lower('two tabs', 'ms a minute', { [OURS]: two }, { limit: harness.scale(300, 100_000) }),
  ];
}
