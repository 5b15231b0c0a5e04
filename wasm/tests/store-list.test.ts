/** The names that a device gives to the stores of an account. */
import { expect, it } from 'vitest';
import { nameEntries } from '../ts/extensions/account/store-list.js';
import type { AccountEntry } from '../ts/gossipstore.js';

const entry = (name: string, slot: string) => ({ name, slot }) as AccountEntry;

const REAL = entry('list', '5f0c21d7aa');
const SUFFIXED = 'list (5f0c21d7)';

it.each([
  ['its name', entry(SUFFIXED, '00000000bb')],
  ['the start of its slot', entry('list', '5f0c21d7bb')],
])('gives a name with a suffix to no entry that copies %s', (_, forged) => {
  const holders = (hidden: [string, string][]) => {
    const naming = {
      generation: '1',
      hiddenIn: (slot: string) => new Map(hidden).get(slot),
      parts: new Set([`${forged.slot}-contested`]),
    };
    const listed = nameEntries([forged, entry('list', '11111111cc'), REAL], naming);
    expect(new Set(listed.map(({ name }) => name)).size).toBe(3);
    return listed.filter(({ names }) => names.includes(SUFFIXED)).map(({ slot }) => slot);
  };
  expect(holders([])).toEqual([]);
  expect(holders([[forged.slot, '1']])).toEqual([REAL.slot]);
});

it('always opens an entry by its whole slot', () => {
  const long = `list (${REAL.slot})`;
  const naming = { generation: '1', hiddenIn: () => undefined, parts: new Set<string>() };
  const listed = nameEntries([entry(long, '00000000bb'), REAL], naming);
  expect(listed.map(({ names }) => names.includes(long))).toEqual([false, true]);
});
