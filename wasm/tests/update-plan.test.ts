/**
 * The plan of an update, by the definition of its collection and the tab's knowledge of its row.
 */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { type Origin, toEdit } from '../ts/collections/edit.js';
import { type Knowledge, planUpdate, type UpdateMethod } from '../ts/collections/update-plan.js';
import { CollectionDefinition } from '../ts/definitions/collection-definition.js';
import { RowFormat } from '../ts/definitions/row-format.js';
import { add, confirmed, increment } from '../ts/rows/operators.js';
import { newCell, type RowCell } from '../ts/rows/row-cell.js';
import { UNCHECKED } from '../ts/rows/validation.js';

const DEFINITIONS = {
  plain: new CollectionDefinition(UNCHECKED),
  validated: new CollectionDefinition(z.object({ n: z.number().max(9) })),
  upgraded: new CollectionDefinition(UNCHECKED, { upgrade: { n: { text: Number } } }),
};

const cell = (changes: Partial<RowCell> = {}) => ({ ...newCell('r', { n: 1 }, 0, 'ada'), version: 'now', ...changes });
const subscribed = (changes?: Partial<RowCell>): Knowledge => {
  const row = cell(changes);
  return { shown: row, seen: row };
};
const CONFLICT = { conflicts: { n: [1, 2].map((value) => ({ value, by: 'ada', at: 0 })) } };
const FORM: Origin = { opened: cell({ version: 'opened' }) };
const FORM_OF_ITEMS: Origin = { ...FORM, items: new Map([['n', { operators: [add('a')], base: new Set('a') }]]) };

interface Given {
  readonly definition?: keyof typeof DEFINITIONS;
  readonly method?: UpdateMethod;
  readonly known?: Knowledge;
  readonly isBusy?: boolean;
  readonly origin?: Origin;
}

/** Returns the route, the change of `n` with the values that it replaces, and the shown result. */
function plan(change: unknown, { definition = 'plain', method = 'update', known = {}, isBusy, origin }: Given): string {
  const store = { documents: { replica: 'replica' } as never, reportError() {} };
  const format = new RowFormat('rows', DEFINITIONS[definition], store);
  const planned = planUpdate(format, method, [{ ...toEdit('n', change), origin }], known, isBusy ?? false);
  if (planned.route === 'readFirst') return planned.route;
  const { kind, version, isBlind } = planned.changes.find(({ field }) => field === 'n') ?? {};
  const replaced = [isBlind && 'winner', version].filter(Boolean).join(' and ');
  const result = planned.results.find(({ field }) => field === 'n');
  return `${planned.route}: ${kind} over ${replaced}, shows ${result ? result.value : 'nothing'}`;
}

// biome-ignore format: one case on each line
const CASES: [name: string, change: unknown, given: Given, plan: string][] = [
  ['an unknown row', 2, {}, 'send: set over winner, shows nothing'],
  ['an upsert of an unknown row', 2, { method: 'upsert' }, 'send: set over winner, shows nothing'],
  ['conflicts that were read', 2, { known: { readVersion: 'read' } }, 'send: set over winner and read, shows nothing'],
  ['a view without a subscriber', 2, { known: { shown: cell() } }, 'send: set over winner, shows 2'],
  ['the same value without a subscriber', 1, { known: { shown: cell() } }, 'send: set over winner, shows nothing'],
  ['a subscriber', 2, { known: subscribed() }, 'send: set over now, shows 2'],
  ['a subscriber behind a waiting call', 2, { known: subscribed(), isBusy: true }, 'send: set over now, shows 2'],
  ['the same value', 1, { known: subscribed() }, 'send: keep over now, shows nothing'],
  ['the same value, confirmed', confirmed(1), { known: subscribed() }, 'send: confirm over now, shows nothing'],
  ['the winner of a conflict', 1, { known: subscribed(CONFLICT) }, 'send: set over now, shows 1'],
  ['a pending write', 2, { known: subscribed({ fieldVersions: { n: 'before' } }) }, 'send: set over before, shows 2'],
  ['an operator', increment(2), { known: subscribed() }, 'send: increment over now, shows 3'],
  ['an operator of another type', add('a'), { known: subscribed() }, 'send: add over now, shows nothing'],
  ['a form', confirmed(2), { origin: FORM }, 'send: confirm over opened, shows nothing'],
  ['a form beside a subscriber', confirmed(2), { origin: FORM, known: subscribed() }, 'send: confirm over opened, shows 2'],
  ['items of a form', new Set('a'), { origin: FORM_OF_ITEMS }, 'readFirst'],
  ['items of a missing field', new Set('a'), { origin: FORM_OF_ITEMS, known: subscribed({ values: {} }) }, 'send: add over opened, shows [object Set]'],
  ['items of another type', new Set('a'), { origin: FORM_OF_ITEMS, known: subscribed(), isBusy: true }, 'guessThenRead: add over opened, shows nothing'],
  ['a validator', 2, { definition: 'validated' }, 'readFirst'],
  ['a validator without a subscriber', 2, { definition: 'validated', known: { shown: cell() } }, 'readFirst'],
  ['a validator and a subscriber', 2, { definition: 'validated', known: subscribed() }, 'send: set over now, shows 2'],
  ['a validator behind a waiting call', 2, { definition: 'validated', known: subscribed(), isBusy: true }, 'guessThenRead: set over now, shows 2'],
  ['a validator behind an insert', 2, { definition: 'validated', known: subscribed({ version: undefined }) }, 'guessThenRead: set over winner, shows 2'],
  ['an invalid value behind a waiting call', 10, { definition: 'validated', known: subscribed(), isBusy: true }, 'readFirst'],
  ['a damaged row', 2, { definition: 'validated', known: subscribed({ values: {}, problem: 'damaged' }) }, 'send: set over now, shows 2'],
  ['an upgrade', 2, { definition: 'upgraded' }, 'readFirst'],
  ['a converted field', 2, { definition: 'upgraded', known: subscribed({ values: { text: '1' } }) }, 'send: set over now, shows 2'],
  ['the converted value', 1, { definition: 'upgraded', known: subscribed({ values: { text: '1' } }) }, 'readFirst'],
];

it.each(CASES)('plans for %s', (_, change, given, expected) => expect(plan(change, given)).toBe(expected));

it('refuses an invalid value at once if the seen row is up to date', () => {
  expect(() => plan(10, { definition: 'validated', known: subscribed() })).toThrow('does not fit the schema');
});
