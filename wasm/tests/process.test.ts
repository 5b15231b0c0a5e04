/** Stores in a Node process: when the process ends. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const START = "import { GossipStore } from '@gossipstore/core';";

/** Runs a module in a process of its own, which must end by itself. Returns what it prints. */
async function run(script: string): Promise<string> {
  const args = ['--input-type=module', '--eval', `${START}\n${script}`];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname, timeout: 60_000 });
  return stdout.trim();
}

it('ends when the work is done, also if the store is not closed', async () => {
  const script = `
    const store = await GossipStore.open('x', { relays: [], storage: 'memory' });
    await store.setMany(Array.from({ length: 20_000 }, (_, n) => ['key ' + n, n]));
    const view = store.view({ prefix: 'key 1' });
    await view.ready;
    console.log(store.size, view.current.size);`;
  expect(await run(script)).toBe('20000 11111');
});

it('reports a trap that no caller sees, with the functions of its stack', async () => {
  const script = `
    const { instantiate } = WebAssembly;
    let memory;
    WebAssembly.instantiate = async (...args) => {
      const started = await instantiate(...args);
      memory ??= started.instance?.exports.memory;
      return started;
    };
    const store = await GossipStore.open('x', { relays: ['ws://127.0.0.1:1'], storage: 'memory' });
    process.on('uncaughtException', () => {});
    store.addEventListener('error', ({ error }) => console.log(error.code, error.message));
    await new Promise((offline) => store.addEventListener('status', () => store.status.network === 'offline' && offline()));
    // At its next attempt to connect, the engine follows a pointer out of its memory.
    new Uint8Array(memory.buffer).fill(0xff);`;
  expect(await run(script)).toMatch(/^Internal .* reload the page.* in the functions \d+/);
});
