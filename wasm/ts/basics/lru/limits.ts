/**
 * Checks the options of caches. `LRUCache` and the cache of a store have the same rules for limits.
 */

const NO_EXPIRY = 'entries do not expire: keep the time with the value, and delete old entries';

/** Options of other cache libraries, and their equivalents here. */
const HINTS: ReadonlyMap<string, string> = new Map([
  ['max', 'use maxItems'],
  ['limit', 'use maxItems'],
  ['capacity', 'use maxItems'],
  ['maxSize', 'use maxItems for a number of entries, maxMemoryBytes for a number of bytes'],
  ['size', 'use maxItems for a number of entries, maxMemoryBytes for a number of bytes'],
  ['maxBytes', 'use maxMemoryBytes'],
  ['maxMemory', 'use maxMemoryBytes'],
  ['sizeCalculation', 'use sizeCalculator'],
  ['length', 'use sizeCalculator'],
  ['dispose', 'use onEvict'],
  ['onEviction', 'use onEvict'],
  ['ttl', NO_EXPIRY],
  ['maxAge', NO_EXPIRY],
]);

/**
 * Checks the names of options.
 *
 * @throws RangeError for an unknown option. Ignoring it could leave the cache without the intended
 * limit.
 */
export function checkOptionNames(options: unknown, allowed: readonly string[]): void {
  if (typeof options !== 'object' || options === null) {
    throw new RangeError(`The options of a cache are an object such as { maxItems: 100 }, not ${quote(options)}.`);
  }
  for (const name of Object.keys(options)) {
    if (allowed.includes(name)) continue;
    throw new RangeError(`A cache has no option ${name}; ${HINTS.get(name) ?? `there are ${allowed.join(', ')}`}.`);
  }
}

/**
 * Checks the limits of a cache.
 *
 * @throws RangeError that names the limit and its allowed values.
 */
export function checkLimits(maxItems: unknown, maxMemoryBytes: unknown): void {
  if (maxItems !== undefined) checkLimit('maxItems', maxItems, true);
  if (maxMemoryBytes !== undefined) checkLimit('maxMemoryBytes', maxMemoryBytes, false);
  const limits = [maxItems, maxMemoryBytes].filter((limit) => limit !== undefined);
  // If neither limit is given, the default applies. Only an explicit `Infinity` can leave a cache
  // without limits.
  if (limits.length > 0 && limits.every((limit) => limit === Number.POSITIVE_INFINITY)) {
    throw new RangeError(
      'A cache without any limit grows without bound: give maxItems or maxMemoryBytes a finite value, or use a Map.',
    );
  }
}

function checkLimit(name: string, limit: unknown, mustBeInteger: boolean): void {
  if (typeof limit !== 'number' || !(limit >= 1)) {
    throw new RangeError(`${name} must be a number from 1 up, not ${quote(limit)}. Leave it out for no such limit.`);
  }
  if (mustBeInteger && limit !== Number.POSITIVE_INFINITY && !Number.isInteger(limit)) {
    throw new RangeError(`${name} counts entries and must be a whole number, not ${quote(limit)}.`);
  }
}

/** Formats a value for an error message. */
export function quote(value: unknown): string {
  return typeof value === 'string' ? JSON.stringify(value) : String(value);
}
