// `npm run cluster`, as a person runs it.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import { GossipStore } from '@gossipstore/core';
import { start } from '../../../scripts/console.mjs';
import { freePort, portIsFree } from '../../../scripts/relay.mjs';

test('one address serves a store, also after a kill, and Ctrl-C ends all parts', { timeout: 600_000 }, async (t) => {
  const port = await freePort();
  const cluster = start(process.execPath, ['scripts/cluster.mjs'], { env: { RELAY_PORT: String(port) } });
  const exited = once(cluster, 'close');
  t.after(() => cluster.kill('SIGINT'));
  cluster.stderr.pipe(process.stderr);
  let output = '';
  for await (const line of createInterface(cluster.stdout)) {
    output += `${stripVTControlCharacters(line)}\n`;
    if (line.includes('Ctrl-C')) break;
  }
  cluster.stdout.resume();
  assert.deepEqual(output.match(/ws:\S+/g), [`ws://localhost:${port}`], output);

  const options = {
    secret: crypto.getRandomValues(new Uint8Array(32)),
    relays: [`ws://127.0.0.1:${port}`],
    storage: 'memory',
  };
  const first = await GossipStore.open('shopping', options);
  t.after(() => first.close());
  await first.set('milk', 2);
  await first.synced();
  await first.close();
  process.kill(Number(/process (\d+)/.exec(output)[1]), 'SIGKILL');
  const second = await GossipStore.open('shopping', options);
  t.after(() => second.close());
  await second.synced();
  assert.equal(await second.get('milk'), 2);
  await second.close();

  cluster.kill('SIGINT');
  assert.deepEqual(await exited, [0, null]);
  for (const [, used] of output.matchAll(/(?:127\.0\.0\.1|localhost):(\d+)/g))
    assert.ok(await portIsFree(Number(used)), used);
});
