/** The edits of a document that is opened with `undoable` are steps of the store's `undo`. */
import { defineCollection, defineSchema, increment, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { expect, it } from 'vitest';
import { Doc, type Text, XmlElement, XmlText } from 'yjs';
import { Dice } from '../../scripts/random.mjs';
import type { Internals } from '../ts/stores/store/internals.js';
import { refuseWrite, skipTime } from './cards.js';
import { seeds } from './random.js';
import { errorsOf, failure, meet, member } from './store.js';

const notes = defineCollection(typed<{ title: string; likes?: number }>(), { docs: { body: yjs } });
const schema = defineSchema({ collections: { notes } });
const COMPLETE = { outcome: 'complete', kept: [] };

async function person() {
  const store = await member({ schema });
  const rows = store.collection('notes');
  const open = async (undoable = true) => (await rows.get('r'))?.body.open({ undoable }) ?? Promise.reject();
  /** Opens the note, edits it as a step of its own, and closes it. */
  const edit = async (change: (doc: Doc) => unknown, undoable = true) => {
    const { doc, close } = await open(undoable);
    await skipTime();
    change(doc);
    await close();
  };
  const read = async () => {
    const row = await rows.get('r');
    return row && `${row.title}: ${await row.body.text()}`;
  };
  return { store, rows, open, edit, read, errors: errorsOf(store) };
}

/** Returns two members who both have the note `r`. */
async function two(text = '') {
  const [ada, ben] = [await person(), await person()];
  await ada.rows.insertMany([{ id: 'r', title: 'Soup', body: docWith(text) }], { undoable: false });
  const sync = () => meet(ada.store, ben.store);
  await sync();
  return { ada, ben, sync };
}

function docWith(text: string): Doc {
  const doc = new Doc();
  doc.getText().insert(0, text);
  return doc;
}

it.each([undefined, 'Peel. '])('goes through the steps of a row and its note %j in order', async (text) => {
  const { store, rows, edit, read, errors } = await person();
  const states = [await read()];
  for (const step of [
    () => rows.insert({ id: 'r', title: 'Soup', ...(text && { body: docWith(text) }) }),
    () => edit((doc) => doc.getText().insert(0, 'Three leeks. ')),
    () => rows.update('r', { title: 'Stew', likes: increment(1) }),
    () => edit((doc) => doc.getText().delete(2, 7)),
    () => edit((doc) => doc.getText().delete(0, doc.getText().length)),
    () => edit((doc) => doc.getText().insert(0, 'Beans')),
  ]) {
    await skipTime();
    await step();
    states.push(await read());
  }
  for (let round = 0; round < 2; round += 1) {
    for (const state of states.slice(0, -1).reverse())
      expect([await store.undo(), await read()]).toEqual([COMPLETE, state]);
    for (const state of states.slice(1)) expect([await store.redo(), await read()]).toEqual([COMPLETE, state]);
  }
  expect([errors, await rows.conflicts()]).toEqual([[], []]);
});

it('undoes typing without a pause as one step, in the open document and for others', async () => {
  const { ada, ben, sync } = await two('Leeks');
  const { doc } = await ada.open();
  const text = doc.getText();
  // So many updates are compacted.
  for (const word of [', salt', '!'.repeat(120)]) {
    await skipTime();
    for (const letter of word) {
      text.insert(text.length, letter);
      await skipTime(100);
    }
  }
  expect(ada.store.canUndo).toBe(true);
  await ada.store.undo();
  expect(text.toString()).toBe('Leeks, salt');
  text.insert(0, '3 ');
  expect(ada.store.canRedo).toBe(false);
  await Promise.all([ada.store.undo(), ada.store.undo()]);
  await sync();
  expect([text.toString(), await ben.read(), ada.store.canUndo]).toEqual(['Leeks', 'Soup: Leeks', false]);
});

it('records an edit behind an earlier call that still waits', async () => {
  const { ada } = await two();
  const { doc } = await ada.open();
  void ada.rows.updateMany([['r', () => ({ title: 'Stew' })]]);
  doc.getText().insert(0, 'Leeks');
  await ada.store.undo();
  expect(await ada.read()).toBe('Stew: ');
});

it('leaves the typing of others, and of a document that is not undoable', async () => {
  const { ada, ben, sync } = await two();
  await ada.edit((doc) => doc.getText().insert(0, 'Leeks'));
  await sync();
  await ben.edit((doc) => doc.getText().insert(2, 'BEN'));
  await sync();
  await ada.edit((doc) => doc.getText().insert(0, 'own '), false);
  expect([await ada.store.undo(), await ada.read()]).toEqual([COMPLETE, 'Soup: own BEN']);
});

it.each([
  ['typed', 'Soup: BEN', 'partial'],
  ['done nothing', 'Soup: ', 'complete'],
])('undoes a new block in which another member has %s', async (kind, expected, outcome) => {
  const { ada, ben, sync } = await two();
  const blocks = (doc: Doc) => doc.getXmlFragment('default');
  await ada.edit((doc) => {
    const heading = new XmlElement('h');
    heading.setAttribute('level', '2');
    heading.insert(0, [new XmlText('Leeks')]);
    blocks(doc).insert(0, [heading]);
  });
  await ada.store.undo();
  await ada.store.redo();
  await sync();
  if (kind === 'typed')
    await ben.edit((doc) => ((blocks(doc).get(0) as XmlElement).get(0) as XmlText).insert(0, 'BEN'));
  await sync();
  expect([(await ada.store.undo()).outcome, await ada.read()]).toEqual([outcome, expected]);
  expect(blocks((await ada.open()).doc).toString()).toBe(kind === 'typed' ? '<h level="2">BEN</h>' : '');
});

it('puts values of a map back, and says if another member has set one since', async () => {
  const { ada, ben, sync } = await two();
  for (const value of [1, 2, 3]) await ada.edit((doc) => doc.getMap('map').set('n', value));
  const map = (await ada.open()).doc.getMap('map');
  for (const value of [2, 1]) expect([await ada.store.undo(), map.get('n')]).toEqual([COMPLETE, value]);
  await ada.store.redo();
  await sync();
  await ben.edit((doc) => doc.getMap('map').set('n', 9));
  await sync();
  const kept = [{ collection: 'notes', id: 'r', field: 'body', reason: 'changed' }];
  expect([await ada.store.undo(), map.get('n')]).toEqual([{ outcome: 'refused', kept }, 9]);
});

it('leaves a key of a map deleted that another member has deleted since', async () => {
  const { ada, ben, sync } = await two();
  for (const value of [1, 2]) await ada.edit((doc) => doc.getMap('map').set('n', value));
  await sync();
  await ben.edit((doc) => doc.getMap('map').delete('n'));
  await sync();
  const map = (await ada.open()).doc.getMap('map');
  expect([(await ada.store.undo()).outcome, map.has('n')]).toEqual(['refused', false]);
});

it.each(['deleted', 'inserted anew'])('says that the row of an edit was %s', async (kind) => {
  const { ada, ben, sync } = await two('Leeks');
  await ada.edit((doc) => doc.getText().delete(0, 2));
  await sync();
  await ben.rows.delete('r');
  if (kind !== 'deleted') await ben.rows.insert({ id: 'r', title: 'Tea', body: docWith('Mint') });
  await sync();
  const kept = [{ collection: 'notes', id: 'r', field: 'body', reason: 'deleted' }];
  expect(await ada.store.undo()).toEqual({ outcome: 'refused', kept });
  if (kind === 'deleted') return;
  await ada.edit((doc) => doc.getText().delete(0, 2));
  await ada.store.undo();
  expect(await ada.read()).toBe('Tea: Mint');
});

it('undoes a delete of the row, and then the typing before it', async () => {
  const { ada } = await two('Leeks');
  await ada.edit((doc) => doc.getText().delete(0, 2));
  await skipTime();
  await ada.rows.delete('r');
  await Promise.all([ada.store.undo(), ada.store.undo()]);
  expect(await ada.read()).toBe('Soup: Leeks');
});

it.each(['note', 'title'])('keeps a new row whose %s another member has changed', async (part) => {
  const [ada, ben] = [await person(), await person()];
  await ada.rows.insert({ id: 'r', title: 'Soup' });
  await ada.edit((doc) => doc.getText().insert(0, 'Leeks'));
  await meet(ada.store, ben.store);
  await (part === 'note' ? ben.edit((doc) => doc.getText().insert(0, 'BEN')) : ben.rows.update('r', { title: 'Tea' }));
  await meet(ada.store, ben.store);
  await ada.store.undo();
  const kept = [{ collection: 'notes', id: 'r', field: undefined, reason: 'changed' }];
  expect(await ada.store.undo()).toEqual({ outcome: 'refused', kept });
  expect(await ada.read()).toBe(part === 'note' ? 'Soup: BEN' : 'Tea: ');
});

it('keeps a new row to whose note another member has added a block without text', async () => {
  const [ada, ben] = [await person(), await person()];
  await ada.rows.insert({ id: 'r', title: 'Soup' });
  await meet(ada.store, ben.store);
  await ben.edit((doc) => doc.getXmlFragment('default').insert(0, [new XmlElement('image')]));
  await meet(ada.store, ben.store);
  expect([(await ada.store.undo()).outcome, await ada.read()]).toEqual(['refused', 'Soup: ']);
});

it.each(['insert', 'upsert'])('undoes an %s after the undo of its own blocks', async (call) => {
  const { store, rows, edit, read } = await person();
  await (call === 'insert'
    ? rows.insert({ id: 'r', title: 'Soup' })
    : rows.upsert('r', { title: 'Soup', likes: increment(1) }));
  await edit((doc) => doc.getXmlFragment('default').insert(0, [new XmlElement('image'), new XmlText('Leeks')]));
  expect([await store.undo(), await store.undo(), await read()]).toEqual([COMPLETE, COMPLETE, undefined]);
});

it('keeps an older row at the undo of an upsert that has set all its fields', async () => {
  const { ada } = await two();
  await ada.rows.upsert('r', { title: 'Stew' });
  await ada.edit((doc) => doc.getText().insert(0, 'Leeks'));
  expect([await ada.store.undo(), await ada.store.undo(), await ada.read()]).toEqual([COMPLETE, COMPLETE, 'Soup: ']);
});

it('removes undone text from the store', async () => {
  const { ada } = await two();
  await ada.edit((doc) => doc.getText().insert(0, 'door code'));
  await ada.store.undo();
  const request = { call: 'document', collection: 'notes', id: 'r', field: 'body', known: [] as string[] } as const;
  const { updates } = await (ada.store as unknown as { internals: Internals }).internals.scheduler.call(request);
  expect(updates.map(([, bytes]) => new TextDecoder().decode(bytes as Uint8Array)).join()).not.toContain('door');
});

it('repeats an undo that a full disk has refused', async () => {
  const { ada } = await two('Leeks');
  await ada.edit((doc) => doc.getText().delete(0, 2));
  refuseWrite(ada.store, 1);
  await failure('QuotaExceeded', () => ada.store.undo());
  expect([await ada.store.undo(), await ada.read()]).toEqual([COMPLETE, 'Soup: Leeks']);
});

it.each(seeds(3, [64]))('returns to the states before and after random edits (GOSSIPSTORE_SEED=%i)', async (seed) => {
  const dice = new Dice(seed);
  const { ada } = await two('Three leeks');
  let open = await ada.open();
  const state = () =>
    JSON.stringify([
      open.doc.getText().toString(),
      `${open.doc.getXmlFragment('blocks')}`,
      open.doc.getMap('map').get('n'),
    ]);
  const change = (text: Text) => {
    const at = dice.below(text.length + 1);
    if (dice.chance(0.5)) text.insert(at, `${dice.below(10_000)}`);
    else if (text instanceof XmlText && dice.chance(0.3)) text.format(0, at, { b: dice.pick([true, null]) });
    else text.delete(at, Math.min(dice.below(9), text.length - at));
  };
  const edit = () => {
    const blocks = open.doc.getXmlFragment('blocks');
    const at = dice.below(blocks.length + 1);
    if (dice.chance(0.1)) open.doc.getMap('map').set('n', dice.below(100));
    else if (dice.chance(0.3)) change(open.doc.getText());
    else if (at === blocks.length) blocks.insert(dice.below(at + 1), [new XmlText(`[block ${dice.below(100)}]`)]);
    else if (dice.fraction() < 0.3) blocks.delete(at);
    else change(blocks.get(at) as XmlText);
  };
  const states = [state()];
  for (let [steps, at] = [80, 0]; steps > 0; steps -= 1) {
    const action = dice.pick(['edit', 'edit', 'edit', 'undo', 'undo', 'undo', 'redo', 'reopen'] as const);
    if (action === 'reopen') open = await open.close().then(() => ada.open());
    else if (action === 'edit') {
      await skipTime();
      do edit();
      while (dice.chance(0.4) || state() === states[at]);
      states.splice(++at, states.length, state());
    } else if (states[at + (action === 'undo' ? -1 : 1)]) {
      at += action === 'undo' ? -1 : 1;
      expect([await ada.store[action](), state()], `${action}, ${steps} left`).toEqual([COMPLETE, states[at]]);
    }
  }
});
