/** The page of each contender. It opens with the options in its address, if there are any. */

export const LIMIT = 50;

/** Takes a contender with `open(options, show, showTitle)`, `count()` and `update(id, fields)`. */
export function start(contender) {
  const longTasks = [0];
  const onTasks = (list) => longTasks.push(...list.getEntries().map(({ duration }) => duration));
  new PerformanceObserver(onTasks).observe({ type: 'longtask' });
  const openedAt = performance.now();
  const firstRows = new Promise((resolve, reject) => {
    let titledAt;
    const showTitle = () => (titledAt = performance.now());
    const show = (rows) => {
      const shownAt = performance.now();
      if (rows.length === LIMIT) resolve({ openedAt, shownAt, titledAt: titledAt ?? shownAt, first: rows[0] });
    };
    if (!location.hash) return;
    contender.open(JSON.parse(decodeURIComponent(location.hash.slice(1))), show, showTitle).catch(reject);
  });
  window.loaded = {
    wasmBytes: () => 0,
    ...contender,
    firstRows: () => firstRows,
    longestTask: () => Math.max(...longTasks),
  };
}
