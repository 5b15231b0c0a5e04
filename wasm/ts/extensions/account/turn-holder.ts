/** Tells a tab that has the account's turn and is suspended from one that is only slow. */
import { stallFactor } from '../../basics/platform/stall-factor.js';
import { openChannel } from './changes.js';

const PING_INTERVAL_MS = 1_000;

/** Pings are counted, and not the time, so that the sleep of a device does not count. */
const UNANSWERED_PINGS_MAX = 8;

/** Runs the work of a turn, and answers the pings of waiting tabs meanwhile. */
export async function answerPings<T>(name: string, work: () => Promise<T>): Promise<T> {
  const channel = openChannel(name);
  channel?.addEventListener('message', ({ data }) => data === 'ping' && channel.postMessage('pong'));
  try {
    return await work();
  } finally {
    channel?.close();
  }
}

/** Pings the tab that has the turn, until the returned function is called. */
export function watchHolder(name: string, onSilence: () => void): () => void {
  let unanswered = 0;
  const channel = openChannel(name);
  channel?.addEventListener('message', ({ data }) => {
    if (data === 'pong') unanswered = 0;
  });
  const ping = () => (++unanswered > UNANSWERED_PINGS_MAX * stallFactor() ? onSilence() : channel?.postMessage('ping'));
  const timer = channel && setInterval(ping, PING_INTERVAL_MS);
  return () => {
    clearInterval(timer);
    channel?.close();
  };
}
