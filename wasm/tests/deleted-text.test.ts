/** Deleted text leaves a document. `notes-model.test.ts` checks that in random schedules. */

import { vector } from '@gossipstore/core/inspect';
import { addMember } from '@gossipstore/core/testing';
import { expect, it, vi } from 'vitest';
import { applyUpdate, Doc, encodeStateAsUpdate, UndoManager, XmlElement, XmlText } from 'yjs';
import { scrubberOf } from '../ts/extensions/yjs/scrubber.js';
import { engineOf, skipTime } from './cards.js';
import { editor, type Notebook, noteOf, schema, storedUpdates, textOf } from './notes.js';
import { errorsOf, failure, imported, meet, member, open, temporaryFolder } from './store.js';

const SECRET = 'code 4711';
const FULL_DISK = { code: 'QuotaExceeded', message: 'the disk is full, so nothing was written' };

const notebook = () => open({ schema, storage: 'memory', relays: [] });
const invite = (store: Notebook) => store.link({ withoutRelays: true });
const hasSecret = async (store: Notebook, id = 'r') => Buffer.concat(await storedUpdates(store, id)).includes(SECRET);

/** Types the secret between two words and deletes it. The document stays open. */
async function typeAndErase(store: Notebook) {
  const open = await editor(store);
  open.text.insert(0, `Door ${SECRET}left`);
  await noteOf(store).then(({ body }) => body.text());
  open.text.delete('Door '.length, SECRET.length);
  return open;
}

/** Records the calls of the engine. With a `refusal`, all writes fail. */
function spyOnCalls(store: Notebook, refusal?: object) {
  const engine = engineOf(store);
  const call = engine.call.bind(engine);
  return vi
    .spyOn(engine, 'call')
    .mockImplementation((request) => (refusal && request.call === 'write' ? Promise.reject(refusal) : call(request)));
}

it('leaves when the document is closed', async () => {
  const store = await notebook();
  await (await typeAndErase(store)).close();
  expect([await hasSecret(store), await textOf(store), store.canUndo]).toEqual([false, 'Door left', false]);
});

it.each(['alone', 'right after the document'])('leaves when the store is closed %s', async (order) => {
  const options = { schema, storage: { directory: temporaryFolder() } };
  const store = await member(options, 's');
  const { close } = await typeAndErase(store);
  await Promise.all([order !== 'alone' && close(), store.close()]);
  const reopened = await member(options, 's');
  expect([await hasSecret(reopened), await textOf(reopened)]).toEqual([false, 'Door left']);
});

it('is not scrubbed by somebody who only looks at it', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  await typeAndErase(ada);
  await meet(ada, ben);
  const before = await vector(ben);
  await (await editor(ben)).close();
  expect(await vector(ben)).toEqual(before);
});

it('reaches no newcomer and no backup, if another member has deleted it and never closed', async () => {
  const ada = await notebook();
  await editor(ada);
  await using ben = await addMember(ada);
  await typeAndErase(ben);
  await meet(ada, ben);
  expect(await hasSecret(ada)).toBe(true);
  await using cleo = await addMember(ada);
  expect([await hasSecret(cleo), await textOf(cleo)]).toEqual([false, 'Door left']);
  await typeAndErase(ben);
  await meet(ada, ben);
  const copy = await imported('copy', await ada.export(), { storage: 'memory', relays: [] });
  expect(await hasSecret(copy as never)).toBe(false);
});

it('leaves all rows of a large collection, and later invitations read only changed documents', async () => {
  const store = await notebook();
  const body = new Doc();
  body.getText().insert(0, SECRET);
  const ids = Array.from({ length: 2_100 }, (_, n) => `${n}`.padStart(4, '0'));
  await store.collection('notes').insertMany(ids.map((id) => ({ id, body })));
  const erased = ['0000', '0999', '1000', '2099'];
  let deletion: Uint8Array | undefined;
  body.once('update', (update) => (deletion = update));
  body.getText().delete(0, 'code '.length);
  const operations = erased.map((id) => ({ append: ['notes', id, 'body', deletion, undefined] })) as never;
  await engineOf(store).call({ call: 'write', operations, isAtomic: true, isUndoable: false, time: 0 });
  expect(await hasSecret(store, '2099')).toBe(true);
  await invite(store);
  for (const id of erased) expect([await hasSecret(store, id), await textOf(store, id)]).toEqual([false, '4711']);
  await invite(store);
  const before = await vector(store);
  const spy = spyOnCalls(store);
  await invite(store);
  expect(spy.mock.calls.filter(([{ call }]) => call === 'document' || call === 'write')).toEqual([]);
  expect(await vector(store)).toEqual(before);
});

it('keeps the typing of a device that was away, also inside the deleted text', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  const adas = await editor(ada);
  adas.text.insert(0, `Door ${SECRET}left`);
  await meet(ada, ben);
  (await editor(ben)).text.insert('Door code'.length, 'on the ');
  adas.text.delete('Door '.length, SECRET.length);
  await adas.close();
  await meet(ada, ben);
  // Both scrub the copy that Ben has made offline.
  await Promise.all([ada.export(), ben.export()]);
  await meet(ada, ben);
  const before = await vector(ada);
  for (const store of [ada, ben]) {
    await store.export();
    expect([await hasSecret(store), await textOf(store)]).toEqual([false, 'Door on the left']);
  }
  await meet(ada, ben);
  expect(await vector(ada)).toEqual(before);
});

it('brings no row back that is deleted meanwhile', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  await typeAndErase(ada);
  await meet(ada, ben);
  await ada.collection('notes').delete('r');
  await ben.export();
  await meet(ada, ben);
  expect([await noteOf(ada), await noteOf(ben), await hasSecret(ben)]).toEqual([undefined, undefined, false]);
  await ada.undo();
  expect(await textOf(ada)).toBe('Door left');
});

it('comes back by the undo of the editor, and by a restore', async () => {
  const store = await notebook();
  const { text } = await editor(store);
  text.insert(0, `Door ${SECRET}`);
  const backup = await store.export();
  const history = new UndoManager(text);
  for (const bringBack of [() => history.undo(), () => store.restore(backup)]) {
    text.delete('Door '.length, SECRET.length);
    await invite(store);
    expect(await hasSecret(store)).toBe(false);
    await bringBack();
    expect([await textOf(store), text.toString()]).toEqual([`Door ${SECRET}`, `Door ${SECRET}`]);
  }
});

it('leaves the time of its row alone, and the redo of a delete', async () => {
  const store = await notebook();
  await typeAndErase(store);
  await textOf(store);
  const { updatedAt } = await noteOf(store);
  await store.collection('notes').delete('r');
  await store.undo();
  await skipTime();
  await invite(store);
  expect([await hasSecret(store), (await noteOf(store)).updatedAt]).toEqual([false, updatedAt]);
  await store.redo();
  expect(await noteOf(store)).toBeUndefined();
});

it('leaves the typing that was concurrent with a delete', async () => {
  const [ada, ben] = [await member({ schema }), await member({ schema })];
  await editor(ada);
  await meet(ada, ben);
  await expect.poll(() => ben.status.network).toBe('offline');
  await typeAndErase(ben);
  await ada.collection('notes').delete('r');
  await meet(ada, ben);
  expect(await hasSecret(ada)).toBe(true);
  await ada.export();
  expect(await hasSecret(ada)).toBe(false);
});

it('fails an invitation on a full disk, but no backup', async () => {
  const store = await notebook();
  const errors = errorsOf(store);
  await typeAndErase(store);
  await textOf(store);
  const spy = spyOnCalls(store, FULL_DISK);
  await failure('QuotaExceeded', () => invite(store));
  expect(spy.mock.calls.filter(([{ call }]) => call === 'changeMembers')).toEqual([]);
  await store.export();
  expect(errors).toMatchObject([FULL_DISK]);
});

it('lets a reader export, who cannot scrub', async () => {
  const ada = await notebook();
  await editor(ada);
  await using ben = await addMember(ada, { role: 'reader' });
  const errors = errorsOf(ben);
  await typeAndErase(ada);
  await expect.poll(() => textOf(ben)).toBe('Door left');
  await ben.export();
  expect(errors).toEqual([]);
});

const CONTENTS: Record<string, (doc: Doc) => () => void> = {
  'text between emojis': (doc) => {
    doc.getText().insert(0, `🚋${SECRET}🚋${SECRET}🚋`);
    return () => [2, 4].map((at) => doc.getText().delete(at, SECRET.length));
  },
  'a link': (doc) => {
    doc.getText().insert(0, 'here', { link: SECRET });
    return () => doc.getText().format(0, 4, { link: null });
  },
  'an embed': (doc) => {
    doc.getText().insertEmbed(0, { image: SECRET });
    return () => doc.getText().delete(0, 1);
  },
  'items of a list': (doc) => {
    doc.getArray('list').push([1, SECRET, 2, new TextEncoder().encode(SECRET)]);
    return () => [3, 1].map((at) => doc.getArray('list').delete(at));
  },
  'a replaced value': (doc) => {
    doc.getMap('map').set('pin', SECRET);
    return () => doc.getMap('map').set('pin', 'none');
  },
  'a block with an attribute': (doc) => {
    const block = new XmlElement('p');
    doc.getXmlFragment('rich').push([block]);
    block.setAttribute('title', SECRET);
    block.push([new XmlText(SECRET)]);
    return () => doc.getXmlFragment('rich').delete(0);
  },
};

it.each(Object.entries(CONTENTS))('scrubs %s, and nothing else', (_, write) => {
  const doc = new Doc();
  const updates: Uint8Array[] = [];
  const erase = write(doc);
  updates.push(encodeStateAsUpdate(doc));
  doc.on('update', (update) => updates.push(update));
  erase();
  const scrubber = scrubberOf(updates);
  const scrubbed = updates.map((update) => scrubber(update) ?? update);
  expect([updates, scrubbed].map((all) => Buffer.concat(all).includes(SECRET))).toEqual([true, false]);
  expect(scrubbed.flatMap((update) => scrubberOf(scrubbed)(update) ?? [])).toEqual([]);
  const copy = new Doc();
  for (const update of scrubbed) applyUpdate(copy, update);
  const contentOf = (doc: Doc) => [
    doc.getText().toDelta(),
    [doc.getArray('list'), doc.getMap('map'), doc.getXmlFragment('rich')].map((type) => type.toJSON()),
  ];
  expect(contentOf(copy)).toEqual(contentOf(doc));
});
