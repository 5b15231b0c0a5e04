/** Inserts with `ifMissing`, which every device makes at its start. */
import { expect, it } from 'vitest';
import { Doc, XmlElement, XmlText } from 'yjs';
import { card, person, skipTime } from './cards.js';
import { schema, textOf } from './notes.js';
import { meet, member } from './store.js';

it.each([
  ['an insert', '', 'insert'],
  ['an insert', 'long '.repeat(100), 'insert'],
  ['an update', 'long '.repeat(100), 'update'],
])('a later seed does not hide %s (%#)', async (_, title, call) => {
  const [ada, ben] = [await person(), await person()];
  await ada.cards.insert({ id: 'r', title: call === 'insert' ? 'Ada' : '' });
  await ada.cards.update('r', { title: 'Ada' });
  await skipTime();
  await ben.cards.insert({ id: 'r', title, notes: 'seeded' }, { ifMissing: true });
  await meet(ada.store, ben.store);
  for (const device of [ada, ben]) expect(await card(device)).toEqual({ title: 'Ada', notes: 'seeded' });
  expect(await ada.cards.conflicts()).toEqual([]);
});

function starter(words: string): Doc {
  const doc = new Doc();
  const paragraph = new XmlElement('p');
  const text = new XmlText(`${words} and more`);
  doc.getXmlFragment('default').push([paragraph]);
  paragraph.push([text]);
  text.delete(words.length, ' and more'.length);
  text.format(0, 2, { bold: true });
  return doc;
}

it.each([
  ['Welcome', ['Welcome']],
  ['Hello', ['Hello', 'Welcome']],
])('equal seeds of a text appear once, and different ones both stay (%s)', async (second, lines) => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  await ada.collection('notes').insert({ id: 'r', body: starter('Welcome') }, { ifMissing: true });
  await ben.collection('notes').insertMany([{ id: 'r', body: starter(second) }], { ifMissing: true });
  await meet(ada, ben);
  expect((await textOf(ada)).split('\n').sort()).toEqual(lines);
});
