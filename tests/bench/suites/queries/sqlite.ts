/** SQLite as its makers recommend it: in a worker, on the fastest of their file systems. */
import initialize from '@sqlite.org/sqlite-wasm';
import type { City, Contender } from './steps.ts';

type Call = { readonly sql: string; readonly bindings?: readonly unknown[][] };

/** Runs in the worker. */
export function serve(): void {
  const opened = initialize().then(
    async (sqlite) => new (await sqlite.installOpfsSAHPoolVfs({})).OpfsSAHPoolDb('/bench'),
  );
  self.onmessage = async ({ data: { sql, bindings } }: MessageEvent<Call>) => {
    const database = await opened;
    if (!bindings) return self.postMessage(database.selectObjects(sql));
    const statement = database.prepare(sql);
    database.transaction(() => {
      for (const values of bindings) statement.bind(values as never).stepReset();
    });
    statement.finalize();
    self.postMessage([]);
  };
}

export async function open(): Promise<Contender> {
  const worker = new Worker(import.meta.url, { type: 'module' });
  const call = (call: Call) =>
    new Promise<Record<string, unknown>[]>((resolve, reject) => {
      worker.onmessage = ({ data }) => resolve(data);
      worker.onerror = reject;
      worker.postMessage(call);
    });
  const toValues = (city: City) => Object.values({ ...city, labels: JSON.stringify(city.labels) });
  return {
    async insertAll(cities) {
      const [, ...names] = Object.keys(cities[0] as City);
      await call({ sql: `CREATE TABLE IF NOT EXISTS cities (id TEXT PRIMARY KEY, ${names}) WITHOUT ROWID` });
      await call({ sql: `INSERT INTO cities VALUES (?${', ?'.repeat(names.length)})`, bindings: cities.map(toValues) });
    },
    editAll: (cities) =>
      call({
        sql: 'UPDATE cities SET isVisited = 1, population = population + ? WHERE id = ?',
        bindings: cities.map(({ id }, n) => [n % 2, id]),
      }),
    write: () => call({ sql: 'PRAGMA user_version = 1' }),
    async run({ result, sql }) {
      const rows = sql === undefined ? undefined : await call({ sql });
      return rows?.map((row) => (result === 'rows' ? row.id : Object.values(row)));
    },
  };
}
