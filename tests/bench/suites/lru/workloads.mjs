/**
 * The measured loops. The benchmark imports this module once for each implementation, so that each
 * has its own call sites. Shared call sites would see two classes, and a JavaScript engine
 * optimises those worse than in a program with only one cache.
 */

/** Sets every key of `keys` in a new cache, `repeat` times. */
export function fill(newCache, keys, values, repeat) {
  for (let i = 0; i < repeat; i++) {
    const cache = newCache();
    for (let k = 0; k < keys.length; k++) cache.set(keys[k], values[k]);
  }
  return repeat * keys.length;
}

/** Reads existing keys in the order of `picks`. */
export function hit(cache, keys, picks) {
  let found = 0;
  for (let i = 0; i < picks.length; i++) if (cache.get(keys[picks[i]]) !== undefined) found++;
  if (found !== picks.length) throw new Error(`${picks.length - found} of ${picks.length} gets missed`);
  return picks.length;
}

/** Does nine reads for each write, with somewhat more keys than fit. */
export function mix(cache, keys, values, picks) {
  let found = 0;
  for (let i = 0; i < picks.length; i++) {
    const pick = picks[i];
    if (i % 10 === 0) cache.set(keys[pick], values[pick]);
    else if (cache.get(keys[pick]) !== undefined) found++;
  }
  if (found === 0) throw new Error('no get found anything');
  return picks.length;
}

/** Writes new keys to a full cache. Each write evicts the oldest entry. */
export function evict(cache, keys, values, operations) {
  for (let i = 0; i < operations; i++) {
    const k = i % keys.length;
    cache.set(keys[k], values[k]);
  }
  return operations;
}
