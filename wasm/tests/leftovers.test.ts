/** Writes that meet a concurrent delete, whichever device was offline. */
import { type GossipStore, increment } from '@gossipstore/core';
import { addMember, connect } from '@gossipstore/core/testing';
import { expect, it } from 'vitest';
import { XmlElement, XmlText } from 'yjs';
import { skipTime } from './cards.js';
import { editor, noteOf, schema, storedUpdates, textOf } from './notes.js';
import { meet, member, open, temporaryFolder } from './store.js';

const rowsOf = (store: GossipStore) => store.collection('rows');

/** With a link, a member keeps its author id, and so continues its subtotals. */
async function online() {
  const store = await member();
  await connect(store, await member());
  return store;
}

it('counts only the increments that a reset has not seen', async () => {
  const [ada, ben] = [await member(), await online()];
  await rowsOf(ben).insert({ id: 'r', count: 0 });
  const count = (amount: number) =>
    Promise.all([ben.increment('k', amount), rowsOf(ben).update('r', { count: increment(amount) })]);
  await count(500);
  await meet(ada, ben);
  await ada.delete('k');
  await rowsOf(ada).delete('r');
  await rowsOf(ada).insert({ id: 'r', count: 0 });
  expect([await ada.get('k'), await ada.has('k')]).toEqual([undefined, false]);
  await count(1);
  await meet(ada, ben);
  for (const store of [ada, ben]) {
    expect([await store.get('k'), (await rowsOf(store).get('r'))?.count]).toEqual([1, 1]);
    expect(await rowsOf(store).conflicts()).toEqual([]);
  }
});

it('ends the increments that an outdated context has read, and no others', async () => {
  const [ada, ben] = [await online(), await online()];
  const count = async (amount: number) => {
    for (const store of [ada, ben]) await store.increment('k', amount);
    await meet(ada, ben);
  };
  await count(500);
  const { context } = await ada.getSiblings('k');
  await count(1);
  const view = ada.view('k');
  view.subscribe(() => {});
  await ada.delete('k', { context });
  expect(await view.ready).toBe(2);
  await count(10);
  expect([await ada.get('k'), await ben.get('k')]).toEqual([22, 22]);
});

it.each([
  { reset: 'set', hasSeenBoth: false, expected: 8 },
  { reset: 'set', hasSeenBoth: true, expected: 7 },
  { reset: 'delete', hasSeenBoth: false, expected: 8 },
  { reset: 'delete', hasSeenBoth: true, expected: 7 },
])('counts right if a tab undoes beside a reset, after another tab has counted: %o', async (story) => {
  const [ada, ben] = [await member(), await online()];
  const secondTab = await open({ storage: 'memory' }, ben.name);
  await rowsOf(secondTab).insert({ id: 'r', count: 0 });
  await rowsOf(ben).update('r', { count: increment(500) });
  await meet(ada, ben);
  await rowsOf(secondTab).update('r', { count: increment(1) });
  if (story.hasSeenBoth) await meet(ada, ben);
  if (story.reset === 'delete') await rowsOf(ada).delete('r');
  await (story.reset === 'set' ? rowsOf(ada).update('r', { count: 7 }) : rowsOf(ada).insert({ id: 'r', count: 7 }));
  const countOf = async (store: GossipStore) => (await rowsOf(store).get('r'))?.count;
  for (const [direction, count] of [
    ['undo', 1],
    ['redo', 501],
    ['undo', 1],
  ] as const) {
    await ben[direction]();
    expect(await countOf(ben)).toBe(count);
  }
  await meet(ada, ben);
  expect([await countOf(ada), await countOf(ben)]).toEqual([story.expected, story.expected]);
});

it('keeps a reset across an opening and in a backup', async () => {
  const storage = { directory: temporaryFolder() };
  const [ada, ben] = [await member({ storage }, 'reset'), await online()];
  await ben.increment('k', 500);
  await meet(ada, ben);
  await ada.delete('k');
  const copy = await member();
  await copy.import(await ada.export());
  await ada.close();
  await ben.increment('k');
  for (const store of [await member({ storage }, 'reset'), copy]) {
    expect(store.size).toBe(0);
    await meet(store, ben);
    expect(await store.get('k')).toBe(1);
  }
});

it('reads an insert back as given, with the update of a deleted row as a conflict', async () => {
  const [ada, ben] = [await member(), await member()];
  await rowsOf(ada).insert({ id: 'r', isAdmin: false });
  await meet(ada, ben);
  await rowsOf(ada).delete('r');
  await rowsOf(ben).update('r', { isAdmin: true });
  await meet(ada, ben);
  await rowsOf(ada).insert({ id: 'r', isAdmin: false });
  expect(await rowsOf(ada).get('r')).toMatchObject({ isAdmin: false });
  expect(await rowsOf(ada).conflicts()).toMatchObject([{ fields: { isAdmin: [{ value: false }, { value: true }] } }]);
});

it('keeps the author of a row that an undo or a restore brings back', async () => {
  const ada = await member();
  await using ben = await addMember(ada);
  await rowsOf(ben).insert({ id: 'r', title: 'Soup' });
  await expect.poll(() => rowsOf(ada).count()).toBe(1);
  const [row, backup] = [await rowsOf(ada).get('r'), await ada.export()];
  for (const bringBack of [() => ada.undo(), () => ada.restore(backup)]) {
    await skipTime();
    await rowsOf(ada).delete('r');
    await bringBack();
    expect(await rowsOf(ada).find({ where: { updatedBy: row?.updatedBy ?? '' } })).toEqual([row]);
  }
});

it.each(['memory', 'disk'])('keeps typing beside a delete and a restore, with its base in %s', async (place) => {
  const options = { schema, storage: { directory: temporaryFolder() } };
  const [ada, cy] = [await member({ schema }), await member({ schema })];
  let ben = await member(options, `typing in ${place}`);
  const typed = await editor(ada);
  typed.text.insert(0, 'Soup.');
  const backup = await ada.export();
  // A short update and a long one lie in different records.
  const later = [' Salad.'.repeat(20), ' Bread.'.repeat(2_000)];
  for (const text of later) {
    typed.text.insert(typed.text.length, text);
    await noteOf(ada);
  }
  await meet(ada, ben);
  await ada.collection('notes').delete('r');
  await ada.restore(backup);
  // Ben is online, and only Ada is away.
  const separate = await connect(ben, cy);
  const { text, close } = await editor(ben);
  text.insert(text.length, ' Tea.');
  await close();
  separate();
  if (place === 'disk') {
    await ben.close();
    ben = await member({ ...options, cache: { maxItems: 1 } }, `typing in ${place}`);
  }
  await connect(ada, ben);
  await expect.poll(() => textOf(ada)).toBe(`Soup.${later.join('')} Tea.`);
});

it('brings text back once if two devices restore one backup', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  const { text } = await editor(ada);
  text.insert(0, 'Soup. ');
  const backup = await ada.export();
  text.delete(0, text.length);
  await meet(ada, ben);
  await Promise.all([ada.restore(backup), ben.restore(backup)]);
  await meet(ada, ben);
  expect(await textOf(ada)).toBe('Soup. ');
});

it.each([
  ['the same text', [0, 10], [0, 10]],
  ['overlapping texts', [0, 10], [6, 11]],
  ['a text and its middle', [0, 17], [6, 4]],
  ['different texts', [0, 5], [11, 6]],
] as const)('brings text back once if two devices have deleted %s, typed and restored', async (_, adas, bens) => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  const mine = (await editor(ada)).text;
  mine.insert(0, 'Soup. Tea. Bread.');
  const backup = await ada.export();
  await meet(ada, ben);
  const theirs = (await editor(ben)).text;
  for (let round = 0; round < 6; round += 1) {
    mine.delete(adas[0], adas[1]);
    mine.insert(0, 'Rice.');
    theirs.delete(bens[0], bens[1]);
    theirs.insert(theirs.length, 'Milk.');
    await Promise.all([ada.restore(backup), ben.restore(backup)]);
    await meet(ada, ben);
    await expect.poll(() => [String(mine), String(theirs)]).toEqual(['Soup. Tea. Bread.', 'Soup. Tea. Bread.']);
    expect(await textOf(ben)).toBe('Soup. Tea. Bread.');
  }
});

it('keeps what each has typed into a paragraph that two devices have restored', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  const mine = (await editor(ada)).doc.getXmlFragment('page');
  const paragraph = new XmlElement('p');
  paragraph.insert(0, [new XmlText('Soup.')]);
  mine.insert(0, [paragraph]);
  const backup = await ada.export();
  mine.delete(0);
  await meet(ada, ben);
  const { doc, text } = await editor(ben);
  const theirs = doc.getXmlFragment('page');
  text.insert(0, 'Milk.');
  await Promise.all([ada.restore(backup), ben.restore(backup)]);
  await expect.poll(() => [mine.length, theirs.length]).toEqual([1, 1]);
  ((mine.get(0) as XmlElement).get(0) as XmlText).insert(5, 'Tea.');
  ((theirs.get(0) as XmlElement).get(0) as XmlText).insert(5, 'Rice.');
  await Promise.all([noteOf(ada), noteOf(ben)]);
  await meet(ada, ben);
  expect((await textOf(ada)).match(/\w+/g)?.sort()).toEqual(['Rice', 'Soup', 'Tea']);
  await expect.poll(() => String(mine)).toBe(String(theirs));
});

it('leaves no text of a deleted row that another device has scrubbed meanwhile', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  const { text } = await editor(ben);
  text.insert(0, 'the door code is 4711!');
  await noteOf(ben);
  text.delete(text.length - 1, 1);
  await meet(ada, ben);
  await ben.collection('notes').delete('r');
  await ada.export();
  await connect(ada, ben);
  await expect.poll(() => storedUpdates(ada)).toEqual([]);
});
