// Tabs that write without a pause, so that a test can check that no acknowledged write is lost.
import type { GossipStore } from '@gossipstore/core';
import type { Page } from '@playwright/test';

/** How many writes each tab has in flight, besides its counter. */
const LANES = 3;

/**
 * How many acknowledged writes of each tab a round waits for, before the leader fails and after.
 */
const WRITES = 5;

interface Load {
  /**
   * The last acknowledged value of each key, from all tabs that reported to this one. Values only
   * grow.
   */
  acknowledged: Map<string, number>;
  /**
   * How many increments of the tab's counter were requested, and how many of them were
   * acknowledged.
   */
  requested: number;
  counted: number;
  /** How many writes of this tab were acknowledged since the last call of `waitForWrites`. */
  recentAcks: number;
  /**
   * The longest time without an acknowledgement since the last call of `waitForWrites`, in
   * milliseconds.
   */
  gap: number;
  failures: string[];
  stop: () => Promise<void>;
}

declare global {
  interface Window {
    load?: Load;
  }
}

/**
 * Makes a tab write without end: growing numbers under its own keys, and increments of its own
 * counter.
 * @param keys how many keys each lane writes to in turn; by default each key is written once
 * @param first the first number
 */
export async function startWriting(
  page: Page,
  name: string,
  keys = Number.POSITIVE_INFINITY,
  first = 0,
): Promise<void> {
  const start = ({ name, lanes, keys, first }: { name: string; lanes: number; keys: number; first: number }) => {
    const store = window.gossipstore?.store as GossipStore;
    const channel = new BroadcastChannel('acknowledged');
    let last = performance.now();
    let running = true;
    const load: Load = {
      acknowledged: new Map(),
      requested: 0,
      counted: 0,
      recentAcks: 0,
      gap: 0,
      failures: [],
      stop: async () => {
        running = false;
        await all;
        channel.close();
      },
    };
    window.load = load;
    channel.onmessage = ({ data: [key, value] }) => load.acknowledged.set(key, value);
    const onAck = () => {
      const now = performance.now();
      load.gap = Math.max(load.gap, now - last);
      last = now;
      load.recentAcks += 1;
    };
    // After the store has failed, each write fails at once. A loop that continued would block the
    // page.
    const onFailure = (error: unknown) => {
      load.failures.push(String(error));
      running = false;
    };
    const lane = async (lane: number) => {
      for (let n = first; running; n += 1) {
        const key = `w/${name}/${lane}/${n % keys}`;
        try {
          await store.set(key, n);
          load.acknowledged.set(key, n);
          channel.postMessage([key, n]);
          onAck();
        } catch (error) {
          onFailure(error);
        }
      }
    };
    const count = async () => {
      while (running) {
        load.requested += 1;
        try {
          await store.increment(`n/${name}`);
          load.counted += 1;
          onAck();
        } catch (error) {
          onFailure(error);
        }
      }
    };
    const all = Promise.all([count(), ...Array.from({ length: lanes }, (_, n) => lane(n))]);
  };
  await page.evaluate(start, { name, lanes: LANES, keys, first });
}

/** Waits until some more writes of a tab were acknowledged, or one has failed. */
export async function waitForWrites(page: Page): Promise<void> {
  await page.evaluate(() => {
    if (window.load) Object.assign(window.load, { recentAcks: 0, gap: 0 });
  });
  const isDone = (writes: number) => {
    const { recentAcks = 0, failures = [] } = window.load ?? {};
    return recentAcks >= writes || failures.length > 0;
  };
  await page.waitForFunction(isDone, WRITES, { polling: 50 });
}

/**
 * Returns the longest time without an acknowledgement since the last call of `waitForWrites`, in
 * milliseconds.
 */
export function longestGap(page: Page): Promise<number> {
  return page.evaluate(() => window.load?.gap ?? 0);
}

/** The writes of a tab until it was stopped. */
interface LoadResult extends Pick<Load, 'requested' | 'counted' | 'failures'> {
  acknowledged: [key: string, value: number][];
}

/** Makes a tab stop writing, and waits until its writes are answered. */
export function stopWriting(page: Page): Promise<LoadResult> {
  return page.evaluate(async () => {
    const load = window.load as Load;
    await load.stop();
    const { acknowledged, requested, counted, failures } = load;
    return { acknowledged: [...acknowledged], requested, counted, failures };
  });
}

/** Returns the acknowledged writes that a tab does not show, as readable texts. */
export async function missingWrites(
  page: Page,
  acknowledged: Map<string, number>,
  counters: Map<string, { min: number; max: number }>,
): Promise<string[]> {
  return page.evaluate(
    async ([acknowledged, counters]) => {
      const store = window.gossipstore?.store as GossipStore;
      const problems: string[] = [];
      const values = await store.getMany(acknowledged.map(([key]) => key));
      for (const [at, [key, min]] of acknowledged.entries()) {
        const value = values[at];
        if (typeof value !== 'number' || value < min) problems.push(`${key}: ${value} instead of ${min} or more`);
      }
      for (const [key, { min, max }] of counters) {
        const value = (await store.get<number>(key)) ?? 0;
        if (value < min || value > (max ?? Number.POSITIVE_INFINITY))
          problems.push(`${key}: ${value} instead of ${min} to ${max}`);
      }
      return problems;
    },
    [[...acknowledged], [...counters]] as const,
  );
}
