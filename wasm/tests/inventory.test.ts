/** Which stores a device has: an unreadable or a lost store is not taken for a missing one. */
import { readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GossipStore } from '@gossipstore/core';
import { expect, it } from 'vitest';
import { open, temporaryFolder } from './store.js';

const LONG_NAME = 'x'.repeat(150);

/** Returns a directory with one closed store, and the name of its folder. */
async function directoryWith(name: string) {
  const directory = temporaryFolder();
  await (await open({ storage: { directory } }, name)).close();
  const [entry = ''] = readdirSync(directory);
  return { storage: { directory }, entry, folder: join(directory, entry) };
}

it.each(['notes', LONG_NAME])('reports a folder that cannot be read, of the store %s', async (name) => {
  const { storage, entry, folder } = await directoryWith(name);
  // Permissions would not stop root. A link to itself stops everybody.
  rmSync(folder, { recursive: true });
  symlinkSync(folder, folder);
  const reason = expect.stringContaining('ELOOP');
  expect(await GossipStore.list({ storage })).toMatchObject([{ name: entry, error: { message: reason } }]);
  expect(await GossipStore.upload({ storage })).toEqual({ uploaded: [], failed: [{ name: entry, reason }] });
});

it('reports a store whose long name is lost, until it is opened', async () => {
  const { storage, entry, folder } = await directoryWith(LONG_NAME);
  writeFileSync(join(folder, 'GOSSIPSTORE'), '');
  expect(await GossipStore.list({ storage })).toMatchObject([{ name: entry, error: { code: 'StorageUnreadable' } }]);
  await (await open({ storage }, LONG_NAME)).close();
  expect(await GossipStore.list({ storage })).toEqual([{ name: LONG_NAME, pending: 0, relays: [] }]);
});

it('takes neither a file nor an unreadable `lost+found` for a store', async () => {
  const { storage } = await directoryWith('notes');
  writeFileSync(join(storage.directory, 'readme'), '');
  symlinkSync('lost+found', join(storage.directory, 'lost+found'));
  expect(await GossipStore.list({ storage })).toEqual([{ name: 'notes', pending: 0, relays: [] }]);
});
