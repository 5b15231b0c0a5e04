/** Writes the sample store with the present build, and keeps everything that a user would keep. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { add, assign, increment } from '@gossipstore/core';
import { expect, onTestFinished } from 'vitest';
import { Relay } from '../accounts.js';
import { commandLine, sampleTab, saveSiteData } from './devices.js';
import * as sample from './sample.js';

/** The texts that people keep, and the ids to which they lead. They protect only the sample. */
export type Texts = Record<'link' | 'publicLink' | 'phrase' | 'key' | 'store' | 'owner', string>;

/** Links and accounts contain their relay's address. No other test takes a port below 12,000. */
export const RELAY_PORT = 11_091;

export const CENTURY_MS = 100 * 365 * 24 * 60 * 60 * 1000;

/** Records into a new folder. It fails if the folder exists: a release never changes. */
export async function record(folder: string): Promise<void> {
  mkdirSync(folder);
  const relay = await new Relay({ port: RELAY_PORT }).start();
  onTestFinished(() => relay.destroy());
  const relays = [relay.url];
  const { account, phrase } = await sample.Account.create({ ...relay.device(), name: 'Ada' });
  const ada = await sample.open({ account });
  await writeAlone(ada);
  await changeKeyByRemoval(ada, relay);
  const link = await ada.link({ ttl: Number.POSITIVE_INFINITY });
  const publicLink = await ada.link({ public: true });
  await ada.synced();

  const bensDevice = relay.device();
  const ben = await sample.join(link, { ...bensDevice, memberName: 'Ben' });
  await writeConcurrently(ada, ben);
  await sample.closeWithUnsentWrite(ben);
  cpSync(bensDevice.storage.directory, join(folder, 'node'), { recursive: true });
  writeFileSync(join(folder, 'sample.backup'), new Uint8Array(await (await ada.export()).arrayBuffer()));

  const plain = await sampleTab();
  await plain.evaluate(async (link) => {
    const { join, closeWithUnsentWrite } = globalThis.sample;
    await closeWithUnsentWrite(await join(link, { memberName: 'Cleo' }));
  }, link);
  await saveSiteData(plain, join(folder, 'browser.json.gz'));

  const encrypted = await sampleTab();
  const onEncrypted = await encrypted.evaluateHandle(
    async (options) => {
      const { Account, open, read } = globalThis.sample;
      const account = await Account.signIn(options);
      const store = await open({ account });
      await store.synced();
      await read(store);
      return store;
    },
    { relays, phrase, encrypt: true },
  );

  const file = join(relay.folder, 'sample.redb');
  const key = await commandLine(['join', '--name', 'Bot'], { GOSSIPSTORE_INVITATION: link });
  await commandLine(['get', 'visits', '--file', file], { GOSSIPSTORE_KEY: key });
  writeFileSync(join(folder, 'sample.redb.gz'), gzipSync(readFileSync(file)));

  const texts: Texts = { link, publicLink, phrase, key, store: ada.id, owner: ada.me };
  writeFileSync(join(folder, 'texts.json'), `${JSON.stringify(texts, undefined, 2)}\n`);
  await expect.poll(() => ada.status.mailboxes[0]?.state, { timeout: 45_000 }).toBe('saved');
  await ada.close();
  await account.close();
  await relay.stop();
  // An account would upload the write of a closed store.
  await onEncrypted.evaluate((store) => globalThis.sample.closeWithUnsentWrite(store));
  await saveSiteData(encrypted, join(folder, 'encrypted-browser.json.gz'));
  for (const name of ['identity', 'data'])
    cpSync(join(relay.folder, name), join(folder, 'relay', name), { recursive: true });
}

async function writeAlone(store: sample.Sample) {
  await store.setMany(Object.entries({ ...sample.VALUES, deleted: 1 }));
  await store.set('expiring', 'in a century', { ttl: CENTURY_MS });
  await store.set('expired', 'at once', { ttl: 1 });
  const notes = store.collection('notes');
  const photo = new File([sample.PHOTO], 'tram.txt', { type: 'text/plain' });
  await notes.insert({ id: 'trip', title: 'Lisbon', photo });
  await notes.insert({ id: 'deleted', title: 'Madrid' });
  await type(store, 0, 'tram 28');
  await store.synced();
  await store.delete('deleted');
  await notes.delete('deleted');
}

async function changeKeyByRemoval(store: sample.Sample, relay: Relay) {
  const link = await store.link({ uses: 1 });
  await store.synced();
  const removed = await sample.join(link, { ...relay.device(), memberName: 'Mallory' });
  await expect.poll(() => store.members.get(removed.me)).toBeDefined();
  await removed.close();
  await store.members.remove(removed.me);
}

async function writeConcurrently(ada: sample.Sample, ben: sample.Sample) {
  await ben.disconnect();
  await ada.increment('visits', 1);
  await ben.increment('visits', 2);
  await ada
    .collection('notes')
    .update('trip', { title: 'Porto', likes: increment(2), tags: add('food'), style: assign({ color: 'red' }) });
  await ben
    .collection('notes')
    .update('trip', { title: 'Faro', likes: increment(3), tags: add('sea'), style: assign({ size: 'large' }) });
  await type(ada, 0, 'Take ');
  await type(ben, 'tram 28'.length, ' at nine');
  await ben.reconnect();
  for (const store of [ada, ben]) {
    await expect.poll(() => sample.read(store)).toEqual(sample.CONTENTS);
    await expect.poll(() => store.status.mailboxes[0]?.state, { timeout: 45_000 }).toBe('saved');
  }
}

async function type(store: sample.Sample, position: number, text: string) {
  const editor = await (await store.collection('notes').get('trip'))?.body.open();
  editor?.doc.getText().insert(position, text);
  await editor?.close();
}
