import { lower } from '../harness/rows.mjs';

export const title = 'Joining a large store';
export const description = `A new native replica with its disk in a file joins a store of *documents* (700,000 values
of 1 KB), of *pictures* (4,000 values of 200 KB), or of 500,000 *long keys* of 1 KB. The allocator counts its memory.`;
export const parts = [];

const MEMORY_LIMITS_MIB = { documents: 600, pictures: 220, 'long keys': 2_000 };

export async function measure(harness) {
  const stores = await harness.cargoBench('core', 'joining');
  return stores.flatMap(({ name, keysSeconds, valuesSeconds, peakMib, restMib }) => [
    lower(`${name}: until all keys are there`, 's', keysSeconds),
    lower(`${name}: until all values are there`, 's', valuesSeconds),
    lower(`${name}: peak memory`, 'MiB', peakMib, { limit: MEMORY_LIMITS_MIB[name] }),
    lower(`${name}: memory at rest`, 'MiB', restMib),
  ]);
}
