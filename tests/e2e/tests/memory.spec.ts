// Memory limits: a store whose values need almost twenty times the memory limit for values. All
// values can be read, also after a reload, and the tab's memory stays small.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import { expect, test } from '../world.ts';

const MIB = 1024 * 1024;
/** The memory limit for values. */
const CACHE_BYTES = MIB;
const SMALL = { count: 10_000, bytes: 1_000 };
const LARGE = { count: 100, bytes: 100_000 };
/**
 * The most bytes that an entry may take besides its value: key, dot, timestamp, its places in the
 * indexes by key and by dot, the value's hash, and the allocator's overhead for each.
 */
const INDEX_BYTES = 280;
/**
 * The most bytes that the engine may take besides values and index, while it reads and writes:
 * pages, transactions, the journal, and a WebAssembly memory that grows in steps.
 */
const WORKING_BYTES = 5 * MIB;

interface Sizes {
  readonly small: typeof SMALL;
  readonly large: typeof LARGE;
  readonly cacheBytes: number;
}
const SIZES: Sizes = { small: SMALL, large: LARGE, cacheBytes: CACHE_BYTES };

declare global {
  interface Window {
    bounded?: GossipStore;
    expected?: (key: string) => Uint8Array;
    engineMemory?: WebAssembly.Memory;
  }
}

/** Opens another store beside the page's own. */
async function open({ small, large, cacheBytes }: Sizes): Promise<void> {
  const Store = window.gossipstore?.store.constructor as typeof GossipStore;
  window.bounded = await Store.open('bounded', { cache: { maxMemoryBytes: cacheBytes } });
  window.expected = (key) => {
    const n = Number(key.slice(key.indexOf('/') + 1));
    const bytes = new Uint8Array(key.startsWith('large') ? large.bytes : small.bytes);
    for (let at = 0; at < bytes.length; at += 1) bytes[at] = n * 31 + at;
    return bytes;
  };
}

async function fill({ small, large }: Sizes): Promise<void> {
  const { bounded, expected } = window;
  if (!bounded || !expected) throw new Error('the store is not open');
  function* all(): Generator<[string, Uint8Array]> {
    for (const [kind, { count }] of Object.entries({ small, large })) {
      for (let n = 0; n < count; n += 1) {
        const key = `${kind}/${String(n).padStart(6, '0')}`;
        yield [key, (window.expected as (key: string) => Uint8Array)(key)];
      }
    }
  }
  await bounded.setMany(all());
}

/** Reads every value, one by one and as a list. Returns how many were correct. */
async function readAll(): Promise<{ single: number; listed: number }> {
  const { bounded, expected } = window;
  if (!bounded || !expected) throw new Error('the store is not open');
  const isCorrect = (key: string, value: unknown) => {
    const expectedBytes = expected(key);
    return (
      value instanceof Uint8Array &&
      value.length === expectedBytes.length &&
      value.every((byte, at) => byte === expectedBytes[at])
    );
  };
  const keys: string[] = [];
  let listed = 0;
  for await (const [key, value] of bounded.entries()) {
    keys.push(key);
    if (isCorrect(key, value)) listed += 1;
  }
  let single = 0;
  // In an order that is unrelated to where the values are stored.
  for (let at = 0; at < keys.length; at += 10) {
    const key = keys[(at * 7_919) % keys.length] as string;
    if (isCorrect(key, await bounded.get(key))) single += 10;
  }
  return { single, listed };
}

/** Records the engine's WebAssembly memory, whichever function instantiates it. */
function captureMemory(): void {
  const capture = ({ exports }: WebAssembly.Instance) => {
    if (exports.memory instanceof WebAssembly.Memory) window.engineMemory = exports.memory;
  };
  const { instantiate, instantiateStreaming } = WebAssembly;
  WebAssembly.instantiateStreaming = async (...args) => {
    const result = await instantiateStreaming(...args);
    capture(result.instance);
    return result;
  };
  WebAssembly.instantiate = (async (...args: Parameters<typeof instantiate>) => {
    const result: WebAssembly.Instance | WebAssembly.WebAssemblyInstantiatedSource = await instantiate(...args);
    capture('instance' in result ? (result.instance as WebAssembly.Instance) : result);
    return result;
  }) as typeof instantiate;
}

/**
 * Returns the size of the engine's memory in bytes. WebAssembly memory never shrinks, so this is
 * the most that the engine has ever needed.
 */
async function memory(page: Page): Promise<number> {
  const bytes = await page.evaluate(() => window.engineMemory?.buffer.byteLength);
  if (!bytes) throw new Error('the memory of the engine was not recorded');
  return bytes;
}

test(
  'reads all values of a store much larger than its memory limit',
  { tag: ['@alone', '@gate'] },
  async ({ join }, info) => {
    test.setTimeout(180_000);
    const ada = await join('Ada', { fragment: '', initScript: captureMemory });
    await ada.page.evaluate(open, SIZES);
    const before = await memory(ada.page);
    await ada.page.evaluate(fill, SIZES);
    const filled = (await memory(ada.page)) - before;
    const count = SMALL.count + LARGE.count;
    expect(await ada.page.evaluate(readAll)).toEqual({ single: count, listed: count });
    const read = (await memory(ada.page)) - before;

    await ada.page.reload();
    await ada.page.waitForFunction(() => window.gossipstore !== undefined);
    const reloaded = await memory(ada.page);
    await ada.page.evaluate(open, SIZES);
    const opened = (await memory(ada.page)) - reloaded;
    expect(await ada.page.evaluate(readAll)).toEqual({ single: count, listed: count });
    const reread = (await memory(ada.page)) - reloaded;

    const stored = SMALL.count * SMALL.bytes + LARGE.count * LARGE.bytes;
    expect(stored).toBeGreaterThan(18 * CACHE_BYTES);
    const figures = { stored, filled, read, opened, reread };
    const summary = Object.entries(figures).map(([name, bytes]) => `${name} ${(bytes / MIB).toFixed(1)}`);
    info.annotations.push({ type: 'MiB', description: summary.join(', ') });
    const bound = CACHE_BYTES + count * INDEX_BYTES + WORKING_BYTES;
    for (const bytes of [filled, read, opened, reread]) expect(bytes, summary.join(', ')).toBeLessThan(bound);
  },
);
