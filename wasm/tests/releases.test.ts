/**
 * This build opens everything that each release has written. Those files are in `vectors/releases`,
 * and never change. `GOSSIPSTORE_RECORD_RELEASE=<folder>` adds those of the present formats.
 */
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, inflateRawSync } from 'node:zlib';
import { add, assign, increment } from '@gossipstore/core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { presentFormats } from '../../scripts/format-versions.ts';
import { Relay } from './accounts.js';
import { storedUpdates } from './notes.js';
import { commandLine, sampleTab } from './releases/devices.js';
import * as fields from './releases/fields.js';
import { RELAY_PORT, record, type Texts } from './releases/record.js';
import { type FieldsTexts, recordFields, STORES, storesOf } from './releases/record-fields.js';
import * as sample from './releases/sample.js';

const RELEASES = join(import.meta.dirname, 'vectors', 'releases');

let relay: Relay;

/** Starts a relay on a copy of the recorded folder before each test. */
function useRelayOf(folder: string) {
  beforeEach(async () => {
    relay = new Relay({ port: RELAY_PORT });
    cpSync(join(folder, 'relay'), relay.folder, { recursive: true });
    chmodSync(join(relay.folder, 'identity'), 0o600);
    await relay.start();
  });
  afterEach(() => relay.destroy());
}

/** Returns a backup with the text of each compressed chunk that begins near its start. */
function inflated(backup: Buffer): Buffer {
  const texts = Array.from({ length: 1_000 }, (_, at) => {
    try {
      return inflateRawSync(backup.subarray(at));
    } catch {
      return Buffer.of();
    }
  });
  return Buffer.concat([backup, ...texts]);
}

describe.runIf(process.env.GOSSIPSTORE_RECORD_RELEASE)('records', { timeout: 180_000 }, () => {
  const folder = join(RELEASES, `${process.env.GOSSIPSTORE_RECORD_RELEASE}`);
  it('the sample', async () => {
    await record(folder);
    writeFileSync(join(folder, 'formats.txt'), presentFormats());
  });
  it('every kind of field', () => recordFields(join(folder, 'fields')));
});

it('has a sample of the present formats', () => {
  const lists = readdirSync(RELEASES).map((release) => join(RELEASES, release, 'formats.txt'));
  const recorded = lists.filter(existsSync).map((list) => readFileSync(list, 'utf8'));
  expect(recorded, 'see "Formats" in CONTRIBUTING.md').toContain(presentFormats());
});

describe.each(readdirSync(RELEASES))('the sample of %s', (release) => {
  const path = (name: string) => join(RELEASES, release, name);
  const unzip = (name: string) => gunzipSync(readFileSync(path(name)));
  const texts: Texts = JSON.parse(readFileSync(path('texts.json'), 'utf8'));
  const contents = structuredClone(sample.CONTENTS);
  // Its writes do not name the initial value that they replace; see CHANGELOG.md.
  if (release === '9de12669') contents.notes[0]?.titles.splice(1, 0, 'Lisbon');
  useRelayOf(path(''));

  async function expectContentsAndClose(store: sample.Sample) {
    expect(await sample.read(store)).toEqual(contents);
    await store.close();
  }

  /** Checks that a newcomer finds the sample in the mailbox, with the unsent write of a member. */
  async function expectUploadedBy(name: string) {
    const store = await sample.join(texts.link, relay.device());
    expect(store.members.get((await store.get('unsent')) as string)?.name).toBe(name);
    await expectContentsAndClose(store);
  }

  it('joins by a link, and reads members, data and files from the mailbox', async () => {
    const store = await sample.join(texts.link, { storage: relay.device().storage, memberName: 'New' });
    expect(store.id).toBe(texts.store);
    expect(await store.get('unsent')).toBeUndefined();
    const members = store.members.current.map(({ name, role }) => `${name}: ${role}`);
    expect(members.sort()).toEqual(['Ada: admin', 'Ben: writer', 'Bot: writer', 'Cleo: writer', 'New: writer']);
    await expectContentsAndClose(store);
  });

  it('keeps all data in the mailbox after the first write of a newcomer', async () => {
    const first = await sample.join(texts.link, { ...relay.device(), memberName: 'New' });
    await first.set('unsent', first.me);
    await first.synced();
    await first.close();
    await expectUploadedBy('New');
  });

  it('reads by a public link', async () => {
    await expectContentsAndClose(await sample.join(texts.publicLink, {}));
  });

  it('signs in by a phrase', async () => {
    const account = await sample.Account.signIn({ ...relay.device(), phrase: texts.phrase });
    const store = await sample.open({ account });
    await store.synced();
    expect([account.name, store.id, store.me]).toEqual(['Ada', texts.store, texts.owner]);
    await expectContentsAndClose(store);
    await account.close();
  });

  it('imports a backup', async () => {
    const store = await sample.open({ relays: [], storage: 'memory' });
    await store.import(readFileSync(path('sample.backup')));
    await expectContentsAndClose(store);
  });

  it('leaves the replaced first values of its rows out of the next backup', async () => {
    await using store = await sample.open({ relays: [], storage: 'memory' });
    await store.import(readFileSync(path('sample.backup')));
    const exported = async () => inflated(Buffer.from(await (await store.export()).arrayBuffer()));
    // In the first release it is one of the titles in conflict.
    expect((await exported()).includes('Lisbon')).toBe(release === '9de12669');
    expect(await sample.read(store)).toEqual(contents);
    await store.collection('notes').update('trip', { title: 'Braga' });
    expect([(await exported()).includes('Lisbon'), (await exported()).includes('Braga')]).toEqual([false, true]);
  });

  it('removes deleted text from a document that it has written', async () => {
    const store = await sample.open({ relays: [], storage: 'memory' });
    await store.import(readFileSync(path('sample.backup')));
    const stored = async () => Buffer.concat(await storedUpdates(store as never, 'trip'));
    expect((await stored()).includes('tram 28')).toBe(true);
    const editor = await (await store.collection('notes').get('trip'))?.body.open();
    editor?.doc.getText().delete('Take '.length, 'tram 28 '.length);
    await store.link({ withoutRelays: true });
    expect([(await stored()).includes('tram'), editor?.doc.getText().toString()]).toEqual([false, 'Take at nine']);
    await store.close();
  });

  it('opens a Node folder offline, and then uploads its unsent write', async () => {
    const device = relay.device();
    cpSync(path('node'), device.storage.directory, { recursive: true });
    await expectContentsAndClose(await sample.open({ ...device, relays: [] }));
    const store = await sample.open(device);
    await store.synced();
    await store.close();
    await expectUploadedBy('Ben');
  });

  it.each([
    ['browser', 'Cleo'],
    ['encrypted-browser', 'Ada'],
  ])('opens the databases of the %s offline, and then uploads their unsent write', async (name, member) => {
    const page = await sampleTab(JSON.parse(`${unzip(`${name}.json.gz`)}`));
    await relay.stop();
    const store = await page.evaluateHandle(
      async ({ phrase, relays }) => {
        const account = await globalThis.sample.Account.current({ relays });
        await account?.unlock({ phrase });
        return globalThis.sample.open({ account });
      },
      { phrase: texts.phrase, relays: [relay.url] },
    );
    expect(await store.evaluate((store) => globalThis.sample.read(store))).toEqual(contents);
    await relay.start();
    await store.evaluate(async (store) => {
      await store.reconnect();
      await store.synced();
      await store.close();
    });
    await expectUploadedBy(member);
  });

  it('uploads the unsent write of a database that this version has not opened', async () => {
    const page = await sampleTab(JSON.parse(`${unzip('browser.json.gz')}`));
    expect(await page.evaluate(() => core.GossipStore.upload())).toEqual({
      uploaded: [expect.any(String)],
      failed: [],
    });
    await expectUploadedBy('Cleo');
  });

  it('opens the file and the key of the command line', async () => {
    const file = join(relay.folder, 'sample.redb');
    writeFileSync(file, unzip('sample.redb.gz'));
    expect(await commandLine(['get', 'visits', '--file', file, '--no-wait'])).toBe('3');
    const env = { GOSSIPSTORE_KEY: texts.key };
    expect(await commandLine(['get', 'visits'], env)).toBe('3');
    const row = ['rows', 'get', 'notes', 'trip'];
    for (const output of [await commandLine([...row, '--file', file, '--no-wait']), await commandLine(row, env)])
      expect(JSON.parse(output)).toMatchObject({ likes: 5, style: { color: 'red', size: 'large' } });
    const copy = join(relay.folder, 'photo');
    await commandLine(['files', 'get', 'photo', copy, '--row', 'notes', 'trip'], env);
    expect(readFileSync(copy, 'utf8') === sample.PHOTO).toBe(true);
  });
});

describe.each(readdirSync(RELEASES))('every kind of field of %s', (release) => {
  const path = (name: string) => join(RELEASES, release, 'fields', name);
  const unzip = (name: string) => gunzipSync(readFileSync(path(name)));
  const texts: FieldsTexts = JSON.parse(readFileSync(path('texts.json'), 'utf8'));
  const contents = structuredClone(fields.CONTENTS);
  if (release === '9de12669') {
    // Its writes do not name the initial value that they replace; see CHANGELOG.md.
    contents.cards.replaced.note = 'soon';
    contents.conflicts.replaced = { title: ['tea', 'milk'] };
  }
  useRelayOf(path(''));

  async function expectContentsAndClose(store: fields.Fields) {
    expect(await fields.read(store)).toEqual(contents);
    await store.close();
  }

  it('comes from the mailbox, takes writes, and comes again with them', async () => {
    const first = await fields.join(texts.link, relay.device());
    expect(await fields.read(first)).toEqual(contents);
    const cards = first.collection('cards');
    await cards.update('counters', { initial: increment(1), added: 40, reset: undefined });
    await cards.update('objects', { style: assign({ color: 'green' }), added: assign({ side: 'top' }) });
    await cards.update('sets', { emptied: add('y') });
    await cards.update('replaced', { title: 'tea', note: undefined });
    await first.synced();
    await first.close();
    const next = await fields.join(texts.link, relay.device());
    expect(await fields.read(next)).toEqual({
      ...contents,
      cards: {
        ...fields.CONTENTS.cards,
        counters: { initial: 16, added: 40, undone: 2 },
        objects: { ...contents.cards.objects, style: { color: 'green', size: 1 }, added: { side: 'top' } },
        sets: { ...contents.cards.sets, emptied: ['Set', 'y'] },
      },
      conflicts: { deleted: contents.conflicts.deleted },
    });
    await next.close();
  });

  it('is found by queries', async () => {
    const store = await fields.join(texts.link, relay.device());
    const ids = (rows: { id: string }[]) => rows.map(({ id }) => id);
    expect(ids(await store.collection('items').find({ where: { stock: 7 } }))).toEqual(['milk']);
    expect(ids(await store.collection('cards').find({ where: { initial: 15 } }))).toEqual(['counters']);
    await store.close();
  });

  it('is imported from a backup, and restored from it after changes', async () => {
    const store = await fields.open({ relays: [], storage: 'memory' });
    await store.import(unzip('fields.backup.gz'));
    expect(await fields.read(store)).toEqual(contents);
    const cards = store.collection('cards');
    await cards.update('counters', { initial: increment(1), added: 40 });
    await cards.update('objects', { style: assign({ color: 'green' }) });
    await cards.deleteMany(['sets', 'restored']);
    await store.restore(unzip('fields.backup.gz'), { fromOtherStore: true });
    await expectContentsAndClose(store);
  });

  it('is in a checkpoint of two tabs, whose writes are then uploaded', async () => {
    const page = await sampleTab(JSON.parse(`${unzip('two-tabs.json.gz')}`));
    await relay.stop();
    const store = await page.evaluateHandle(() => globalThis.sample.fields.open({}));
    expect(await store.evaluate((store) => globalThis.sample.fields.read(store))).toEqual(contents);
    await relay.start();
    await store.evaluate(async (store) => {
      await store.reconnect();
      await store.synced();
      await store.close();
    });
    const newcomer = await fields.join(texts.link, relay.device());
    expect([await newcomer.get('tab 1'), await newcomer.get('tab 2')]).toEqual([1, 2]);
    await expectContentsAndClose(newcomer);
  });

  it('is listed by its account, which keeps its name, titles, hidden stores and lock-out', async () => {
    // The second name is also the CBOR of another.
    for (const name of ['Ada', 'bob']) {
      const account = await sample.Account.signIn({ ...relay.device(), phrase: texts.phrase });
      await expect.poll(() => account.name).toBe(name);
      expect(storesOf(account)).toMatchObject(STORES);
      await account.setName('bob');
      await account.upload();
      const store = await fields.open({ account });
      await store.synced();
      await expectContentsAndClose(store);
      await account.close();
    }
  });
});
