import { lower, processorLimit } from '../harness/rows.mjs';

export const title = 'The most expensive inputs from a peer';
export const description = `The processor time of the longest call of the engine, as native code, for the most
expensive known input of each kind. The replica has 100,000 keys by 1,000 authors. A page draws a frame every 16 ms.`;
export const parts = [];

const LIMIT_MS = 10;
/** The cases that are known to take longer, and their limit: a long task. */
const SLOW_CASES = /^END: 90,000 new authors|50,000 blocks|16 MiB|by its own page/;
const SLOW_LIMIT_MS = 50;

export async function measure(harness) {
  const cases = await harness.cargoBench('core', 'frames', harness.scale([], ['--only', 'another one each time']));
  return cases.map(({ frame, what, longestMillis }) => {
    const label = `${frame}: ${what}`;
    return lower(label, 'ms', longestMillis, processorLimit(SLOW_CASES.test(label) ? SLOW_LIMIT_MS : LIMIT_MS));
  });
}
