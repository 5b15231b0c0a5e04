/** Measures writing a store in batches, and reading all of it in a new browser. */

import { Failure } from '../../scripts/console.mjs';

/** The contenders that hold all data in memory. */
const COMPARED = ['gossipstore', 'y-indexeddb'];

/** Returns the milliseconds of both for each of these contenders and each run. */
export async function batches(world, runs, count, batch) {
  const written = world.lists();
  const read = world.lists();
  await world.rounds(runs, async (contender) => {
    if (!COMPARED.includes(contender.name)) return;
    const profile = world.profile();
    const ask = async (...question) => {
      const visit = await profile.visit(contender);
      return visit.ask(...question).finally(() => visit.leave());
    };
    written[contender.name].push(await ask('fill', count, 0, batch));
    const { found, ms } = await ask('readAll');
    if (found !== count) throw new Failure(`${contender.title} has ${found} of ${count} entries`);
    read[contender.name].push(ms);
  });
  return { written, read };
}
