// A member that is a Node process, such as a bot or a backup.
import { execFile } from 'node:child_process';
import { join as path } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../../../scripts/paths.mjs';
import { synced } from '../store.ts';
import { expect, test } from '../world.ts';

/** Answers the first entry, and ends by itself when the other member has the answer. */
const BOT = `
import { GossipStore } from '@gossipstore/core';
const store = await GossipStore.join(process.argv[1], { storage: 'memory' });
for await (const { value } of store.changes({ prefix: 'item/' })) {
  await store.set('item/answer', { text: 'You wrote ' + value.text, done: false });
  break;
}
await store.synced();
await store.close();
`;

test('a Node process takes part', async ({ invite, join, relay }) => {
  const ada = await join('Ada');
  // Until the mailbox has the invitation, the bot would rightly warn about it.
  await synced(ada.page);
  const invitation = (await invite(relay.address())).replace('#join=', '');
  const args = ['--input-type=module', '--eval', BOT, invitation];
  // Playwright sets this variable. Node warns about it if the person has set `NO_COLOR`.
  const env = { ...process.env, FORCE_COLOR: undefined };
  const bot = promisify(execFile)(process.execPath, args, { cwd: path(ROOT, 'tests', 'e2e'), env, timeout: 60_000 });
  await ada.waitForSync(1);
  await ada.add('milk');
  await expect(ada.row('You wrote milk')).toBeVisible();
  expect((await bot).stderr).toBe('');
});
