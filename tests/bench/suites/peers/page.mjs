/** The page of each contender. All times are in milliseconds. */

export const LIMIT = 50;

const time = async (work) => {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
};

function checked(rows) {
  if (rows.length !== LIMIT) throw new Error(`a query has ${rows.length} rows`);
  return rows;
}

/**
 * Takes a contender with these functions, and opens it with the options in the page's address:
 *
 * - `open({ server, invitation })`; without a `server` it works offline
 * - `insert(rows)` and `edit(row, population)`, which resolve when the device has stored the write
 * - `byName()`, the first screen, and `largest()`, a query that has no declared index
 * - `count()`, the rows on this device, and `invite()`, which returns what another device needs
 */
export function start(contender) {
  const opened = contender.open(JSON.parse(decodeURIComponent(location.hash.slice(1))));
  const afterOpening = (call) => (argument) => opened.then(() => call(argument));
  const firstScreen = opened.then(contender.byName).then((rows) => ({ rows, shownAt: performance.now() }));
  window.loaded = {
    insert: afterOpening(async (url) => {
      const rows = await (await fetch(url)).json();
      await firstScreen;
      const duration = await time(() => contender.insert(rows));
      checked(await contender.byName());
      return duration;
    }),
    shownAt: () => firstScreen.then(({ rows, shownAt }) => checked(rows) && shownAt),
    newQuery: () => time(() => contender.largest().then(checked)),
    async edits() {
      const durations = [];
      for (const [n, row] of (await contender.byName()).entries())
        durations.push(await time(() => contender.edit(row, n)));
      return durations;
    },
    invite: afterOpening(contender.invite),
    /** Returns the time since the navigation at which the device has so many rows. */
    arrivedAt: afterOpening(async (count) => {
      while ((await contender.count()) < count) await new Promise((resolve) => setTimeout(resolve, 100));
      return performance.now();
    }),
  };
}
