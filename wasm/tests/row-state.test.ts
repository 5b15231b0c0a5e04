/**
 * Merging rows: replicas edit, exchange and store rows in a random order. A model knows which edits
 * each of them has seen.
 */
import { expect, it } from 'vitest';
import { EMPTY_ROW, edit, fromStored, merge, type RowState, toStored } from '../ts/collections/row-state.js';
import { seeds, withSeed } from './random.js';

const FIELDS = ['title', 'notes', 'done'];

/**
 * A replica, and the edits of each field that it knows: `true` while no known edit replaces them.
 */
interface Replica {
  state: RowState;
  readonly edits: Map<string, boolean>;
}

/** Returns the values of all fields as the model expects them, and as the row has them. */
function values({ state, edits }: Replica): [expected: string[], actual: unknown[]] {
  const expected = [...edits].filter(([, isCurrent]) => isCurrent).map(([value]) => value);
  const actual = [...state.fields.values()].flatMap((versions) => versions.map(({ value }) => value));
  return [expected.sort(), actual.sort()];
}

it('keeps exactly the edits that nobody has replaced', () => {
  for (const seed of seeds(300)) withSeed(seed, runSchedule);
});

function runSchedule(random: () => number): void {
  const below = (end: number) => Math.floor(random() * end);
  const replicas = Array.from({ length: 4 }, (): Replica => ({ state: EMPTY_ROW, edits: new Map() }));
  for (let step = 0; step < 60; step += 1) {
    const index = below(replicas.length);
    const replica = replicas[index] as Replica;
    if (random() < 0.5) {
      const name = FIELDS[below(FIELDS.length)] as string;
      const value = `${name} ${step}`;
      for (const earlier of replica.edits.keys()) if (earlier.startsWith(name)) replica.edits.set(earlier, false);
      replica.edits.set(value, true);
      // Clocks differ, and some stand still.
      replica.state = edit(replica.state, { [name]: value }, `writer ${index}`, 1_000 * index + below(3));
    } else {
      const other = replicas[below(replicas.length)] as Replica;
      replica.state = merge(replica.state, other.state);
      for (const [value, isCurrent] of other.edits) {
        replica.edits.set(value, isCurrent && (replica.edits.get(value) ?? true));
      }
    }
    replica.state = fromStored(toStored(replica.state)) as RowState;
    const [expected, actual] = values(replica);
    expect(actual).toEqual(expected);
  }
  const all = replicas.map(({ state }) => state);
  expect(all.reduce(merge).fields).toEqual(all.reduceRight(merge).fields);
}

it('reads a value without metadata as a row, and rejects what is no row', () => {
  expect([...(fromStored({ title: 'a' })?.fields.keys() ?? [])]).toEqual(['title']);
  for (const value of [undefined, null, 5, 'text', [1], new Date(), new Map()])
    expect(fromStored(value)).toBe(undefined);
});

it('ignores metadata that makes no sense', () => {
  for (const meta of [5, [5], [[1, 2]], [['a']], [['a', 1], { title: 7 }], [['a', 1], {}, { title: [1, 9, 2] }]]) {
    const row = fromStored({ title: 'a', '': meta });
    expect(row?.fields.get('title')?.map(({ value }) => value)).toEqual(['a']);
  }
});
