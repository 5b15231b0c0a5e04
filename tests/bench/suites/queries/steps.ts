/** The queries of the suite, each for GossipStore and in SQL, and their measurement. */
import type { Query } from '@gossipstore/core';

export interface City {
  readonly id: string;
  readonly name: string;
  readonly country: string;
  readonly featureCode: string;
  readonly population: number;
  readonly latitude: number;
  readonly longitude: number;
  /** Two of 40. */
  readonly labels: readonly string[];
}

export interface Step {
  readonly result: 'rows' | 'count' | 'labels' | 'country';
  readonly query: Query<City>;
  /** SQLite has no collation of a language. */
  readonly sql?: string;
}

export interface Contender {
  insertAll(cities: readonly City[]): Promise<unknown>;
  /** Changes a field of each row, and the population of each second one. */
  editAll(cities: readonly City[]): Promise<unknown>;
  /** Resolves when a write is stored, which needs the whole store. */
  write(): Promise<unknown>;
  /** Returns the ids, the count, or each group and its count. `undefined` if it cannot. */
  run(step: Step): Promise<unknown[] | undefined>;
}

/** The milliseconds of a step, and its result as a text. */
export type Measured = readonly [ms: number, result: string];

const limit = 50;
const rows = (query: Query<City>, sql: string): Step => ({
  result: 'rows',
  query: { limit, ...query },
  sql: `SELECT * FROM cities ${sql} LIMIT ${limit} OFFSET ${query.offset ?? 0}`,
});
const sortedBy = (field: 'population' | 'latitude' | 'longitude' | 'name') =>
  rows({ orderBy: `-${field}` }, `ORDER BY ${field} DESC, id DESC`);
const ofCountry = (country: string) =>
  rows(
    { where: { country }, orderBy: '-population' },
    `WHERE country = '${country}' ORDER BY population DESC, id DESC`,
  );

export const STEPS = {
  opening: ofCountry('US'),
  population: sortedBy('population'),
  latitude: sortedBy('latitude'),
  longitude: sortedBy('longitude'),
  prefix: rows({ where: { name: { startsWith: 'Zwi' } } }, "WHERE name GLOB 'Zwi*' ORDER BY id"),
  label: rows(
    { where: { labels: { has: 'label 7' } }, orderBy: 'name' },
    `WHERE instr(labels, '"label 7"') ORDER BY name, id`,
  ),
  not: {
    result: 'count',
    query: { where: { featureCode: { not: 'PPL' } } },
    sql: "SELECT count(*) FROM cities WHERE featureCode <> 'PPL'",
  },
  countries: { result: 'country', query: {}, sql: 'SELECT country, count(*) FROM cities GROUP BY 1 ORDER BY 1' },
  labels: {
    result: 'labels',
    query: {},
    sql: 'SELECT value, count(*) FROM cities, json_each(labels) GROUP BY 1 ORDER BY 1',
  },
  offset: rows({ orderBy: ['country', 'latitude'], offset: 15_000 }, 'ORDER BY country, latitude, id'),
  locale: { result: 'rows', query: { orderBy: 'name', locale: 'de', limit } },
} as const satisfies Record<string, Step>;

export type StepName = keyof typeof STEPS;

export function withLabels(cities: readonly Omit<City, 'labels'>[]): City[] {
  return cities.map((city, n) => ({ ...city, labels: [`label ${(n * 7) % 20}`, `label ${20 + (n % 20)}`] }));
}

export async function measureSteps(
  contender: Contender,
  names: readonly StepName[],
): Promise<Record<string, Measured>> {
  const measured: Record<string, Measured> = {};
  for (const name of names) {
    const startedAt = performance.now();
    const result = await contender.run(STEPS[name]);
    if (result) measured[name] = [performance.now() - startedAt, result.join()];
    // The next step gets a task of its own.
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return measured;
}
