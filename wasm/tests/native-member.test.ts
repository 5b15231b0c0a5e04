/** The program of "Native Rust" in `docs/start/node.md` shares a store with the package. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { GossipStore } from '@gossipstore/core';
import { expect, it, onTestFinished } from 'vitest';
import { programsFolder, ROOT } from '../../scripts/paths.mjs';
import { Relay } from './accounts.js';

const guide = readFileSync(join(ROOT, 'docs/start/node.md'), 'utf8');

it('shows only code of the example', () => {
  const example = readFileSync(join(ROOT, 'cli/examples/shopping.rs'), 'utf8');
  const blocks = guide.match(/(?<=^```rust\n).*?(?=^```)/gms) ?? [];
  expect(blocks).not.toHaveLength(0);
  for (const block of blocks) expect(example).toContain(block);
});

it('exchanges rows through the mailbox, and needs the link only once', async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const program = join(programsFolder('dev'), 'examples', 'shopping');
  const run = (item: string, env = {}) => promisify(execFile)(program, [item], { cwd: relay.folder, env });
  const device = relay.device();
  const first = await GossipStore.open('shopping', device);
  await first.collection('items').insert({ id: 'eggs', text: 'eggs', done: true });
  const link = await first.link({ page: 'https://app.example.org/' });
  await first.synced();
  await first.close();

  expect((await run('milk', { GOSSIPSTORE_INVITATION: link })).stdout).toBe('[x] eggs\n[ ] milk\n');
  await run('tea');

  const second = await GossipStore.open('shopping', device);
  await second.synced();
  const open = await second.collection('items').find({ where: { done: false } });
  await second.close();
  expect(open.map(({ text }) => text)).toEqual(['milk', 'tea']);
});
