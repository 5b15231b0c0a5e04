/** Asks the application's function `ice` for servers, again before their credentials expire. */

import { setTimeout } from '../../basics/platform/timers.js';
import { type CheckedIceServer, checkIceList, type IceProvider } from '../../data/ice.js';

/** For how many milliseconds an answer serves all stores of the page. */
const ANSWER_AGE_MAX_MS = 10 * 60_000;

/** The pause between two looks at that age, and so after a failure, in milliseconds. */
const PAUSE_MS = 30_000;

const answers = new WeakMap<IceProvider, { readonly at: number; readonly servers: Promise<CheckedIceServer[]> }>();

/** Passes the answers of `provider` on, until the returned function is called. */
export function renewIce(provider: IceProvider, use: (servers: CheckedIceServer[]) => void): () => void {
  let timer: unknown;
  let last: Promise<unknown> | undefined;
  const look = () => {
    timer = setTimeout(look, PAUSE_MS);
    const answer = answerOf(provider);
    if (answer === last) return;
    last = answer;
    // `answerOf` reports a failure. The last servers stay in use.
    answer.then(
      (servers) => last === answer && use(servers),
      () => {},
    );
  };
  look();
  return () => {
    last = undefined;
    clearTimeout(timer as number);
  };
}

function answerOf(provider: IceProvider): Promise<CheckedIceServer[]> {
  const last = answers.get(provider);
  // By the wall clock, because credentials also expire while the device sleeps.
  if (last && Math.abs(Date.now() - last.at) < ANSWER_AGE_MAX_MS) return last.servers;
  const servers = Promise.resolve().then(provider).then(checkIceList);
  answers.set(provider, { at: Date.now(), servers });
  servers.catch((error) => {
    answers.delete(provider);
    console.warn('GossipStore: the function `ice` has failed, and will be called again:', error);
  });
  return servers;
}
