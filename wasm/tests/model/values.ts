/** Random rows, changes and queries. */
import type { Dice } from '../../../scripts/random.mjs';
import { randomValue } from '../random-value.js';
import { type Change, compare, encoded, type Fields, type ModelQuery } from './model.js';
import { FIELDS } from './plan.js';

const ELEMENTS = ['a', 'b', '', 1, 2.5];

/** Values with many ties, of all ranks of the order. */
const RANKS = [
  null,
  false,
  true,
  -1,
  0,
  1,
  2,
  Number.NaN,
  2n,
  new Date(0),
  new Date(1),
  '',
  'a',
  'é',
  '🙂',
  [1],
  { a: 1 },
];

/** Returns the type of a value, if a range can select it. */
function orderedType(value: unknown): string | undefined {
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type === 'Number' || type === 'Date') return Number.isNaN(Number(value)) ? undefined : type;
  return ['Boolean', 'BigInt', 'String'].includes(type) ? type : undefined;
}

/** Returns a value of any type. Only its first kilobyte would count for the order. */
function anyValue(dice: Dice): unknown {
  const value = randomValue(dice.fraction, { buffers: true, proto: true, wide: true });
  return encoded(value).length < 2_000 ? value : 'x'.repeat(300);
}

export function fieldValue(dice: Dice, field: string): unknown {
  if (dice.chance(0.1)) return undefined;
  switch (field) {
    case 'title':
      return dice.pick(['', ' ']) + dice.pick(['milk', 'bread', 'long '.repeat(60)]);
    case 'group':
      return dice.below(2);
    case 'rank':
      return dice.chance(0.8) ? dice.pick(RANKS) : anyValue(dice);
    case 'likes':
      return dice.below(5);
    case 'tags':
      return new Set(ELEMENTS.filter(() => dice.chance(0.4)));
    case 'style':
      return dice.chance(0.5) ? { x: 1 } : { x: [2], y: 'y' };
    default:
      return orFile(dice, anyValue(dice));
  }
}

/** Returns the value, or sometimes a file. A few have several chunks. */
export function orFile(dice: Dice, value: unknown): unknown {
  if (!dice.chance(0.15)) return value;
  const name = String(dice.below(2 ** 32));
  return new File([name.padEnd(dice.chance(0.01) ? 600_000 : 0)], name);
}

export function fieldsOf(dice: Dice): Fields {
  return Object.fromEntries(FIELDS.filter(() => dice.chance(0.6)).map((field) => [field, fieldValue(dice, field)]));
}

/** Returns changes of some of these fields. */
export function changesOf(dice: Dice, fields: readonly string[]): Change[] {
  return [...new Set([dice.pick(fields), dice.pick(fields)])].map((field): Change => {
    if (dice.chance(0.3)) return [field, 'set', fieldValue(dice, field)];
    if (field === 'likes') return [field, 'increment', dice.below(7) - 3];
    if (field === 'tags') return [field, dice.pick(['add', 'remove'] as const), dice.pick(ELEMENTS)];
    if (field === 'style')
      return [field, 'assign', { [dice.pick(['x', 'y'])]: orFile(dice, fieldValue(dice, 'rank')) }];
    return [field, 'set', fieldValue(dice, field)];
  });
}

/** Returns a change that commutes with those of the other tabs. */
export function mergingChangeOf(dice: Dice, tab: number): Change {
  return dice.pick<Change>([
    ['likes', 'increment', 1 + dice.below(3)],
    ['tags', dice.pick(['add', 'remove'] as const), ELEMENTS[tab]],
    ['style', 'assign', { ['xyzw'.charAt(tab)]: fieldValue(dice, 'rank') }],
  ]);
}

export function queryOf(dice: Dice): ModelQuery {
  const keys = Array.from({ length: dice.pick([1, 1, 2, 3]) }, () =>
    dice.pick(['id', 'rank', 'rank', 'likes', 'title']),
  );
  const orderBy = keys.map((key) => dice.pick(['', '-']) + key);
  const bounded = dice.pick([...keys, 'rank']);
  const where: Fields = {};
  const tests: ((row: Fields) => boolean)[] = [];
  if (dice.chance(0.4)) {
    where.group = dice.below(2);
    tests.push(({ group }) => group === where.group);
  }
  if (bounded !== 'id' && dice.chance(0.3)) {
    const [bound, signs] = dice.pick(Object.entries({ gt: [1], gte: [0, 1], lt: [-1], lte: [-1, 0] }));
    const value = dice.pick(RANKS.filter(orderedType));
    where[bounded] = { [bound]: value };
    tests.push((row) => orderedType(row[bounded]) === orderedType(value));
    tests.push((row) => signs.includes(Math.sign(compare(row[bounded], value))));
  }
  for (const [field, prefixes] of Object.entries({ title: ['', 'm', ' ', 'milk'], id: ['r1', 'r'] })) {
    const startsWith = dice.pick(prefixes);
    if (field in where || !dice.chance(0.1)) continue;
    where[field] = { startsWith };
    tests.push((row) => (row[field] as string | undefined)?.startsWith(startsWith) === true);
  }
  if (dice.chance(0.15)) {
    const has = dice.pick(ELEMENTS);
    where.tags = { has };
    tests.push(({ tags }) => (tags as Set<unknown> | undefined)?.has(has) === true);
  }
  const lists = { id: ['r0', 'r1', 'r2', 'r5', 'none'], group: [0, 1, null], rank: RANKS, likes: [0, 1, 2, 3] };
  for (const [field, values] of Object.entries(lists)) {
    const condition = where[field] ?? {};
    if (typeof condition !== 'object' || !dice.chance(0.2)) continue;
    const some = Array.from({ length: dice.below(5) }, () => dice.pick<unknown>(values) ?? null);
    const isIn = (row: Fields) => some.some((value) => compare(row[field], value) === 0);
    const isNegated = dice.chance(0.3);
    const not = some.length === 1 ? some[0] : { in: some };
    where[field] = { ...condition, ...(isNegated ? { not } : { in: some }) };
    tests.push((row) => isIn(row) !== isNegated);
  }
  const alternative = dice.chance(0.15) ? { likes: dice.below(3) } : undefined;
  const matchesWhere = (row: Fields) =>
    tests.every((test) => test(row)) || (alternative !== undefined && compare(row.likes, alternative.likes) === 0);
  const filter = dice.chance(0.2) ? ({ likes }: Fields) => (likes as number) % 2 === 0 : undefined;
  const options = {
    where: alternative ? [where, alternative] : where,
    offset: dice.pick([undefined, undefined, undefined, 1, 3, 30]),
    orderBy,
    locale: dice.chance(0.15) ? 'sv' : undefined,
    limit: dice.pick([1, 2, 5, undefined]),
    filter,
  };
  return {
    options,
    hasTotal: dice.chance(0.7),
    matchesWhere,
    matches: (row) => matchesWhere(row) && (filter?.(row) ?? true),
  };
}
