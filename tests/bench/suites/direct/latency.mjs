import { median, percentile } from '../../harness/statistics.mjs';

const WARMUP_PINGS = 50;

/**
 * Sends `count` numbers with `send`, each after the reply to the one before. `subscribe` registers
 * the handler of replies. Returns percentiles of half the round trip, in milliseconds.
 */
export async function measureLatency(count, send, subscribe) {
  let onReply;
  subscribe(() => onReply());
  const times = [];
  for (let n = -WARMUP_PINGS; n < count; n++) {
    const start = performance.now();
    await new Promise((resolve) => {
      onReply = resolve;
      send(n);
    });
    if (n >= 0) times.push((performance.now() - start) / 2);
  }
  return { p50: median(times), p99: percentile(times, 99) };
}
