/** Stores in a directory, for Node processes. */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { GossipStore } from '@gossipstore/core';
import { rescue as rescueStore } from '@gossipstore/core/inspect';
import { addMember, connect } from '@gossipstore/core/testing';
import { ClassicLevel } from 'classic-level';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { failure, imported, meet, member, open, temporaryFolder } from './store.js';

let directory: string;

beforeEach(() => {
  directory = temporaryFolder();
});

/** Counts a visit in a process of its own. Returns the number, or the error's code and message. */
function visit(): string {
  const script = `
    import { GossipStore } from '@gossipstore/core';
    const storage = { directory: ${JSON.stringify(directory)} };
    await GossipStore.open('a/b', { relays: [], storage }).then(
      async (store) => {
        await store.update('visits', (n = 0) => n + 1);
        console.log(await store.get('visits'));
      },
      ({ code, message }) => console.log(code, message),
    );`;
  const args = ['--input-type=module', '--eval', script];
  return execFileSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8', timeout: 60_000 }).trim();
}

it('keeps the data from process to process, also if the store is not closed', async () => {
  expect([visit(), visit()]).toEqual(['1', '2']);
  const store = await open({ relays: [], storage: { directory } }, 'a/b');
  expect(await store.get('visits')).toBe(2);
  expect(store.status.storage).toMatchObject({ kind: 'file' });
  const large = Buffer.alloc(3_000_000, 7);
  await store.set('large', large);
  await store.close();
  const again = await open({ relays: [], storage: { directory } }, 'a/b');
  expect(large.equals((await again.get('large')) as Uint8Array)).toBe(true);
});

it('refuses a store that another process has open, and says so', async () => {
  const store = await open({ relays: [], storage: { directory } }, 'a/b');
  expect(visit()).toMatch(/^StorageUnavailable .* another process has the store open/);
  await store.close();
  expect(visit()).toBe('1');
});

it('deletes a store from the device', async () => {
  const store = await open({ relays: [], storage: { directory } }, 'a/b');
  await store.set('k', 1);
  await store.forget({ discard: true });
  await failure('Forgotten', () => store.get('k'));
  expect(readdirSync(directory)).toEqual([]);
  expect(visit()).toBe('1');
  await GossipStore.forget('a/b', { storage: { directory }, discard: true });
  expect(readdirSync(directory)).toEqual([]);
});

it('explains what a directory is', async () => {
  const error = await failure('InvalidOptions', () => open({ storage: { directory: 7 } as never }));
  expect(error.message).toContain('{ directory }');
});

const HOSTILE_NAMES = ['..', '.', '...', '../other', '/', '..\\other', '%2E%2E', 'con', 'NUL', 'a.', 'ü'.repeat(100)];

it.each(HOSTILE_NAMES)('keeps a store named %j in a folder of its own, and deletes only that', async (name) => {
  const storage = { directory: join(directory, 'data') };
  writeFileSync(join(directory, '20261224.log'), 'of the application');
  await (await open({ relays: [], storage }, 'other')).close();
  const stranger = await open({ relays: [], storage: 'memory' }, name);
  const invitation = await stranger.link({ withoutRelays: true });
  for (const opening of [() => GossipStore.join(invitation, { storage }), () => open({ relays: [], storage }, name)]) {
    const store = await opening();
    expect(readdirSync(storage.directory)).toHaveLength(2);
    await store.forget();
    expect([readdirSync(directory), readdirSync(storage.directory)]).toEqual([['20261224.log', 'data'], ['other']]);
  }
});

it('gives stores different folders also where case is ignored', async () => {
  const names = ['List', 'list', '%4Cist', `${'x'.repeat(150)}A`, `${'x'.repeat(150)}a`];
  for (const name of names) await open({ relays: [], storage: { directory } }, name);
  expect(new Set(readdirSync(directory).map((folder) => folder.toLowerCase())).size).toBe(names.length);
});

it('neither uses nor deletes a folder with files of the application', async () => {
  mkdirSync(join(directory, 'src'));
  writeFileSync(join(directory, 'src', 'LOG'), 'mine');
  await failure('InvalidOptions', () => open({ relays: [], storage: { directory } }, 'src'));
  await GossipStore.forget('src', { storage: { directory }, discard: true });
  expect(readFileSync(join(directory, 'src', 'LOG'), 'utf8')).toBe('mine');
});

it('refuses an empty path', () => failure('InvalidOptions', () => open({ storage: { directory: '' } })));

it('treats all spellings of a path as one store', async () => {
  const data = join(directory, 'data');
  mkdirSync(data);
  symlinkSync(data, join(directory, 'link'));
  const paths = [data, `${data}/`, `${data}/../data`, relative('.', data), join(directory, 'link')];
  const stores = await Promise.all(paths.map((directory) => open({ relays: [], storage: { directory } }, 's')));
  for (const [n, store] of stores.entries()) await store.set(`key ${n}`, n);
  for (const store of stores) await store.close();
  expect((await open({ relays: [], storage: { directory: data } }, 's')).size).toBe(paths.length);
});

it.skipIf(process.platform === 'win32')('lets only its owner into the folder with the secret', async () => {
  await open({ relays: [], storage: { directory } }, 's');
  expect(statSync(join(directory, 's')).mode & 0o777).toBe(0o700);
});

it('opens a store again that was closed while it was connected', async () => {
  const store = await member({ storage: { directory } }, 's');
  await connect(await member(), store);
  await store.set('k', 1);
  await store.close();
  expect(await (await member({ storage: { directory } }, 's')).get('k')).toBe(1);
});

describe('a folder that is restored from a backup with unsent writes', () => {
  const openCopy = (copy: string) => member({ storage: { directory: join(directory, copy) } }, 's');
  const copy = (to: string) => cpSync(join(directory, 'original'), join(directory, to), { recursive: true });

  it('does not bring back deleted keys', async () => {
    const [ada, ben] = [await openCopy('original'), await member()];
    await ada.set('k', 'secret');
    await ada.close();
    copy('backup');
    const original = await openCopy('original');
    await meet(original, ben);
    await original.close();
    await ben.delete('k');
    const restored = await openCopy('backup');
    await meet(restored, ben);
    expect([await ben.get('k'), await restored.get('k')]).toEqual([undefined, undefined]);
  });

  it('counts each increment once, and keeps the later writes of all copies', async () => {
    const [ada, ben] = [await openCopy('original'), await member()];
    await ada.increment('k', 5);
    await ada.close();
    for (const name of ['one', 'two']) copy(name);
    for (const name of ['original', 'one', 'two']) {
      const store = await openCopy(name);
      await store.increment('k', 100);
      await meet(store, ben);
      await store.close();
    }
    expect(await ben.get('k')).toBe(305);
  });
});

describe('`list` with a directory', () => {
  it('returns each name as it was given, with its unsent writes, and nothing else', async () => {
    const storage = { directory };
    const names = ['..', 'Ä/ö', 'x'.repeat(300)];
    for (const [n, name] of names.entries()) {
      const store = await GossipStore.open(name, { storage, relays: [] });
      for (let key = 0; key < n; key += 1) await store.set(`${key}`, key);
      await store.close();
    }
    mkdirSync(join(directory, 'other'));
    writeFileSync(join(directory, 'file'), '');
    const expected = names.map((name, pending) => ({ name, pending, relays: [] }));
    expect(await GossipStore.list({ storage })).toEqual([expected[0], expected[2], expected[1]]);
    const failed = [{ name: names[2] }, { name: names[1] }];
    expect(await GossipStore.upload({ storage })).toMatchObject({ uploaded: [], failed });
    expect(await GossipStore.list({ storage: { directory: join(directory, 'missing') } })).toEqual([]);
  });

  it('does not get in the way of an opening', async () => {
    const options = { storage: { directory }, relays: ['ws://127.0.0.1:1'] };
    await (await GossipStore.open('notes', options)).close();
    for (let turns = 0; turns < 20; turns += 1) {
      const listed = GossipStore.list({ storage: options.storage });
      for (let turn = 0; turn < turns; turn += 1) await new Promise(setImmediate);
      const store = await GossipStore.open('notes', options);
      // An opening that only inspects never tries the relay.
      await expect.poll(() => store.status.relays[0]?.error).toBeDefined();
      await Promise.all([listed, store.close()]);
    }
  });
});

it.each([[[]], [['ws://127.0.0.1:1']]])(
  'leaves the folder to another process when `close` resolves (%j)',
  async (relays) => {
    const store = await GossipStore.open('a/b', { storage: { directory }, relays });
    await store.set('file', new Blob(['text']));
    const unawaited = Promise.allSettled([store.export(), store.synced(), store.entries().next()]);
    await store.close();
    expect(visit()).toBe('1');
    await unawaited;
  },
);

it('keeps the files of a damaged record of the catalog', async () => {
  const store = await open({ storage: { directory } }, 'photos');
  await store.set('photo', new Blob(['photo'.repeat(10_000)]));
  await store.close();
  const level = new ClassicLevel<Uint8Array, Uint8Array>(join(directory, 'photos'), {
    keyEncoding: 'view',
    valueEncoding: 'view',
  });
  const buckets = await level.keys({ gt: Uint8Array.of(0, 3), lt: Uint8Array.of(0, 4) }).all();
  expect(buckets).toHaveLength(1);
  await level.put(buckets[0] as Uint8Array, new Uint8Array(100));
  await level.close();
  const reopened = await open({ storage: { directory } }, 'photos');
  expect(await (await reopened.get<Blob>('photo'))?.text()).toBe('photo'.repeat(10_000));
  expect(reopened.status.files.pending).toBe(1);
});

it('goes on after a write whose `fsync` has failed', async () => {
  const store = await open({ storage: { directory } });
  await store.set('first', 1);
  // LevelDB has the write in its log then, but shows it only after a reopening.
  const { batch, close } = ClassicLevel.prototype;
  vi.spyOn(ClassicLevel.prototype, 'batch').mockImplementationOnce(function (this: ClassicLevel, ...args: unknown[]) {
    vi.spyOn(ClassicLevel.prototype, 'close').mockImplementationOnce(async () => {
      await Reflect.apply(batch, this, args);
      return close.call(this);
    });
    throw new Error('IO error: Input/output error');
  });
  onTestFinished(() => void vi.restoreAllMocks());
  await failure('NotDurable', () => store.set('second', 2));
  await expect.poll(() => store.set('third', 3).catch(({ code }) => code)).toBeUndefined();
  await store.close();
  expect((await open({ storage: { directory } }, store.name)).size).toBe(3);
});

it('lists a store whose marker is damaged', async () => {
  visit();
  writeFileSync(join(directory, 'a%2Fb', 'GOSSIPSTORE'), '');
  expect(await GossipStore.list({ storage: { directory } })).toMatchObject([{ name: 'a/b', pending: 1 }]);
});

describe.each([1, 3])('after %i visits', (visits) => {
  const flip = (at: number) => (log: Uint8Array) => log.map((byte, i) => byte ^ Number(i === at));
  it.each([
    ['a wrong bit', flip(20)],
    ['a wrong length', flip(5)],
    ['no end', (log: Uint8Array) => log.subarray(0, -1)],
    ['no bytes', () => new Uint8Array()],
  ])('a log with %s is reported until the loss is accepted', async (_, damage) => {
    const storage = { directory };
    const reopen = () => GossipStore.open('notes', { storage, relays: [] });
    for (let n = 0; n < visits; n += 1) {
      const store = await reopen();
      await store.set(`visit ${n}`, n);
      await store.close();
    }
    const folder = join(directory, 'notes');
    const log = join(folder, readdirSync(folder).find((name) => name.endsWith('.log')) as string);
    writeFileSync(log, damage(readFileSync(log)));

    const failed = [{ name: 'notes', reason: expect.stringContaining('the latest writes are lost') }];
    expect(await GossipStore.upload({ storage })).toEqual({ uploaded: [], failed });
    await failure('StorageUnreadable', reopen);
    rmSync(join(folder, 'WRITES'));
    const store = await reopen();
    expect(store.size).toBeGreaterThanOrEqual(visits - 1);
    await store.close();
  });
});

describe('a damaged folder', () => {
  const options = () => ({ storage: { directory }, relays: [] });
  const pathsOf = (pattern: RegExp) =>
    readdirSync(join(directory, 'notes'))
      .filter((name) => pattern.test(name))
      .map((name) => join(directory, 'notes', name));
  const data = () => pathsOf(/\.(ldb|log)$/).map((path) => [path, readFileSync(path)]);
  const rescue = () => rescueStore('notes', { storage: { directory } });

  beforeEach(async () => {
    for (let n = 0; n < 7; n += 1) {
      const store = await GossipStore.open('notes', options());
      await store.set(`key ${n % 3}`, n);
      await store.close();
    }
  });

  describe.each([/^CURRENT/, /^MANIFEST/])('whose file %s', (file) => {
    it.each([
      ['is missing', (path: string) => rmSync(path)],
      ['is empty', (path: string) => writeFileSync(path, '')],
      ['is overwritten', (path: string) => writeFileSync(path, readFileSync(path).fill(1, 9))],
    ])('%s keeps its data, and is rescued whole', async (_, damage) => {
      pathsOf(file).forEach(damage);
      const before = data();
      const error = await failure('StorageUnreadable', () => GossipStore.open('notes', options()));
      expect(error.message).toContain('`rescue`');
      const rescued = await rescue();
      expect([rescued?.leftOut, data()]).toEqual([[], before]);
      const copy = await imported('copy', rescued?.file as Blob, options());
      expect(await Promise.all([0, 1, 2].map((n) => copy.get(`key ${n}`)))).toEqual([6, 4, 5]);
      await copy.close();
    });
  });

  it.each([
    ['a wrong checksum in its log', /\.log$/, (bytes: Uint8Array) => bytes.map((byte, at) => byte ^ Number(at === 0))],
    ['a manifest without an end', /^MANIFEST/, (bytes: Uint8Array) => bytes.subarray(0, -1)],
  ])('with %s is rescued as well after a failed opening as before', async (_, file, damage) => {
    for (const path of pathsOf(file)) writeFileSync(path, damage(readFileSync(path)));
    for (let n = 0; n < 2; n += 1) await failure('StorageUnreadable', () => GossipStore.open('notes', options()));
    expect(await rescue()).toMatchObject({ values: 3, leftOut: [] });
  });

  it('is listed, rescued and opened without its marker', async () => {
    for (const marker of pathsOf(/^GOSSIPSTORE/)) rmSync(marker);
    expect(await rescue()).toMatchObject({ values: 3, leftOut: [] });
    expect(await GossipStore.list({ storage: { directory } })).toMatchObject([{ name: 'notes' }]);
    expect((await open(options(), 'notes')).size).toBe(3);
    expect(pathsOf(/^ORIGINALS/)).toEqual([]);
  });

  it('is rescued without its latest writes, and says so', async () => {
    for (const log of pathsOf(/\.log$/)) rmSync(log);
    expect(await rescue()).toMatchObject({ values: 3, leftOut: ['the latest writes'] });
  });

  it('opens if only the number of its writes is wrong', async () => {
    for (const file of pathsOf(/^WRITES/)) writeFileSync(file, readFileSync(file).fill('9', 0, 1));
    expect((await open(options(), 'notes')).size).toBe(3);
  });
});

it('rescues nothing of a store that is not there', async () => {
  expect(await rescueStore('notes', { storage: { directory } })).toBeUndefined();
  expect(readdirSync(directory)).toEqual([]);
});

it('keeps its relays when a link names others', async () => {
  const storage = { directory };
  const relays = ['ws://127.0.0.1:2'];
  const own = await GossipStore.open('notes', { storage, relays });
  const other = await GossipStore.join(await own.link(), {
    name: 'notes',
    storage: 'memory',
    relays: ['ws://127.0.0.1:3'],
  });
  const link = await other.link();
  await Promise.all([own.close(), other.close()]);
  const again = await GossipStore.join(link, { storage });
  expect([again.name, again.status.relays.map(({ address }) => address)]).toEqual(['notes', relays]);
  await again.close();
});

it('loads a view again after a failed read, and shows no empty list meanwhile', async () => {
  const store = await open({ storage: { directory }, relays: [], cache: { maxItems: 1 } });
  const rows = store.collection('rows');
  await rows.insertMany(Array.from({ length: 30 }, (_, i) => ({ id: `r${i}`, text: String(i).repeat(60_000) })));
  await using ben = await addMember(store);
  const view = rows.view();
  await view.ready;
  await ben.synced();
  store.addEventListener('error', (event) => event.preventDefault());
  const failing = vi.spyOn(ClassicLevel.prototype, 'iterator').mockImplementation(() => {
    throw new Error('EIO');
  });
  await ben.collection('rows').update('r0', { done: true });
  await expect.poll(() => view.loaded).toBe(false);
  failing.mockRestore();
  await expect.poll(() => view.current.length).toBe(30);
});
