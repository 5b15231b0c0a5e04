/** A relay lacks the objects of a mailbox for a while, and its operator restores them. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore } from '@gossipstore/core';
import { expect, it, onTestFinished } from 'vitest';
import { Relay } from './accounts.js';

/** With so many authors, the header of a pack is an object of its own. */
const AUTHORS = 260;

/** Returns a backup in which each row has its own author. */
async function backupOfManyAuthors() {
  const all = await GossipStore.open('all', { relays: [], storage: 'memory' });
  for (let n = 0; n < AUTHORS; n++) {
    const one = await GossipStore.open('one', { relays: [], storage: 'memory' });
    await one.collection('rows').insert({ n });
    await all.import(await one.export());
    await one.close();
  }
  return all.export().finally(() => all.close());
}

it('tells a member that is behind of the damage, and loses no row by its write', async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const ada = await GossipStore.open('list', relay.device());
  await ada.set('first', 1);
  const [link, bensDevice] = [await ada.link(), relay.device()];
  await ada.synced();
  const joined = await GossipStore.join(link, { ...bensDevice, name: 'list' });
  await joined.synced();
  await joined.close();
  await ada.import(await backupOfManyAuthors());
  await ada.synced();
  await ada.close();

  const files = readdirSync(join(relay.folder, 'data'), { recursive: true, withFileTypes: true });
  const paths = files.filter(({ name }) => /^\w{32}$/.test(name)).map(({ parentPath, name }) => join(parentPath, name));
  const objects = new Map(paths.map((path) => [path, readFileSync(path)]));
  for (const path of paths) rmSync(path);
  const ben = await GossipStore.open('list', bensDevice);
  await ben.set('second', 2);
  await expect.poll(() => ben.status.mailboxes[0]?.error).toContain('cannot be read');
  await expect.poll(() => ben.status.pending).toBe(0);
  expect(await ben.collection('rows').count()).toBe(0);
  await ben.close();
  for (const [path, bytes] of objects) writeFileSync(path, bytes);

  const newcomer = await GossipStore.join(link, relay.device());
  await newcomer.synced();
  expect([await newcomer.collection('rows').count(), await newcomer.get('second')]).toEqual([AUTHORS, 2]);
  await newcomer.close();
});
