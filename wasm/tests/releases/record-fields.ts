/** Writes the store with every kind of field, an account with a past, and two tabs. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { add, assign, GossipStore, increment, remove } from '@gossipstore/core';
import type { Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { Relay } from '../accounts.js';
import { anotherTab, sampleTab, saveSiteData } from './devices.js';
import * as fields from './fields.js';
import { CENTURY_MS, RELAY_PORT } from './record.js';
import { Account } from './sample.js';

/** They protect only the sample. */
export type FieldsTexts = Record<'link' | 'phrase', string>;

/** The list of the account, after a lock-out that has reached all its stores. */
export const STORES = [
  { name: 'fields', title: 'Every field', hidden: false, left: false, remains: false, exposed: false },
  { name: 'hidden', title: undefined, hidden: true, left: false, remains: false, exposed: false },
];

/** Returns the stores of an account in the order of {@link STORES}. */
export function storesOf(account: Account) {
  return account.stores.current.toSorted((one, other) => one.name.localeCompare(other.name));
}

/** Records into a new folder. It fails if the folder exists: a release never changes. */
export async function recordFields(folder: string): Promise<void> {
  mkdirSync(folder);
  const relay = await new Relay({ port: RELAY_PORT }).start();
  onTestFinished(() => relay.destroy());
  const { account, phrase } = await Account.create({ ...relay.device(), name: 'Ada' });
  const ada = await fields.open({ account });
  const hidden = await GossipStore.open('hidden', { account });
  await hidden.synced();
  await hidden.close();
  expect((await account.signOutOthers({ phrase })).failed).toEqual([]);
  await account.hide('hidden');
  await writeAlone(ada);
  const link = await ada.link({ ttl: Number.POSITIVE_INFINITY });
  await ada.synced();
  const ben = await fields.join(link, { ...relay.device(), memberName: 'Ben' });
  await writeConcurrently(ada, ben);
  await ben.close();
  writeFileSync(join(folder, 'fields.backup.gz'), gzipSync(await (await ada.export()).arrayBuffer()));
  await saveSiteData(await writeInTwoTabs(link), join(folder, 'two-tabs.json.gz'));

  const texts: FieldsTexts = { link, phrase };
  writeFileSync(join(folder, 'texts.json'), `${JSON.stringify(texts, undefined, 2)}\n`);
  await expect.poll(() => storesOf(account)).toMatchObject(STORES);
  await expect.poll(() => ada.status.mailboxes[0]?.state, { timeout: 45_000 }).toBe('saved');
  await ada.close();
  await account.upload();
  await account.close();
  await relay.stop();
  for (const name of ['identity', 'data'])
    cpSync(join(relay.folder, name), join(folder, 'relay', name), { recursive: true });
}

async function writeAlone(store: fields.Fields) {
  const [cards, items] = [store.collection('cards'), store.collection('items')];
  const write = async (id: string, initial: object, ...updates: Record<string, unknown>[]) => {
    await cards.insert({ id, ...initial });
    for (const changes of updates) await cards.update(id, changes);
  };
  const undone = async (change: () => Promise<void>) => {
    // Changes within half a second are one step.
    await setTimeout(600);
    await change();
    await store.undo();
  };
  const file = (text: string) => new File([text], `${text}.txt`);
  await store.setTitle('Every field');
  await store.set('video', new File([fields.VIDEO], 'tram.txt'));
  const { LONG } = fields;
  const date = new Date(1_800_000_000_000);
  await write(
    'values',
    { kept: LONG, shortened: LONG, gone: LONG, date },
    { shortened: 'short', gone: undefined, added: true },
  );
  await write('replaced', { title: 'milk', note: 'soon' }, { title: 'tea', note: undefined });
  const increments = { initial: increment(2), added: increment(4), reset: increment(4), undone: increment(2) };
  await write('counters', { initial: 10 }, increments, { reset: 7 }, { reset: increment(1) });
  await undone(() => cards.update('counters', { undone: increment(5) }));
  const elements = { tags: add('c'), numbers: add(1.5, 2), emptied: add('x') };
  await write('sets', { tags: new Set(['a', 'b']) }, elements, { tags: remove('a') }, { emptied: remove('x') });
  await write(
    'objects',
    { style: { color: 'yellow', font: 'serif', size: 1 } },
    { style: assign({ color: 'red', font: undefined }), replaced: { a: 0, b: 2 } },
    { replaced: assign({ a: 1 }) },
  );
  // In the sample of 9de12669, `front` was inserted inside its object.
  const album = assign({ front: file('front'), back: file('back') });
  await write('files', { photo: file('photo'), album: { name: 'trams' } }, { album });
  await write('restored', { title: 'back' }, { likes: increment(3), style: assign({ color: 'blue' }) });
  await undone(() => cards.delete('restored'));
  await write('deleted', { title: 'in time' });
  await cards.insert({ id: 'seeded', title: 'example', done: false }, { ifMissing: true });
  await cards.update('seeded', { title: 'own' });
  await cards.upsert('upserted', { title: 'created' });
  await cards.insert({ id: 'expiring', title: 'in a century' }, { ttl: CENTURY_MS });
  await items.insertMany([{ id: 'milk' }, { id: 'salt' }]);
  await items.update('milk', { stock: increment(-3), labels: add('cold') });
}

async function writeConcurrently(ada: fields.Fields, ben: fields.Fields) {
  const [adas, bens] = [ada.collection('cards'), ben.collection('cards')];
  await ben.disconnect();
  await bens.update('counters', { initial: increment(3) });
  await bens.update('objects', { added: assign({ side: 'right' }) });
  await bens.update('deleted', { title: 'too late' });
  await adas.delete('deleted');
  await adas.update('objects', { added: assign({ side: 'left' }) });
  await ben.reconnect();
  for (const store of [ada, ben]) {
    await expect.poll(() => fields.read(store)).toEqual(fields.CONTENTS);
    await expect.poll(() => store.status.mailboxes[0]?.state, { timeout: 45_000 }).toBe('saved');
  }
}

/** Returns a tab whose profile has the store, with an unsent write of each tab in a checkpoint. */
async function writeInTwoTabs(link: string): Promise<Page> {
  const first = await sampleTab();
  const leader = await first.evaluateHandle(async (link) => {
    const store = await globalThis.sample.fields.join(link, { memberName: 'Cleo' });
    await globalThis.sample.fields.read(store);
    return store;
  }, link);
  const follower = await (await anotherTab(first)).evaluateHandle(() => globalThis.sample.fields.open({}));
  await leader.evaluate((store) => store.disconnect());
  await leader.evaluate((store) => store.set('tab 1', 1));
  await follower.evaluate((store) => store.set('tab 2', 2));
  await expect.poll(() => first.evaluate(countCommits)).toBe(0);
  await follower.evaluate((store) => store.close());
  await leader.evaluate((store) => store.close());
  return first;
}

/** Returns the number of commits with events, which is 0 after a checkpoint. It runs in a page. */
async function countCommits(): Promise<number> {
  const result = <T>(request: IDBRequest<T>) =>
    new Promise<T>((resolve) => request.addEventListener('success', () => resolve(request.result)));
  const database = await result(indexedDB.open('gossipstore/fields'));
  const journal = IDBKeyRange.bound(Uint8Array.of(1), Uint8Array.of(2));
  const commits = await result(database.transaction('records').objectStore('records').getAll(journal));
  database.close();
  // A fence has only its checksum.
  return commits.filter(({ byteLength }) => byteLength > 16).length;
}
