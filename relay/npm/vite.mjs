// A plug-in for Vite that runs a relay beside the development server.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const LAUNCHER = fileURLToPath(new URL('relay.mjs', import.meta.url));
const USUAL_PORT = 9091;

/** How much of the relay's output is kept, to explain its end. */
const OUTPUT_CHARS_MAX = 2_000;

/** The relay outlives a restart of the server, which loads this module again. */
const RUNNING = Symbol.for('@gossipstore/relay/vite');

export function relay() {
  return {
    name: 'gossipstore-relay',
    apply: (_, { command, isPreview }) => command === 'serve' && !isPreview && !process.env.VITEST,
    async config({ root = '.', envDir }, { mode }) {
      const { loadEnv } = await import('vite');
      if (loadEnv(mode, resolve(root, envDir || '.')).VITE_RELAY) return;
      globalThis[RUNNING] ??= start(join(resolve(root), 'node_modules', '.cache', 'gossipstore-relay'));
      return { define: { 'import.meta.env.VITE_RELAY': JSON.stringify(await globalThis[RUNNING]) } };
    },
  };
}

/** Resolves with the address of a new relay. It ends with this process. */
async function start(folder) {
  const port = await freePort(USUAL_PORT).catch(() => freePort(0));
  const args = [LAUNCHER, '--listen-ws', `127.0.0.1:${port}`, '--data', folder];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  process.once('exit', () => child.kill());
  const address = `ws://localhost:${port}`;
  let output = '';
  await new Promise((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        output = (output + chunk).slice(-OUTPUT_CHARS_MAX);
        if (output.includes('listening on')) resolve();
      });
    }
    child.once('close', (code) => {
      if (code) console.error(`The relay has ended, so the app works on one device only:\n${output.trim()}`);
      resolve();
    });
  });
  for (const handle of [child, child.stdout, child.stderr]) handle.unref();
  if (child.exitCode === null) console.log(`  GossipStore relay: ${address}`);
  return address;
}

async function freePort(port) {
  const probe = createServer().listen(port, '127.0.0.1');
  await once(probe, 'listening');
  const free = probe.address().port;
  await once(probe.close(), 'close');
  return free;
}
