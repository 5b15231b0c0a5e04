/**
 * A law: the result of concurrent calls does not depend on the order of their arrival. Three
 * members open forms for one row. Each story is played twice, with the same calls in the same
 * order: once while the members are apart, and once with random meetings between the calls.
 */
import { add, assign, type Collection, type GossipStore, increment, remove } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { Dice } from '../../scripts/random.mjs';
import { fieldsOf, skipTime } from './cards.js';
import { seeds } from './random.js';
import { meet, member } from './store.js';

const SEEDS = 2;
const STORIES_PER_SEED = 25;
const MEMBERS = [0, 1, 2];

type Fields = Record<string, unknown>;

/** The values of a field: in the row, in an empty input, after an edit, and in an `update`. */
const FIELDS: Record<string, Record<'stored' | 'edited' | 'updated', unknown[]> & { empty: unknown }> = {
  note: { stored: ['Nuts', 'Nuts\n'], empty: '', edited: ['Soup', 'Tea'], updated: ['Soup', 'Rice', undefined] },
  isDone: { stored: [false], empty: false, edited: [true], updated: [true, undefined] },
  cents: { stored: [5], empty: 0, edited: [7, 8.5], updated: [7, 2.5, undefined] },
  stock: { stored: [10], empty: 0, edited: [20, 30, undefined], updated: [increment(-3), increment(2), 4] },
  tags: {
    stored: [new Set(['a', 'b'])],
    empty: new Set(),
    edited: [new Set(['a']), new Set(), new Set(['red']), new Set(['a', 'b', 'blue'])],
    updated: [add('red'), remove('a'), undefined, null],
  },
  address: {
    stored: [{ city: 'Bonn', zip: '53111' }],
    empty: { city: '', zip: '', floor: 0 },
    edited: [{ city: 'Beuel' }, { city: 'Faro' }, { zip: '8000' }, { zip: undefined }, { floor: 2 }],
    updated: [
      assign({ city: 'Porto', zip: '4000' }),
      assign({ floor: 3 }),
      { city: 'Bonn', zip: '53225' },
      { city: 'Porto', zip: '53111', floor: 4 },
      undefined,
      null,
    ],
  },
};

interface Story {
  readonly row: Fields;
  /** The first call. A later `update` would replace what has arrived, and so not be concurrent. */
  readonly update: Fields;
  /** The members who save, and those that have met just before in the second play. */
  readonly saves: readonly { readonly by: number; readonly inputs: Fields; readonly meets: number[] }[];
}

function storyOf(dice: Dice): Story {
  const some = (kind: 'stored' | 'edited' | 'updated', chance: number) =>
    Object.entries(FIELDS).flatMap(([name, values]) =>
      dice.chance(chance) ? [[name, dice.pick(values[kind])] as const] : [],
    );
  const row = Object.fromEntries(some('stored', 0.5));
  const inputsOfRow = Object.entries(FIELDS).map(([name, { empty }]) => {
    const value = name === 'address' ? { ...(empty as Fields), ...(row[name] as Fields) } : (row[name] ?? empty);
    return [name, typeof value === 'string' ? value.replace('\n', '') : value];
  });
  const inputs: Fields[] = MEMBERS.map(() => Object.fromEntries(inputsOfRow));
  const saves = [1, 2, 1 + dice.below(2)].map((by) => {
    const values = { ...inputs[by] };
    for (const [name, value] of some('edited', 0.4))
      values[name] = name === 'address' ? { ...(values[name] as Fields), ...(value as Fields) } : value;
    inputs[by] = values;
    return { by, inputs: values, meets: MEMBERS.filter((other) => other !== by && dice.chance(0.7)) };
  });
  return { row, update: Object.fromEntries(some('updated', 0.5)), saves };
}

/** Returns the fields of the row at the end, and the values of its conflicts. */
async function play(stores: GossipStore[], id: string, { row, update, saves }: Story, withMeetings: boolean) {
  const rows = (at: number) => stores[at]?.collection('rows') as Collection;
  const join = (one: number, other: number) => meet(stores[one] as GossipStore, stores[other] as GossipStore);
  await rows(0).insert({ id, ...row });
  // The forms have seen a part of this member's increments.
  if (row.stock)
    await rows(0)
      .update(id, { stock: 9 })
      .then(() => rows(0).update(id, { stock: increment(1) }));
  // The forms have seen a property as an item, with or without an earlier value.
  if (row.address && row.note) await rows(0).update(id, { address: row.isDone === false ? { city: 'Rom' } : {} });
  if (row.address && row.note) await rows(0).update(id, { address: assign(row.address as Fields) });
  for (const other of [1, 2]) await join(0, other);
  const forms = await Promise.all(MEMBERS.map(async (at) => rows(at).form((await rows(at).get(id)) as never)));
  await skipTime();
  await rows(0).update(id, update);
  for (const { by, inputs, meets } of saves) {
    for (const other of withMeetings ? meets : []) await join(by, other);
    await skipTime();
    await forms[by]?.save(inputs);
  }
  for (const other of [1, 2]) await join(0, other);
  const result = await rows(0).get(id);
  const conflicts = Object.entries(result?.conflicts ?? {}).map(([name, all]) => [name, all?.map((one) => one.value)]);
  return { fields: fieldsOf(result), conflicts: Object.fromEntries(conflicts) };
}

it.for(seeds(SEEDS))(
  'the result of concurrent calls does not depend on the order of their arrival (GOSSIPSTORE_SEED=%i)',
  { timeout: 300_000 },
  async (seed) => {
    const dice = new Dice(seed);
    const stores = [await member(), await member(), await member()];
    // The saves of this member are planned from its view, and those of the other from a read.
    stores[1]
      ?.collection('rows')
      .view()
      .subscribe(() => {});
    for (let count = 0; count < STORIES_PER_SEED; count += 1) {
      const story = storyOf(dice);
      const apart = await play(stores, `apart ${count}`, story, false);
      expect({ story, ...(await play(stores, `met ${count}`, story, true)) }).toEqual({ story, ...apart });
    }
  },
);
