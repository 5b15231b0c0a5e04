import { expect, test } from 'vitest';
import { cleanName, describeEditors, displayName, hueOf, NAME_CHARS_MAX, parsePerson } from './person.js';

test('any presence value parses as a person', () => {
  expect(parsePerson({ name: ' Ada \n L. ', editing: 'item/1', admin: true })).toEqual({
    name: 'Ada L.',
    editing: 'item/1',
  });
  for (const value of [undefined, null, 1, 'Ada', [], {}, { name: 1, editing: 2 }, new Map([['name', 'Ada']])]) {
    expect(parsePerson(value)).toEqual({ name: '' });
  }
  expect(parsePerson({ name: 'x'.repeat(9_999) }).name).toHaveLength(NAME_CHARS_MAX);
  expect(cleanName(' \t')).toBe('');
});

test('shows names, and “Somebody” for people without a name', () => {
  const [ada, ben, nobody] = [{ name: 'Ada' }, { name: 'Ben' }, { name: '' }];
  expect([ada, nobody].map(displayName)).toEqual(['Ada', 'Somebody']);
  expect(describeEditors([ada])).toBe('Ada is editing');
  expect(describeEditors([ada, nobody, ben])).toBe('Ada, Somebody and Ben are editing');
});

test('derives a hue from the id of a tab', () => {
  expect(hueOf('00000000000000ff')).toBe(255);
  expect(hueOf('000000000000ffff')).toBeLessThan(360);
});
