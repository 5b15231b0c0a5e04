import { cpSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { serve } from '../../../scripts/serve.mjs';
import { loadCities } from '../harness/cities.mjs';
import type { Harness } from '../harness/harness.mjs';
import { lower, OURS, processorLimit } from '../harness/rows.mjs';
import { type City, type Measured, measureSteps, STEPS, type StepName, withLabels } from './queries/steps.ts';

export const title = 'Queries without an index';
export const description = `100,000 cities of GeoNames, each a row of 10 fields and two of 40 labels. No library has an index, each query is the first of
its fields, and a list has 50 rows. The results of all libraries are compared. The browser is restarted before opening. *Edited* rows have one or
two changed fields. A longest task of 0 means none over 50 ms. The last rows run in Node, in memory, and divide the time for ten times the input by that for the input.`;
export const parts = ['package'];

type Tab = Awaited<ReturnType<Harness['openTab']>>;
type Samples = Record<string, Record<string, number[]>>;

const MODULES = { [OURS]: 'gossipstore', SQLite: 'sqlite', Dexie: 'dexie' };
const ALL = Object.keys(MODULES);
const TWO = [OURS, 'SQLite'];
const SORTS = ['population', 'latitude', 'longitude'] as const;
const LOADED = Object.keys(STEPS).filter((name) => name !== 'opening') as StepName[];
const IDLE_MS = 2_500;

export async function measure(harness: Harness) {
  const cities: City[] = withLabels(await loadCities(harness.scale(100_000, 2_000)));
  const origins = await serveWithCities(harness, cities);
  const expected = new Map<string, string>();
  /** Returns the times. Throws if two contenders have different results for the same rows. */
  const timesOf = (data: string, measured: Record<string, Measured>) => {
    for (const [name, [, result]] of Object.entries(measured)) {
      if ((expected.get(data + name) ?? result) !== result) throw new Error(`the results of ${name} differ, ${data}`);
      expected.set(data + name, result);
    }
    const times = Object.fromEntries(Object.entries(measured).map(([name, [ms]]) => [name, ms]));
    const [, sort] = SORTS.flatMap((name) => times[name] ?? []).sort((a, b) => a - b);
    return { ...times, ...(sort !== undefined && { sort }) };
  };
  const profiles = new Map<string, string>();
  const visit = async <T>(
    name: string,
    count: number,
    work: (tab: Tab, open: () => Promise<Tab>) => Promise<T>,
  ): Promise<T> => {
    const isNew = !profiles.has(name + count);
    if (isNew) profiles.set(name + count, mkdtempSync(join(harness.folder, 'profile-')));
    if (isNew) await visit(name, count, (tab) => tab.call('insert', count).then(() => setTimeout(IDLE_MS)));
    const context = await harness.newContext(profiles.get(name + count));
    // A browser is busy just after its start.
    await setTimeout(harness.scale(1_000, 0));
    const open = () => harness.openTab(origins[name], context);
    return work(await open(), open).finally(() => context.close());
  };
  const rounds = (
    data: string,
    count: number,
    names: string[],
    steps: readonly StepName[],
    cacheBytes?: number,
    times = 3,
  ) =>
    harness.rounds(`${data}${cacheBytes ? ', a small cache' : ''}`, times, names, (name: string) =>
      visit(name, count, async (tab) => {
        const opened = await tab.call('open', cacheBytes);
        await setTimeout(harness.scale(1_000, 0));
        return timesOf(data, { ...opened, ...(await tab.call('measure', steps)) });
      }),
    ) as Promise<Samples>;

  const count = cities.length;
  const fresh = await rounds('fresh rows', count, ALL, LOADED);
  const evicted = await rounds('fresh rows', count, TWO, SORTS, 6_000_000, 3);
  const following: Samples = await harness.rounds('a following tab', 3, [OURS], (name: string) =>
    visit(name, count, async (leader, open) => {
      await leader.call('open');
      const follower = await open();
      await follower.call('open');
      return timesOf('fresh rows', await follower.call('measure', SORTS));
    }),
  );
  for (const name of TWO) await visit(name, count, (tab) => tab.call('edit').then(() => setTimeout(IDLE_MS)));
  const edited = await rounds('edited rows', count, TWO, SORTS, undefined, 3);
  const few = await rounds('20,000 rows', count / 5, ALL, SORTS, undefined, 3);
  const many = await rounds('a million rows', count * 10, TWO, SORTS, undefined, 1);
  const inNode = await (await import('./queries/gossipstore.ts')).open({ storage: 'memory' });
  await inNode.insertAll(cities);
  const node = timesOf('fresh rows', await measureSteps(inNode, SORTS));

  const guard = { rival: 'SQLite' };
  return [
    lower('sort by a field', 'ms', fresh.sort, guard),
    lower('sort by a field, edited rows', 'ms', edited.sort, guard),
    lower('sort by a field, a cache of 6 MB', 'ms', evicted.sort, guard),
    lower('sort by a field, in a following tab', 'ms', following.sort, undefined),
    lower('sort by a field, in Node', 'ms', node.sort, undefined),
    lower('sort by a field, 20,000 rows', 'ms', few.sort, guard),
    lower('sort by a field, a million rows', 'ms', many.sort, guard),
    lower('`startsWith`', 'ms', fresh.prefix, guard),
    lower('one label, by name', 'ms', fresh.label, guard),
    lower('count by `not`', 'ms', fresh.not, guard),
    lower('groups of a field', 'ms', fresh.countries, guard),
    lower('groups of 40 labels', 'ms', fresh.labels, guard),
    lower('an offset of 15,000', 'ms', fresh.offset, guard),
    lower('sort by a language', 'ms', fresh.locale, undefined),
    lower('longest task of these queries', 'ms', fresh.longestTask?.[OURS], processorLimit(50)),
    lower('from the navigation to a query', 'ms', fresh.opening, guard),
    lower('from the navigation to a query, a cache of 6 MB', 'ms', evicted.opening, guard),
    lower('from the navigation to a query, a million rows', 'ms', many.opening, guard),
    ...(await measureGrowth(harness)),
  ];
}

async function measureGrowth(harness: Harness) {
  const { JOBS, SHOWN_OBJECT, timeOf } = await import('./queries/growth.ts');
  const rows = [];
  for (const [label, [full, job]] of Object.entries(JOBS)) {
    const size = harness.scale(full, 20);
    const { factor }: Samples = await harness.rounds(label, 3, [OURS], async () => ({
      factor: (await timeOf(job, 10 * size)) / (await timeOf(job, size)),
    }));
    rows.push(lower(`ten times ${label}`, 'times', factor, label === SHOWN_OBJECT ? undefined : { limit: 30 }));
  }
  return rows;
}

/** Serves each contender's page with the file `cities.json`. Returns the origins. */
async function serveWithCities(harness: Harness, cities: readonly City[]): Promise<Record<string, string>> {
  const origins: Record<string, string> = {};
  for (const [name, module] of Object.entries(MODULES)) {
    const folder = await harness.bundle(`queries/${module}-page.ts`);
    writeFileSync(join(folder, 'cities.json'), JSON.stringify(cities));
    cpSync(new URL(import.meta.resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm')), join(folder, 'sqlite3.wasm'));
    const server = await serve(folder);
    harness.defer(() => server.close());
    origins[name] = server.origin;
  }
  return origins;
}
