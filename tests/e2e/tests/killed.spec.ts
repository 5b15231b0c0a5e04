// Crash safety: a browser is killed while it writes, and started again. Every acknowledged write
// must be there, and transactions must be there as a whole or not at all. The test records
// acknowledgements outside of the browser.
import { appendFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { GossipStore } from '@gossipstore/core';
import type { BrowserContext, Page } from '@playwright/test';
import { type BrowserName, launchProfile } from '../browsers.ts';
import { killBrowser } from '../processes.ts';
import { expect, test } from '../world.ts';

/** How many keys a transaction writes. */
const TRANSACTION_KEYS = 3;

/** The writes that were acknowledged as durable during one run of the browser. */
interface Acknowledged {
  /** Values by key; `null` means that the key was deleted. */
  readonly values: Map<string, number | null>;
  /** How many increments of the counter were acknowledged. */
  increments: number;
  /** The numbers of the transactions. */
  readonly transactions: number[];
}

type Acknowledgement =
  { kind: 'value'; key: string; value: number | null } | { kind: 'increment' } | { kind: 'transaction'; n: number };

declare global {
  interface Window {
    acknowledge?: (acknowledgement: Acknowledgement) => Promise<void>;
  }
}

/**
 * Makes the page write without end, in several ways at the same time, and report each write when it
 * is durable.
 */
function write({ run, transactionKeys }: { run: number; transactionKeys: number }): void {
  const store = window.gossipstore?.store as GossipStore;
  const acknowledge = window.acknowledge as NonNullable<Window['acknowledge']>;
  /** Values of many sizes. The longest need several records. */
  const filler = (n: number) => 'x'.repeat(n % 7 === 0 ? 200_000 : (n % 5) * 300);
  const lanes: (() => Promise<void>)[] = [
    async () => {
      for (let n = 0; ; n += 1) {
        const key = `set/${run}/${n}`;
        await store.set(key, { n, filler: filler(n) });
        acknowledge({ kind: 'value', key, value: n });
      }
    },
    async () => {
      for (let n = 0; ; n += 1) {
        const key = `again/${n % 10}`;
        const value = run * 1_000_000 + n;
        await store.set(key, { n: value, filler: filler(n) });
        acknowledge({ kind: 'value', key, value });
      }
    },
    async () => {
      for (let n = 0; ; n += 1) {
        const key = `deleted/${run}/${n}`;
        await store.set(key, { n });
        await store.delete(key);
        acknowledge({ kind: 'value', key, value: null });
      }
    },
    async () => {
      for (let n = 0; ; n += 1) {
        await store.transaction((tx) => {
          for (let at = 0; at < transactionKeys; at += 1)
            tx.set(`together/${run}/${n}/${at}`, { n, filler: filler(n) });
        });
        acknowledge({ kind: 'transaction', n });
      }
    },
    async () => {
      for (;;) {
        await store.increment(`count/${run}`);
        acknowledge({ kind: 'increment' });
      }
    },
  ];
  for (const lane of lanes) void lane();
}

/** Returns the contents of the store: the numbers under the keys, and the counters. */
async function readContents(page: Page): Promise<Map<string, number>> {
  const entries = await page.evaluate(async () => {
    const store = window.gossipstore?.store as GossipStore;
    const found: [string, number][] = [];
    for await (const [key, value] of store.entries<{ n: number } | number>())
      found.push([key, typeof value === 'number' ? value : value.n]);
    return found;
  });
  return new Map(entries);
}

/** Returns the acknowledged writes of one run that are missing in the store. */
function lostWrites(
  run: number,
  { values, increments, transactions }: Acknowledged,
  contents: Map<string, number>,
): string[] {
  const problems: string[] = [];
  for (const [key, value] of values) {
    const found = contents.get(key);
    // Keys that are written repeatedly may hold a later value than the last acknowledged one.
    const isPresent =
      value === null ? found === undefined : key.startsWith('again/') ? Number(found) >= value : found === value;
    if (!isPresent) problems.push(`${key}: ${found} instead of ${value}`);
  }
  if (increments > 0 && (contents.get(`count/${run}`) ?? 0) < increments)
    problems.push(`count/${run}: ${contents.get(`count/${run}`)} instead of at least ${increments}`);
  for (const n of transactions)
    for (let at = 0; at < TRANSACTION_KEYS; at += 1)
      if (contents.get(`together/${run}/${n}/${at}`) !== n) problems.push(`together/${run}/${n}/${at} is missing`);
  return problems;
}

/** Returns the transactions that are only partly in the store. */
function partialTransactions(contents: Map<string, number>): string[] {
  const parts = new Map<string, number>();
  for (const key of contents.keys()) {
    const [, transaction] = /^(together\/\d+\/\d+)\//.exec(key) ?? [];
    if (transaction) parts.set(transaction, (parts.get(transaction) ?? 0) + 1);
  }
  return [...parts].filter(([, count]) => count !== TRANSACTION_KEYS).map(([transaction]) => transaction);
}

/** Returns the path of the LevelDB log that holds the databases of a Chromium profile. */
function databaseLog(folder: string): string {
  const databases = join(folder, 'Default', 'IndexedDB');
  const [database = ''] = readdirSync(databases).filter((name) => name.endsWith('.leveldb'));
  const logs = readdirSync(join(databases, database)).filter((name) => name.endsWith('.log'));
  return join(databases, database, logs.sort().at(-1) as string);
}

/** A browser profile that is started again and again, on the page of a list. */
class Profile {
  readonly #folder = mkdtempSync(join(tmpdir(), 'gossipstore-profile-'));
  #context: BrowserContext | undefined;

  constructor(private readonly launch: (folder: string) => Promise<BrowserContext>) {}

  get log(): string {
    return databaseLog(this.#folder);
  }

  async start(address: string): Promise<Page> {
    this.#context = await this.launch(this.#folder);
    const page = await this.#context.newPage();
    await page.goto(address);
    await page.waitForFunction(() => window.gossipstore !== undefined);
    return page;
  }

  /**
   * Kills the browser while it writes, as soon as `shouldKill` returns true for an acknowledgement.
   */
  async killWhileWriting(
    page: Page,
    run: number,
    shouldKill: (acknowledgement: Acknowledgement) => boolean,
  ): Promise<void> {
    const killed = new Promise<void>((resolve) => this.#context?.once('close', () => resolve()));
    await page.exposeBinding('acknowledge', (_, acknowledgement: Acknowledgement) => {
      if (shouldKill(acknowledgement)) killBrowser(this.#folder);
    });
    // The call gets no answer, because the browser is dead.
    page.evaluate(write, { run, transactionKeys: TRANSACTION_KEYS }).catch(() => {});
    await killed;
  }

  async close(): Promise<void> {
    await this.#context?.close();
  }

  async remove(): Promise<void> {
    await this.close();
    // Some of the browser's processes may still be writing after it has ended.
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

for (const [kills, tag] of [
  [2, []],
  [20, '@gate'],
] satisfies [number, string | string[]][]) {
  test(`a browser that is killed ${kills} times has all acknowledged writes`, { tag }, async ({
    browsers,
    origin,
    playwright,
  }) => {
    test.setTimeout(60_000 + kills * 45_000);
    const profile = new Profile((folder) => launchProfile(playwright, browsers[0] as BrowserName, folder));
    const runs: Acknowledged[] = [];
    const problems: string[] = [];

    /** Starts the browser and checks its stored data. */
    const start = async (): Promise<Page> => {
      const page = await profile.start(`${origin}/#list=killed`);
      const contents = await readContents(page);
      // A later run may have overwritten a key, so compare with the newest acknowledged value.
      const newest = new Map(runs.flatMap(({ values }) => [...values]));
      for (const [run, { increments, transactions }] of runs.entries())
        problems.push(...lostWrites(run, { values: new Map(), increments, transactions }, contents));
      problems.push(...lostWrites(0, { values: newest, increments: 0, transactions: [] }, contents));
      problems.push(...partialTransactions(contents).map((transaction) => `${transaction} is only partly there`));
      expect(problems, `after ${runs.length} kills`).toEqual([]);
      return page;
    };

    try {
      for (let run = 0; run < kills; run += 1) {
        const page = await start();
        const acknowledged: Acknowledged = { values: new Map(), increments: 0, transactions: [] };
        runs.push(acknowledged);
        /**
         * After how many acknowledgements the browser is killed. It is a different number in each
         * run, from the first writes on.
         */
        const killAfter = 5 + ((run * 83) % 200);
        let ackCount = 0;
        await profile.killWhileWriting(page, run, (acknowledgement) => {
          if (acknowledgement.kind === 'value') acknowledged.values.set(acknowledgement.key, acknowledgement.value);
          else if (acknowledgement.kind === 'increment') acknowledged.increments += 1;
          else acknowledged.transactions.push(acknowledgement.n);
          ackCount += 1;
          return ackCount === killAfter;
        });
      }
      await start();
    } finally {
      await profile.remove();
    }
    const writes = runs.map(({ values, increments, transactions }) => values.size + increments + transactions.length);
    console.log(`  acknowledged before each kill, none lost: ${writes.join(', ')}`);
  });
}

test('a torn record in the log of a killed browser causes no data loss later', { tag: '@gate' }, async ({
  browsers,
  origin,
  playwright,
}) => {
  test.skip(browsers[0] !== 'chromium', 'it is about LevelDB');
  const profile = new Profile((folder) => launchProfile(playwright, 'chromium', folder));
  const address = `${origin}/#list=torn`;
  try {
    const first = await profile.start(address);
    // Mark the page as a heavy writer, as a tab does that writes without a pause. The mark lets the
    // next tab start a new log: see `wasm/ts/basics/platform/log-rotation.ts`.
    await first.evaluate(
      () =>
        new Promise<void>((resolve, reject) => {
          const opening = indexedDB.open('gossipstore', 1);
          opening.onupgradeneeded = () => opening.result.createObjectStore('upkeep');
          opening.onerror = () => reject(opening.error);
          opening.onsuccess = () => {
            const change = opening.result.transaction('upkeep', 'readwrite');
            change.objectStore('upkeep').put(true, 'a test');
            change.oncomplete = () => resolve();
          };
        }),
    );
    const acknowledged = new Map<string, number | null>();
    await profile.killWhileWriting(first, 0, (acknowledgement) => {
      if (acknowledgement.kind !== 'value') return false;
      acknowledged.set(acknowledgement.key, acknowledgement.value);
      return acknowledged.size === 60;
    });
    const problems = async (page: Page) =>
      lostWrites(0, { values: acknowledged, increments: 0, transactions: [] }, await readContents(page));
    // Append a torn LevelDB record: a checksum, a length of 1,000 and a type, without the contents.
    appendFileSync(profile.log, Uint8Array.of(1, 2, 3, 4, 0xe8, 3, 1));
    const torn = profile.log;
    const page = await profile.start(address);
    expect(await problems(page), 'the torn record is skipped').toEqual([]);
    await page.evaluate(() => window.gossipstore?.store.set('after', { n: 1 }));
    await expect.poll(() => profile.log).not.toBe(torn);
    await profile.close();
    expect(await problems(await profile.start(address)), 'the torn record is gone').toEqual([]);
  } finally {
    await profile.remove();
  }
});

test('a tab marks itself as a heavy writer, and removes the mark when it stops', { tag: '@gate' }, async ({
  browsers,
  join,
}) => {
  test.skip(browsers[0] !== 'chromium', 'it is about LevelDB');
  const ada = await join('Ada', { fragment: '#list=restless' });
  const marks = () =>
    ada.page.evaluate(
      () =>
        new Promise<number>((resolve, reject) => {
          const opening = indexedDB.open('gossipstore', 1);
          opening.onerror = () => reject(opening.error);
          opening.onsuccess = () => {
            const request = opening.result.transaction('upkeep').objectStore('upkeep').count();
            request.onerror = () => reject(request.error);
            request.onsuccess = () => {
              opening.result.close();
              resolve(request.result);
            };
          };
        }),
    );
  await ada.add('milk');
  expect(await marks()).toBe(0);
  await ada.page.evaluate(() => {
    const store = window.gossipstore?.store as GossipStore;
    const isStopped = () => 'over' in window;
    const write = async () => {
      for (let n = 0; !isStopped(); n += 1) await store.set('key', n);
    };
    void write();
  });
  await expect.poll(marks).toBe(1);
  await ada.page.evaluate(() => Object.assign(window, { over: true }));
  await expect.poll(marks).toBe(0);
});

test('reports data that the browser discarded as damaged, and keeps the id of the store', { tag: '@gate' }, async ({
  browsers,
  origin,
  playwright,
}) => {
  test.skip(browsers[0] !== 'chromium', 'it is about LevelDB');
  const profile = new Profile((folder) => launchProfile(playwright, 'chromium', folder));
  const address = `${origin}/#list=damaged`;
  const idOf = (page: Page) => page.evaluate(() => window.gossipstore?.store.id);
  const lostOf = (page: Page) => page.evaluate(() => window.gossipstore?.store.status.storage.lost);
  try {
    const page = await profile.start(address);
    const id = await idOf(page);
    expect(await lostOf(page)).toBeUndefined();
    await page.evaluate(() => window.gossipstore?.store.set('key', { n: 1 }));
    await profile.close();
    const log = readFileSync(profile.log);
    writeFileSync(profile.log, log.fill(0xff, 100, 200));

    const reopened = await profile.start(address);
    expect(await lostOf(reopened)).toMatch(/damaged/);
    await expect(reopened.getByRole('alert')).toContainText('the stored data was lost');
    expect((await readContents(reopened)).size).toBe(0);
    expect(await idOf(reopened)).toBe(id);
    await reopened.evaluate(() => window.gossipstore?.store.set('key', { n: 2 }));
    await profile.close();

    const later = await profile.start(address);
    expect(await lostOf(later)).toBeUndefined();
    expect((await readContents(later)).get('key')).toBe(2);
  } finally {
    await profile.remove();
  }
});
