/** Documents as fields, by examples. `notes-model.test.ts` checks random schedules. */
import { GossipStore } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { addMember, connect } from '@gossipstore/core/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Awareness, encodeAwarenessUpdate } from 'y-protocols/awareness';
import { Doc, type Text, XmlElement, XmlText, Map as YMap } from 'yjs';
import { Relay } from './accounts.js';
import { engineOf, skipTime } from './cards.js';
import { editor, type Notebook, noteOf, schema, storedUpdates, textOf } from './notes.js';
import { errorsOf, failure, lastingStorage, meet, member, open } from './store.js';

const CURSORS = '\0notes\0r\0body';

const notebook = () => member({ schema });

/** Types enough letters, each as an update of its own, to cause compactions. */
async function typeMuch(store: Notebook, text: Text): Promise<string> {
  for (let n = 0; n < 320; n += 1) {
    text.insert(text.length, 'x');
    await noteOf(store);
  }
  return 'x'.repeat(320);
}

function paragraph(text: string): XmlElement {
  const element = new XmlElement('paragraph');
  element.insert(0, [new XmlText(text)]);
  return element;
}

it('merges the edits of two editors, which change the version and are no undo step', async () => {
  const store = await notebook();
  const [ada, ben] = [await editor(store), await editor(store)];
  expect((await noteOf(store)).body.version).toBe('');
  ada.text.insert(0, 'milk');
  await expect.poll(() => ben.text.toString()).toBe('milk');
  const { body } = await noteOf(store);
  ada.text.insert(0, 'oat ');
  ben.text.insert(4, ' and bread');
  expect([await body.text(), store.canUndo]).toEqual(['oat milk and bread', false]);
  expect((await noteOf(store)).body.version).not.toBe(body.version);
});

it('takes a `Y.Doc` as it is at the insert, and gives a line of text for each block', async () => {
  const store = await notebook();
  const body = new Doc();
  body.getXmlFragment().insert(0, ['Soup', '', 'Salad'].map(paragraph));
  const inserted = store.collection('notes').insertMany(Array.from({ length: 5_000 }, () => ({ body })));
  body.getXmlFragment().delete(0);
  expect(await textOf(store, (await inserted).at(-1))).toBe('Soup\nSalad');
});

it('does not grow for ever', async () => {
  const store = await notebook();
  const { text } = await editor(store);
  for (let edit = 0; edit < 1_000; edit += 1) {
    if (text.length > 50) text.delete(0, 40);
    text.insert(text.length, `${edit} `);
    expect((await storedUpdates(store)).length).toBeLessThan(110);
  }
  expect((await storedUpdates(store)).reduce((sum, { length }) => sum + length, 0)).toBeLessThan(5_000);
  expect(await textOf(store)).toBe(text.toString());
});

it.each([5, 2 ** 20])('stores an edit of %i letters before the store closes', async (length) => {
  const options = { schema, storage: lastingStorage(), cache: { maxItems: 1 } };
  const store = await member(options, 's');
  const { text, signal } = await editor(store);
  text.insert(0, 'x'.repeat(length));
  await store.close();
  expect(signal.reason).toMatchObject({ code: 'Closed' });
  expect(await textOf(await member(options, 's'))).toHaveLength(length);
});

it('writes an edit again that a full disk has refused, and is not saved meanwhile', async () => {
  const store = await notebook();
  const errors = errorsOf(store);
  const { text, close } = await editor(store);
  await connect(store, await notebook());
  await store.synced();
  vi.spyOn(engineOf(store), 'call').mockRejectedValueOnce({ code: 'QuotaExceeded', message: 'the disk is full' });
  text.insert(0, 'milk');
  await new Promise((resolve) => store.addEventListener('error', resolve));
  expect([await textOf(store), store.status.sync]).toEqual(['', 'blocked']);
  text.insert(4, ' and bread');
  await close();
  expect([await textOf(store), errors]).toMatchObject(['milk and bread', [{ code: 'QuotaExceeded' }]]);
});

it('goes on when an edit that was too long is deleted', async () => {
  const store = await notebook();
  const errors = errorsOf(store);
  const { text, close } = await editor(store);
  text.insert(0, 'x'.repeat(17 * 2 ** 20));
  await expect.poll(() => errors).toMatchObject([{ code: 'TooLarge' }]);
  text.delete(1, text.length - 1);
  await close();
  expect(await textOf(store)).toBe('x');
});

it.each(['synced', 'forget', 'close'] as const)('rejects `%s` while an edit cannot be stored', async (method) => {
  const store = await GossipStore.open(`unsaved ${method}`, { schema, storage: 'memory', relays: [] });
  errorsOf(store);
  (await editor(store)).text.insert(0, 'x'.repeat(17 * 2 ** 20));
  await failure('TooLarge', () => store[method]());
  expect(store.status.sync).toBe('blocked');
  await failure('TooLarge', () => store.close());
});

it.each(['forget', 'leave', 'adopt'] as const)(
  'rejects `%s` while another opening cannot store an edit',
  async (method) => {
    const relay = await new Relay().start();
    onTestFinished(() => relay.destroy());
    const device = relay.device();
    const store = await GossipStore.join(await (await open(relay.device())).link(), { ...device, schema });
    onTestFinished(() => store.close());
    errorsOf(store);
    await store.synced();
    const { text } = await editor(store);
    text.insert(0, 'x'.repeat(17 * 2 ** 20));
    await failure('TooLarge', () => store.synced());
    const other = await open(device, store.name);
    const account = method === 'adopt' ? (await Account.create(device)).account : undefined;
    onTestFinished(() => account?.close());
    const remove = () => (method === 'adopt' ? account?.adopt(store.name) : other[method]());
    expect((await failure('UnsavedWrites', remove)).message).toContain('an edit that cannot be stored');
    text.delete(1, text.length - 1);
    await store.synced();
    await remove();
    expect(store.signal.reason).toMatchObject({ code: 'Forgotten' });
  },
);

it.each([
  ['close', 'TooLarge'],
  ['upload', 'UnsavedWrites'],
  ['signOut', 'UnsavedWrites'],
] as const)('rejects `%s` of an account while an edit cannot be stored', async (method, code) => {
  const { account } = await Account.create({ storage: 'memory', relays: [] });
  const store = await GossipStore.open('notes', { schema, account });
  errorsOf(store);
  (await editor(store)).text.insert(0, 'x'.repeat(17 * 2 ** 20));
  await failure(code, () => account[method]());
  expect(account.status).toBe(method === 'close' ? 'closed' : 'signed-in');
  await account.close().catch(() => {});
});

it.each([[[255]], [[1, 1, 200]]])('reports the damaged update %j, and keeps it and all others', async (bytes) => {
  const store = await notebook();
  const errors = errorsOf(store);
  const { text } = await editor(store);
  const operations = [{ append: ['notes', 'r', 'body', Uint8Array.from(bytes), undefined] }] as never;
  await engineOf(store).call({ call: 'write', operations, isAtomic: true, isUndoable: false, time: 0 });
  expect(await typeMuch(store, text)).toBe(await textOf(store));
  expect(errors).toMatchObject([{ code: 'ValueCorrupt' }]);
  expect(await storedUpdates(store)).toContainEqual(Uint8Array.from(bytes));
});

it('lets a reader follow until the row is deleted, and reports later edits', async () => {
  const ada = await open({ schema, storage: 'memory', relays: [] });
  const writing = await editor(ada);
  await using ben = await addMember(ada, { role: 'reader' });
  const errors = errorsOf(ben);
  const reading = await editor(ben);
  writing.text.insert(0, 'hello');
  await expect.poll(() => reading.text.toString()).toBe('hello');
  await ada.clear({ everywhere: true });
  await expect.poll(() => reading.signal.reason).toMatchObject({ code: 'NoSuchRow' });
  expect(errors).toEqual([]);
  reading.text.insert(0, 'late');
  expect(errors).toMatchObject([{ code: 'NoSuchRow' }]);
});

it('stores the refused edits of a reader as soon as it may write', async () => {
  const ada = await open({ schema, storage: 'memory', relays: [] });
  await editor(ada);
  await using ben = await addMember(ada, { role: 'reader' });
  const errors = errorsOf(ben);
  (await editor(ben)).text.insert(0, 'early');
  await expect.poll(() => errors).toMatchObject([{ code: 'NotAllowed' }]);
  expect(ben.status).toMatchObject({ sync: 'blocked', storage: { unsaved: 1 } });
  await ada.members.setRole(ben.me, 'writer');
  await expect.poll(() => textOf(ada)).toBe('early');
});

it('counts an edit and a file as unsaved until they are durable', async () => {
  const store = await open({ schema, storage: lastingStorage(), relays: [] });
  const { text, close } = await editor(store);
  const addPhoto = () => store.collection('notes').insert({ photo: new Blob(['pixels']) });
  const type = () => {
    text.insert(0, 'milk');
    return close();
  };
  for (const write of [addPhoto, type]) {
    const durable = write();
    expect(store.status.storage.unsaved).toBe(1);
    await durable;
    await expect.poll(() => store.status.storage.unsaved).toBeUndefined();
  }
});

it('lists typing that was concurrent with a delete', async () => {
  const [ada, ben] = [await notebook(), await notebook()];
  (await editor(ada)).text.insert(0, 'milk');
  await meet(ada, ben);
  await expect.poll(() => ben.status.network).toBe('offline');
  (await editor(ben)).text.insert(4, '!');
  await ada.collection('notes').delete('r');
  await meet(ada, ben);
  const [conflict] = await ada.collection('notes').conflicts();
  expect([conflict?.deleted, await conflict?.fields.body?.[0]?.value.text()]).toEqual([true, 'milk!']);
});

it('expires with its row', async () => {
  const store = await notebook();
  await store.collection('notes').insert({ id: 'r' }, { ttl: 600_000 });
  const { text, signal } = await editor(store);
  await typeMuch(store, text);
  await skipTime(700_000);
  await store.set('wake', 1);
  await expect.poll(() => signal.aborted).toBe(true);
  expect(await storedUpdates(store)).toEqual([]);
});

it('is restored once, and only with its schema', async () => {
  const store = await notebook();
  const { doc } = await editor(store);
  const [blocks, shapes] = [doc.getXmlFragment('blocks'), doc.getArray('shapes')];
  blocks.insert(0, [paragraph('Soup')]);
  const backup = await store.export();
  blocks.delete(0);
  blocks.insert(0, [paragraph('Salad')]);
  shapes.push([1, new YMap([['x', 1]])]);
  const untyped = await open({ storage: 'memory' }, store.name);
  expect(await untyped.restore(backup)).toEqual({ written: 0, deleted: 0, unreverted: 1 });
  expect(await store.restore(backup)).toEqual({ written: 1, deleted: 0, unreverted: 0 });
  expect(await store.restore(backup)).toEqual({ written: 0, deleted: 0, unreverted: 0 });
  expect([await textOf(store), blocks.length, shapes.length]).toEqual(['Soup', 2, 0]);
});

it('is written back, but never replaced', async () => {
  const store = await notebook();
  const notes = store.collection('notes');
  await notes.insertMany([{ id: 'r' }, { id: 'other' }]);
  const note = await noteOf(store);
  await notes.form(note).save({ ...note, title: 'a' });
  for (const body of [note.body, new Doc(), 'text', undefined])
    await failure('InvalidRow', () => notes.update('other', { body } as never));
  await failure('InvalidRow', () => notes.insert({ body: 'text' as never }));
  await notes.delete('r');
  for (const call of [
    () => note.body.text(),
    () => note.body.open(),
    () => notes.insert(note),
    () => notes.upsert('r', { body: note.body }),
  ])
    await failure('NoSuchRow', call);
});

it.each(['collection', 'transaction'])(
  'fills only a new row by the upsert of a %s, and once for two devices',
  async (kind) => {
    const upsert = (store: Notebook, title: string, text: string) => {
      const body = new Doc();
      body.getText().insert(0, text);
      if (kind === 'collection') return store.collection('notes').upsert('r', { title, body });
      return store.transaction((tx) => void tx.collection('notes').upsert('r', { title, body }));
    };
    const [ada, ben] = [await notebook(), await notebook()];
    for (const store of [ada, ben]) await upsert(store, 'Soup', 'leeks');
    await meet(ada, ben);
    await upsert(ben, 'Stew', 'beans');
    await meet(ada, ben);
    for (const store of [ada, ben]) {
      expect([(await noteOf(store)).title, await textOf(store)]).toEqual(['Stew', 'leeks']);
    }
    await failure('InvalidRow', () => ada.collection('notes').upsert('new', { body: 'text' as never }));
    expect(await noteOf(ada, 'new')).toBeUndefined();
  },
);

it('skips cursors that it cannot read, and shows others again when their tab returns', async () => {
  const [ada, ben, eve] = [await notebook(), await notebook(), await notebook()];
  const errors = errorsOf(ada);
  eve.presence.channel(CURSORS).set(null);
  await connect(ada, eve);
  await expect.poll(() => ada.presence.channel(CURSORS).others.current).toHaveLength(1);
  const [mine, theirs] = [await editor(ada), await editor(ben)];
  theirs.awareness.setLocalState({ name: 'Ben' });
  // Yjs would renew the state after 15 seconds, which would hide the fault.
  clearInterval(theirs.awareness._checkInterval);
  const shown = () => mine.awareness.getStates().get(theirs.doc.clientID);
  for (let visit = 0; visit < 2; visit += 1) {
    const separate = await connect(ada, ben);
    await expect.poll(shown).toEqual({ name: 'Ben' });
    separate();
    await expect.poll(shown).toBeUndefined();
  }
  expect(errors).toMatchObject([{ code: 'ValueCorrupt' }]);
  await Promise.all([mine.close(), theirs.close()]);
});

it.each(['own', 'other', 'smuggled'])('lets no member set the cursor of another (%s)', async (kind) => {
  const [ada, ben, eve] = [await notebook(), await notebook(), await notebook()];
  errorsOf(ada);
  const [mine, theirs] = [await editor(ada), await editor(ben)];
  mine.awareness.setLocalState({ name: 'Ada' });
  theirs.awareness.setLocalState({ name: 'Ben' });
  await connect(ada, ben);
  const names = () => [...mine.awareness.getStates().values()].map(({ name }) => name);
  await expect.poll(names).toEqual(['Ada', 'Ben']);

  const victim = (kind === 'own' ? mine : theirs).doc.clientID;
  const forger = new Awareness(Object.assign(new Doc(), { clientID: victim }));
  onTestFinished(() => forger.destroy());
  // The greater clock wins in Yjs.
  for (let clock = 0; clock < 9; clock += 1) forger.setLocalState({ name: 'Eve' });
  forger.meta.set(7, { clock: 1, lastUpdated: 0 });
  const update = encodeAwarenessUpdate(forger, kind === 'smuggled' ? [7, victim] : [victim]);
  eve.presence.channel(CURSORS).set({ update });
  await connect(ada, eve);
  await expect.poll(() => ada.presence.channel(CURSORS).others.current).toHaveLength(2);
  // Hers is shown as a third one, unless it has several states.
  expect(names()).toEqual(kind === 'smuggled' ? ['Ada', 'Ben'] : ['Ada', 'Ben', 'Eve']);
  await Promise.all([mine.close(), theirs.close()]);
});

it.each([
  ['#30bced33', true],
  ['hsl(120deg 50% 50% / .5)', true],
  ['red;position:fixed;inset:0', false],
  ['url(//a.test)', false],
  [['red;inset:0'], false],
])('shows a cursor of the colour %j under the name of its member', async (color, isKept) => {
  const [ada, eve] = [await notebook(), await notebook()];
  await eve.members.setName('Eve');
  await connect(ada, eve);
  await expect.poll(() => ada.members.get(eve.me)?.name).toBe('Eve');
  const [mine, theirs] = [await editor(ada), await editor(eve)];
  const colours = { color, colorLight: color };
  theirs.awareness.setLocalStateField('user', { name: 'Ben', ...colours });
  const user = { name: 'Eve', ...(isKept && colours) };
  await expect.poll(() => mine.awareness.getStates().get(theirs.doc.clientID)).toEqual({ user });
  await Promise.all([mine.close(), theirs.close()]);
});

it('keeps the text that is typed right after `disconnect` in a row that is deleted and restored', async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const ada = await GossipStore.open('notes', { ...relay.device(), schema });
  const ben = await GossipStore.join(await ada.link(), { ...relay.device(), schema });
  for (const store of [ada, ben]) onTestFinished(() => store.close());
  const adas = await editor(ada);
  const backup = await ada.export();
  adas.text.insert(0, 'after the backup');
  await adas.close();
  await expect.poll(() => textOf(ben)).toBe('after the backup');
  await expect.poll(() => ben.status.peers).toHaveLength(1);

  const bens = await editor(ben);
  await ben.disconnect();
  bens.text.insert(bens.text.length, ', offline');
  await bens.close();
  await ada.collection('notes').delete('r');
  await ada.restore(backup);
  await ben.reconnect();
  await expect.poll(() => textOf(ada)).toContain(', offline');
});

it('reads a paragraph with inline nodes as one line', async () => {
  const body = new Doc();
  const paragraph = (...children: (string | [name: string])[]) => {
    const element = new XmlElement('paragraph');
    element.push(children.map((child) => (typeof child === 'string' ? new XmlText(child) : new XmlElement(child[0]))));
    return element;
  };
  body
    .getXmlFragment('default')
    .push([paragraph('Ask ', ['mention'], 'today'), paragraph('one', ['hardBreak'], 'two')]);
  const store = await member({ schema });
  await store.collection('notes').insert({ id: 'r', body });
  expect(await textOf(store)).toBe('Ask today\none\ntwo');
});

it('goes on after a `RangeError` of an observer', async () => {
  const store = await notebook();
  const [ada, ben] = [await editor(store), await editor(store)];
  const observer = vi.fn(() => {
    throw new RangeError('Position 5 out of range');
  });
  ben.text.observe(observer);
  ada.text.insert(0, 'milk');
  await vi.waitFor(() => expect(observer).toHaveBeenCalled());
  expect(await textOf(store)).toBe('milk');
});

it('restores the format of an embed', async () => {
  const store = await notebook();
  const { text } = await editor(store);
  text.insertEmbed(0, { image: 'x' });
  const backup = await store.export();
  text.format(0, 1, { link: 'y' });
  await store.restore(backup);
  expect(text.toDelta()).toEqual([{ insert: { image: 'x' } }]);
});

it('follows a tab that opens the document again without a withdrawal', async () => {
  const [ada, ben] = [await notebook(), await notebook()];
  const [mine, first, second] = [await editor(ada), await editor(ben), await editor(ben)];
  await connect(ada, ben);
  const shown = () => [...mine.awareness.getStates().values()];
  for (let at = 0; at < 5; at += 1) first.awareness.setLocalState({ at });
  await expect.poll(shown).toContainEqual({ at: 4 });
  second.awareness.setLocalState({ at: 'new' });
  await expect.poll(shown).toContainEqual({ at: 'new' });
});
