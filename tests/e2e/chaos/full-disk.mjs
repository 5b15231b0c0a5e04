// Fills a small file system under a store, frees it again, and checks that nothing is lost.
//
//   node full-disk.mjs <folder> node
//   node full-disk.mjs <folder> <program gossipstore> <relay>
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore } from '@gossipstore/core';

const [directory, program, relay] = process.argv.slice(2);

/** The sizes of the values that do not fit. Each tears the log at another place. */
const SIZES = [20_000, 70_000, 3_000_000];
const WRITES = 50;

function fillDisk() {
  const filler = join(directory, 'filler');
  assert.throws(() => writeFileSync(filler, Buffer.alloc(128 * 1024 * 1024)), { code: 'ENOSPC' });
  return () => rmSync(filler);
}

async function inNode() {
  const options = { relays: [], storage: { directory } };
  let store = await GossipStore.open('s', options);
  await store.set('photo', new Blob(['kept']));
  for (const size of SIZES) {
    const free = fillDisk();
    await assert.rejects(store.set(`large ${size}`, randomBytes(size)), { code: 'QuotaExceeded' });
    await assert.rejects(store.set('file', new Blob([randomBytes(size)])), { code: 'QuotaExceeded' });
    assert.equal(await (await store.get('photo')).text(), 'kept');
    while (!store.status.storage.problem) await once(store, 'status');
    free();
    while (store.status.storage.problem) await once(store, 'status');
    for (let n = 0; n < WRITES; n += 1) await store.set(`k ${size} ${n}`, n);
  }
  await store.close();
  store = await GossipStore.open('s', options);
  assert.equal((await store.toArray({ prefix: 'k' })).length, SIZES.length * WRITES);
  for (const size of SIZES) assert.equal((await store.get(`large ${size}`)).length, size);
  await store.close();
}

async function withUndo() {
  const store = await GossipStore.open('undo', { relays: [], storage: { directory } });
  const rows = store.collection('rows');
  const whileFull = async (...writes) => {
    const free = fillDisk();
    for (const write of writes) await assert.rejects(write(), { code: 'QuotaExceeded' });
    while (!store.status.storage.problem) await once(store, 'status');
    free();
    while (store.status.storage.problem) await once(store, 'status');
  };
  await rows.insertMany([{ id: 'a', n: 0 }]);
  await rows.update('a', { n: 1 });
  await whileFull(
    () => store.set('large', randomBytes(SIZES[1])),
    () => store.undo(),
  );
  await store.undo();
  assert.equal((await rows.get('a')).n, 0, 'a refused undo keeps its step');

  await store.redo();
  await whileFull(() => rows.upsert('b', { large: randomBytes(SIZES[1]) }));
  await store.undo();
  assert.equal((await rows.get('a')).n, 1, 'an undo skips no visible write');
  await store.close();
}

async function inReplicate() {
  const store = await GossipStore.open('s', { relays: [relay], storage: 'memory' });
  const file = `--file=${join(directory, 'replica')}`;
  const env = { ...process.env, GOSSIPSTORE_INVITATION: await store.link() };
  const replica = spawn(program, ['replicate', file], { env, timeout: 90_000 });
  let log = '';
  replica.stderr.on('data', (text) => (log += text));
  await store.synced({ peers: 1 });
  const free = fillDisk();
  await store.set('large', randomBytes(3_000_000));
  while (!log.includes('the storage is full')) await once(replica.stderr, 'data');
  free();
  for (let n = 0; n < WRITES; n += 1) await store.set(`k ${n}`, n);
  await store.synced({ peers: 1 });
  replica.kill('SIGKILL');
  await once(replica, 'exit');
  await store.close();
  const { stdout, stderr } = spawnSync(program, ['list', 'k', file, '--no-wait', '--relay=ws://127.0.0.1:1'], {
    encoding: 'utf8',
  });
  assert.equal(stdout.trim().split('\n').length, WRITES, stderr);
}

// An open store does not keep a process running.
const deadline = setTimeout(() => assert.fail('writing did not go on'), 90_000);
await (program === 'node' ? inNode().then(withUndo) : inReplicate());
clearTimeout(deadline);
