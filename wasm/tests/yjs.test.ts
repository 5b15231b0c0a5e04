/** Yjs documents in a store: whatever an open document has gets stored, and stays. */
import type { GossipStore } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { GossipProvider } from '@gossipstore/core/yjs';
import { expect, it, vi } from 'vitest';
import { applyUpdate, Doc, encodeStateAsUpdate, type Text } from 'yjs';
import { seededRandom, seeds } from './random.js';
import { errorsOf, meet, member, open, temporaryFolder } from './store.js';

async function editor(store: GossipStore, name = 'notes', doc = new Doc()) {
  const provider = new GossipProvider(store, name, doc);
  await provider.whenSynced;
  return { provider, text: doc.getText() };
}

/** Returns the text that a new editor finds. */
async function storedText(store: GossipStore, name = 'notes'): Promise<string> {
  const { provider, text } = await editor(store, name);
  await provider.destroy();
  return text.toString();
}

/** Types enough letters, each as an entry of its own, to cause a compaction. */
async function typeMuch(store: GossipStore, text: Text): Promise<string> {
  for (let n = 0; n < 320; n += 1) {
    text.insert(text.length, 'x');
    await store.get('any');
  }
  return 'x'.repeat(320);
}

it('merges edits of two editors, and keeps them for a third', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  const [ada, ben] = [await editor(store), await editor(store)];
  ada.text.insert(0, 'milk');
  await expect.poll(() => ben.text.toString()).toBe('milk');
  ada.text.insert(0, 'oat ');
  ben.text.insert(4, ' and bread');
  await expect.poll(() => [ada, ben].map(({ text }) => text.toString())).toEqual(Array(2).fill('oat milk and bread'));
  await Promise.all([ada.provider.destroy(), ben.provider.destroy()]);
  expect((await editor(store)).text.toString()).toBe('oat milk and bread');
  expect(store.canUndo).toBe(false);
});

it('does not grow for ever', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  const { provider, text } = await editor(store);
  let most = 0;
  for (let edit = 0; edit < 2_000; edit += 1) {
    if (text.length > 50) text.delete(0, 40);
    text.insert(text.length, `${edit} `);
    await Promise.resolve();
    most = Math.max(most, store.size);
  }
  await provider.destroy();
  expect(most).toBeLessThan(400);
  const bytes = (await store.toArray<Uint8Array>()).reduce((sum, [, update]) => sum + update.length, 0);
  expect(bytes).toBeLessThan(20_000);
  expect((await editor(store)).text.toString()).toBe(text.toString());
});

it('writes an edit again with the next one, if it could not be stored', async () => {
  const store = await open({ relays: [], storage: 'memory' });
  const { provider, text } = await editor(store);
  const full = vi.spyOn(store, 'setMany').mockRejectedValueOnce(new Error('the disk is full'));
  text.insert(0, 'milk');
  await vi.waitFor(() => expect(full).toHaveBeenCalled());
  text.insert(4, ' and bread');
  await provider.destroy();
  expect((await editor(store)).text.toString()).toBe('milk and bread');
});

it('stores content from before it was attached, once', async () => {
  const store = await member();
  const doc = new Doc();
  doc.getText().insert(0, 'Title. ');
  const { provider, text } = await editor(store, 'notes', doc);
  text.insert(7, 'Typed later.');
  await provider.destroy();
  expect(await storedText(store)).toBe('Title. Typed later.');
  const { size } = store;
  await (await editor(store, 'notes', doc)).provider.destroy();
  expect(store.size).toBe(size);
});

it.each([
  ['the store is cleared', (store: GossipStore) => store.clear()],
  ['one entry is deleted', async (store: GossipStore) => store.delete((await store.toArray())[0]?.[0] ?? '')],
  ['one entry is overwritten', async (store: GossipStore) => store.set((await store.toArray())[0]?.[0] ?? '', 1)],
])('stores the open document again if %s by another member', async (_, damage) => {
  const [ada, ben] = [await member(), await member()];
  const { provider, text } = await editor(ada);
  text.insert(0, 'milk');
  await meet(ada, ben);
  await damage(ben);
  await meet(ada, ben);
  text.insert(4, ' and bread');
  await provider.destroy();
  await meet(ada, ben);
  expect(await storedText(ben)).toBe('milk and bread');
});

it.each([5, 2 ** 20])('counts an edit of %i letters at once, and stores it before the store closes', async (length) => {
  const options = { storage: { directory: temporaryFolder() } };
  const store = await member(options, 's');
  const { text } = await editor(store);
  text.insert(0, 'x'.repeat(length));
  expect(store.status.pending).toBe(1);
  await store.close();
  expect(await storedText(await member(options, 's'))).toHaveLength(length);
});

it('stores an edit that is longer than a value, and those after it', async () => {
  const store = await member();
  const { provider, text } = await editor(store);
  text.insert(0, 'x'.repeat(17 * 2 ** 20));
  await store.get('any');
  text.insert(0, 'later');
  await provider.destroy();
  const stored = await storedText(store);
  expect([stored.length, stored.slice(0, 6)]).toEqual([text.length, 'laterx']);
});

it.each([[[255]], [[1, 1, 200]]])('reports the damaged entry %j, and keeps all others', async (bytes) => {
  const store = await member();
  const errors = errorsOf(store);
  const first = await editor(store);
  first.text.insert(0, 'milk');
  await first.provider.destroy();
  await store.set('notes/0', Uint8Array.from(bytes));
  const { provider, text } = await editor(store);
  expect(text.toString()).toBe('milk');
  const typed = await typeMuch(store, text);
  await provider.destroy();
  expect(errors).toMatchObject([{ code: 'ValueCorrupt', message: expect.stringContaining('notes/0') }]);
  expect(await store.has('notes/0')).toBe(true);
  expect(await storedText(store)).toBe(`milk${typed}`);
});

it('keeps documents with nested names apart', async () => {
  const store = await member();
  const child = await editor(store, 'notes/2026');
  child.text.insert(0, 'child');
  await child.provider.destroy();
  const parent = await editor(store);
  const typed = await typeMuch(store, parent.text);
  await parent.provider.destroy();
  expect([await storedText(store), await storedText(store, 'notes/2026')]).toEqual([typed, 'child']);
});

it('keeps an update through compactions while it waits for an earlier one', async () => {
  const [ada, ben] = [await member(), await member()];
  const early = await editor(ben);
  early.text.insert(0, 'first ');
  await ben.get('any');
  const [[key, first]] = (await ben.toArray()) as [[string, Uint8Array]];
  early.text.insert(6, 'second');
  await early.provider.destroy();
  await ben.delete(key);
  await meet(ada, ben);
  const { provider, text } = await editor(ada);
  await typeMuch(ada, text);
  await provider.destroy();
  await ada.set(key, first);
  expect(await storedText(ada)).toContain('first second');
});

it('reports a write that fails, and rejects `destroy` if edits are not stored', async () => {
  const store = await member();
  const errors = errorsOf(store);
  const { provider, text } = await editor(store);
  await store.close();
  text.insert(0, 'milk');
  await expect.poll(() => errors).toMatchObject([{ code: 'Closed' }]);
  await expect(provider.destroy()).rejects.toMatchObject({ code: 'Closed' });
});

it('skips cursors that it cannot read, and shows others again when their tab returns', async () => {
  const [ada, ben, eve] = [await member(), await member(), await member()];
  const errors = errorsOf(ada);
  eve.presence.channel('yjs/notes').set(null);
  await connect(ada, eve);
  await expect.poll(() => ada.presence.channel('yjs/notes').others).toHaveLength(1);
  const [mine, theirs] = [(await editor(ada)).provider, (await editor(ben)).provider];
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
  await Promise.all([mine.destroy(), theirs.destroy()]);
});

it.each([
  ['#30bced33', true],
  ['hsl(120deg 50% 50% / .5)', true],
  ['red;position:fixed;inset:0', false],
  ['url(//a.test)', false],
  [['red;inset:0'], false],
])('shows a cursor of the colour %j under the name of its member', async (color, isKept) => {
  const [ada, eve] = [await member(), await member()];
  await eve.members.setName('Eve');
  await connect(ada, eve);
  await expect.poll(() => ada.members.get(eve.me)?.name).toBe('Eve');
  const [mine, theirs] = [(await editor(ada)).provider, (await editor(eve)).provider];
  const colours = { color, colorLight: color };
  theirs.awareness.setLocalStateField('user', { name: 'Ben', ...colours });
  const user = { name: 'Eve', ...(isKept && colours) };
  await expect.poll(() => mine.awareness.getStates().get(theirs.doc.clientID)).toEqual({ user });
  await Promise.all([mine.destroy(), theirs.destroy()]);
});

it.each(seeds(4))('ends with all edits of all editors, whatever happens to the entries (seed %i)', async (seed) => {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]) => items[Math.floor(random() * items.length)] as T;
  const stores = [await member(), await member(), await member()];
  const model = new Doc();
  const editors = stores.map((store) => {
    errorsOf(store);
    const doc = new Doc();
    doc.on('afterTransaction', ({ local }) => local && applyUpdate(model, encodeStateAsUpdate(doc)));
    doc.getText().insert(0, 'template ');
    return { store, text: doc.getText(), provider: new GossipProvider(store, 'notes', doc) };
  });
  for (let step = 0; step < 700; step += 1) {
    const one = pick(editors);
    const { store, text } = one;
    const roll = random();
    if (roll < 0.7) text.insert(Math.floor(random() * text.length), `${step} `);
    else if (roll < 0.9) text.delete(Math.floor(random() * text.length), Math.min(text.length, 1));
    else if (roll < 0.95) await meet(store, pick(stores.filter((other) => other !== store)));
    else if (roll < 0.96) void store.set(`notes/${step}`, Uint8Array.of(255));
    else if (roll < 0.965) void store.clear();
    else if (roll < 0.98) await store.delete(pick(await store.toArray())?.[0] ?? 'any');
    else {
      await one.provider.destroy();
      text.insert(0, 'detached ');
      one.provider = new GossipProvider(store, 'notes', one.provider.doc);
    }
    if (random() < 0.8) await store.get('any');
  }
  const [hub, ...others] = stores as [GossipStore, ...GossipStore[]];
  for (const other of others) await connect(hub, other);
  const expected = model.getText().toString();
  await expect.poll(() => editors.map(({ text }) => text.toString())).toEqual(stores.map(() => expected));
  await expect.poll(() => storedText(hub)).toBe(expected);
  await Promise.all(editors.map(({ provider }) => provider.destroy()));
});
