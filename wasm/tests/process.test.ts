/** Stores in a Node process: when the process ends. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';

const START = "import { GossipStore } from '@gossipstore/core';";

/** Runs a module in a process of its own, which must end by itself. Returns its output. */
async function run(script: string, flags: string[] = []): Promise<string> {
  const args = [...flags, '--input-type=module', '--eval', `${START}\n${script}`];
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

it('does not use the `localStorage` of Node, which warns or keeps secrets in a file', async () => {
  const script = `
    process.on('warning', ({ message }) => console.log(message));
    await (await GossipStore.open('x', { relays: [] })).close();`;
  expect(await run(script)).toBe('');
});

it('opens a store where packages resolve as for a browser, as in Jest with jsdom', async () => {
  const script = `console.log((await GossipStore.open('x', { relays: [], storage: 'memory' })).size);`;
  expect(await run(script, ['--conditions=browser'])).toBe('0');
});

it('connects to a relay through the proxy of the process', async () => {
  const script = `
    import { once } from 'node:events';
    import { createServer, setGlobalProxyFromEnv } from 'node:http';
    const proxy = createServer().listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    setGlobalProxyFromEnv({ https_proxy: 'http://127.0.0.1:' + proxy.address().port });
    const asked = once(proxy, 'connect');
    await GossipStore.open('x', { relays: ['wss://127.0.0.1:1'], storage: 'memory', mailbox: false });
    console.log((await asked)[0].url);
    process.exit();`;
  expect(await run(script)).toBe('127.0.0.1:1');
});

/** Returns the address of a server that accepts connections and never answers. */
async function silentRelay(): Promise<string> {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it('outlives a relay that never answers, and warns about it once', async () => {
  const script = `
    const store = await GossipStore.open('x', { relays: ['${await silentRelay()}'], storage: 'memory' });
    const running = setInterval(() => {}, 1_000);
    console.log(await new Promise((resolve) => (console.warn = (_, text) => resolve(text))));
    console.warn = () => console.log('again');
    await store.close();
    clearInterval(running);`;
  expect(await run(script)).toMatch(/^GossipStore "x": the relay ws:.* cannot be used: .* that the relay runs\.$/);
});

it('outlives closing a store while it waits for a relay', async () => {
  const script = `
    import { subscribe } from 'node:diagnostics_channel';
    const connected = new Promise((resolve) => subscribe('net.client.socket', ({ socket }) => socket.on('connect', resolve)));
    const store = await GossipStore.open('x', { relays: ['${await silentRelay()}'], storage: 'memory' });
    await connected;
    await store.close();
    console.log('closed');`;
  expect(await run(script)).toBe('closed');
});

it('ends after `close` although the relay has stalled', async () => {
  const server = createHttpServer().on('upgrade', ({ headers }, socket) => {
    // RFC 6455, section 4.2.2.
    const key = `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
    const accept = `Sec-WebSocket-Accept: ${createHash('sha1').update(key).digest('base64')}`;
    socket.on('error', () => {});
    socket.write(`HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n${accept}\r\n\r\n`);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const script = `
    import { subscribe } from 'node:diagnostics_channel';
    const upgraded = new Promise((resolve) => subscribe('net.client.socket', ({ socket }) => socket.once('data', resolve)));
    const relays = ['ws://127.0.0.1:${(server.address() as AddressInfo).port}'];
    const store = await GossipStore.open('x', { relays, storage: 'memory', mailbox: false });
    await upgraded;
    await store.close();
    setTimeout(() => console.log('still running'), 20_000).unref();`;
  expect(await run(script)).toBe('');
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
