/**
 * The package in a real page: loaded over HTTP in Chromium, without a bundler. A server delivers
 * the built package, and each test can change its responses.
 */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type * as Core from '@gossipstore/core';
import { build, transform } from 'esbuild';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { CHROMIUM_FLAGS } from '../../scripts/chromium.mjs';
import { findChromium } from '../../scripts/paths.mjs';

const DIST = fileURLToPath(new URL('../dist', import.meta.url));
const TYPES: Record<string, string> = { js: 'text/javascript', wasm: 'application/wasm' };

/**
 * The page's Content Security Policy, and the HTTP status of the wasm. Each test starts without a
 * policy and with status 200.
 */
let policy: string | undefined;
let wasmStatus = 200;

const server = createServer((request, response) => {
  const file = (request.url ?? '/').slice(1);
  if (file === '') {
    const headers = policy === undefined ? {} : { 'content-security-policy': policy };
    response.writeHead(200, { 'content-type': 'text/html', ...headers });
    response.end('<!doctype html><title>test</title><script type="module" src="/page.js"></script>');
    return;
  }
  if (file === 'page.js') {
    response.writeHead(200, { 'content-type': 'text/javascript' });
    response.end("import * as core from './index.js'; globalThis.core = core;");
    return;
  }
  if (file === 'elsewhere/empty') {
    response.writeHead(200, { 'content-type': 'text/html' }).end('<!doctype html><title>test</title>');
    return;
  }
  if (file === 'elsewhere/engine') {
    response.writeHead(200, { 'content-type': 'application/wasm' });
    response.end(readFileSync(join(DIST, 'gossipstore_bg.wasm')));
    return;
  }
  const type = TYPES[file.split('.').pop() ?? ''];
  const status = type === undefined ? 404 : type === TYPES.wasm ? wasmStatus : 200;
  response.writeHead(status, { 'content-type': type ?? 'text/plain' });
  response.end(status === 200 ? readFileSync(join(DIST, file)) : '');
});

let browser: Browser;
let page: Page;

beforeAll(async () => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
}, 30_000);
afterAll(async () => {
  await browser.close();
  server.close();
});

beforeEach(async () => {
  policy = undefined;
  wasmStatus = 200;
  page = await browser.newPage();
});
afterEach(() => page.close());

async function visit(): Promise<void> {
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  await page.waitForFunction(() => 'core' in globalThis);
}

/** Opens a store in the page. Returns `opened`, or the code and message of the error. */
function attempt(): Promise<string> {
  return page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    try {
      await (await GossipStore.open('x')).close();
      return 'opened';
    } catch (error) {
      const { code, message } = error as { code: string; message: string };
      return `${code}: ${message}`;
    }
  });
}

it('fetches the wasm once, when the first store is opened', async () => {
  const fetched: string[] = [];
  page.on('request', (request) => {
    if (request.url().endsWith('.wasm')) fetched.push(request.url());
  });
  await visit();
  expect(fetched).toEqual([]);

  const read = await page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    const [one, two] = await Promise.all([GossipStore.open('one'), GossipStore.open('two')]);
    await one.set('k', new Map([['date', new Date(0)]]));
    await two.setMany(Array.from({ length: 2_000 }, (_, n) => [`k${n}`, n]));
    const found = (await one.get<Map<string, Date>>('k'))?.get('date')?.getTime();
    const sizes = [one.size, two.size];
    await Promise.all([one.close(), two.close()]);
    return [found, ...sizes];
  });
  expect(read).toEqual([0, 1, 2_000]);
  expect(fetched).toHaveLength(1);
});

it('explains how to serve a missing wasm file, and retries at the next open', async () => {
  await visit();
  wasmStatus = 404;
  expect(await attempt()).toMatch(/^EngineUnavailable: .*answered 404\. Remedy: serve gossipstore_bg\.wasm/);
  wasmStatus = 200;
  expect(await attempt()).toBe('opened');
});

it("explains how to allow wasm in the page's Content Security Policy", async () => {
  policy = "default-src 'self'; script-src 'self' 'unsafe-inline'";
  await visit();
  expect(await attempt()).toMatch(/^EngineUnavailable: .*'wasm-unsafe-eval' to script-src/);
  policy += " 'wasm-unsafe-eval'";
  await visit();
  expect(await attempt()).toBe('opened');
});

it("names connect-src if the page's Content Security Policy blocks the relay", async () => {
  policy = "default-src 'self'; script-src 'self' 'unsafe-inline' 'wasm-unsafe-eval'";
  await visit();
  const error = await page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    const relay = '/ip4/127.0.0.1/tcp/1/ws/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp';
    const store = await GossipStore.open('x', { relays: [relay] });
    const failed = new Promise<string>((resolve) => {
      const check = () => {
        const error = store.status.relays[0]?.error;
        if (error !== undefined) resolve(error);
      };
      store.addEventListener('status', check);
      check();
    });
    const error = await failed;
    await store.close();
    return error;
  });
  expect(error).toMatch(/add ws:\/\/127\.0\.0\.1:1\S* to its connect-src/);
});

/**
 * Opens a store in a page in which some browser function was replaced. Returns where the store
 * keeps its data, and why it is not on the disk.
 */
async function openWith(before: () => void): Promise<{ kind: string; problem?: string; value: unknown }> {
  await page.addInitScript(before);
  await visit();
  return page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    const store = await GossipStore.open('x', { relays: [] });
    await store.set('k', 1);
    const { kind, problem } = store.status.storage;
    const value = await store.get('k');
    await store.close();
    await GossipStore.forget('x', { discard: true });
    return { kind, value, ...(problem !== undefined && { problem }) };
  });
}

/**
 * Errors that browsers have been seen to throw if the user blocks cookies, or if a file is damaged.
 */
const REFUSALS: [string, () => void, RegExp][] = [
  [
    'creating a BroadcastChannel is forbidden',
    () => {
      globalThis.BroadcastChannel = class {
        constructor() {
          throw new DOMException('The operation is insecure.', 'SecurityError');
        }
      } as never;
    },
    /allow cookies.*SecurityError: The operation is insecure/,
  ],
  [
    'reading `indexedDB` is forbidden',
    () =>
      Object.defineProperty(globalThis, 'indexedDB', {
        get() {
          throw new DOMException('The operation is insecure.', 'SecurityError');
        },
      }),
    /allow cookies.*SecurityError/,
  ],
  [
    'there is no IndexedDB',
    () => Object.defineProperty(globalThis, 'indexedDB', { value: undefined }),
    /there is no IndexedDB/,
  ],
  [
    'opening IndexedDB is forbidden',
    () => {
      IDBFactory.prototype.open = () => {
        throw new DOMException('The user denied permission.', 'SecurityError');
      };
    },
    /denied permission/,
  ],
  [
    'requesting a Web Lock throws',
    () => {
      LockManager.prototype.request = () => {
        throw new DOMException('The request was denied.', 'SecurityError');
      };
    },
    /SecurityError/,
  ],
  [
    'requesting a Web Lock rejects',
    () => {
      LockManager.prototype.request = () =>
        Promise.reject(new DOMException('The request was denied.', 'SecurityError'));
    },
    /SecurityError/,
  ],
];

it.each(REFUSALS)('keeps the store in memory and reports why if %s', async (_, before, message) => {
  expect(await openWith(before)).toEqual({ kind: 'memory', problem: expect.stringMatching(message), value: 1 });
});

it.each<[string, () => void]>([
  [
    'reading localStorage is forbidden',
    () =>
      Object.defineProperty(globalThis, 'localStorage', {
        get() {
          throw new DOMException('The operation is insecure.', 'SecurityError');
        },
      }),
  ],
  [
    'localStorage is damaged',
    () => {
      Storage.prototype.getItem = Storage.prototype.setItem = () => {
        throw new DOMException('', 'NS_ERROR_FILE_CORRUPTED');
      };
    },
  ],
  [
    'the storage quota is unknown',
    () => {
      const refuse = () => {
        throw new DOMException('The operation is insecure.', 'SecurityError');
      };
      StorageManager.prototype.persisted =
        StorageManager.prototype.persist =
        StorageManager.prototype.estimate =
          refuse;
    },
  ],
])('keeps the store on the disk if only %s', async (_, before) => {
  expect(await openWith(before)).toEqual({ kind: 'indexeddb', value: 1 });
});

it('loads the wasm from the source that the application passes, in any form', async () => {
  await visit();
  wasmStatus = 404;
  for (const form of ['address', 'URL', 'Response', 'ArrayBuffer', 'Module']) {
    await page.reload();
    await page.waitForFunction(() => 'core' in globalThis);
    const opened = await page.evaluate(async (form) => {
      const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
      const forms = {
        address: () => 'elsewhere/engine',
        URL: () => new URL('/elsewhere/engine', location.href),
        Response: () => fetch('/elsewhere/engine'),
        ArrayBuffer: async () => (await fetch('/elsewhere/engine')).arrayBuffer(),
        Module: () => WebAssembly.compileStreaming(fetch('/elsewhere/engine')),
      };
      const wasm = await forms[form as keyof typeof forms]();
      const store = await GossipStore.open('x', { wasm });
      await store.close();
      return store.name;
    }, form);
    expect(opened, form).toBe('x');
  }
});

it.each([
  ['7', /neither an address nor a Response/],
  ['{}', /neither an address nor a Response/],
  ["'http://['", /not a URL: http:/],
])('rejects %s as the source of the wasm', async (wasm, message) => {
  await visit();
  const refused = await page.evaluate(
    `core.GossipStore.open('x', { wasm: ${wasm} }).catch(({ code, message }) => code + ': ' + message)`,
  );
  expect(refused).toMatch(/^InvalidOptions/);
  expect(refused).toMatch(message);
});

it('retries an interrupted download of the wasm', async () => {
  let times = 0;
  await page.route('**/*.wasm', (route) => (++times === 1 ? route.abort() : route.continue()));
  await visit();
  expect(await attempt()).toBe('opened');
  expect(times).toBe(2);
});

it('names the `wasm` option if a classic script cannot determine its own URL', async () => {
  const { outputFiles } = await build({
    stdin: { contents: "import * as core from './index.js'; globalThis.core = core;", resolveDir: DIST },
    ...{ bundle: true, format: 'iife', write: false, logLevel: 'silent' },
  });
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/elsewhere/empty`);
  await page.addScriptTag({ content: outputFiles[0]?.text as string });
  expect(await attempt()).toMatch(/^EngineUnavailable: .*open\(name, \{ wasm: url \}\)/);
  const opened = page.evaluate("core.GossipStore.open('x', { wasm: '/elsewhere/engine' }).then((store) => store.name)");
  expect(await opened).toBe('x');
});

it('takes a `Response` as the wasm of its first `join`', async () => {
  await visit();
  const link = await page.evaluate(
    "core.GossipStore.open('x', { storage: 'memory', relays: [] }).then((store) => store.link({ withoutRelays: true }))",
  );
  await visit();
  const joined = `fetch('/elsewhere/engine').then((wasm) => core.GossipStore.join('${link}', { name: 'y', wasm }))`;
  expect(await page.evaluate(`${joined}.then(({ name }) => name)`)).toBe('y');
});

it('joins a store under a name with a part of its id, and finds it there again', async () => {
  await visit();
  const joined = await page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    const invitations: string[] = [];
    for (const byte of [1, 2, 1]) {
      const other = await GossipStore.open('list', {
        secret: Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + byte),
        storage: 'memory',
      });
      invitations.push(await other.link({ withoutRelays: true }));
      await other.close();
    }
    await (await GossipStore.open('list', { relays: [] })).close();
    const seen: [string, string][] = [];
    for (const invitation of invitations) {
      const store = await GossipStore.join(invitation);
      seen.push([store.name, store.id]);
      await store.close();
    }
    const refused = await GossipStore.join(invitations[0] as string, { name: 'list' }).catch(({ code }) => code);
    return { seen, refused };
  });
  expect(joined.seen.map(([name]) => name)).toEqual(joined.seen.map(([, id]) => `list (${id.slice(0, 8)})`));
  expect(joined.seen[2]).toEqual(joined.seen[0]);
  expect(joined.refused, 'a name that the caller gives is not changed').toBe('NameTaken');
});

it('supports `await using` in browsers without Symbol.asyncDispose', async () => {
  await page.addInitScript(() => {
    // The symbol itself cannot be removed, so replace `Symbol` by a copy without it.
    const { asyncDispose, prototype, length, name, ...known } = Object.getOwnPropertyDescriptors(Symbol);
    globalThis.Symbol = Object.defineProperties((text: string) => Object(Symbol.for(text)).valueOf(), known) as never;
  });
  await visit();
  const methods = await page.evaluate(() => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    return [Symbol.for('Symbol.asyncDispose') in GossipStore.prototype, 'undefined' in GossipStore.prototype];
  });
  expect(methods).toEqual([true, false]);
});

it('forgets a store in memory without touching the stored one of the same name', async () => {
  await visit();
  const found = await page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    const stored = await GossipStore.open('same', { relays: [] });
    await stored.set('k', 'stored');
    const other = await GossipStore.open('same', { relays: [], storage: 'memory' });
    await other.set('k', 'in memory');
    await other.forget({ discard: true });
    const code = await other.get('k').then(String, (error) => error.code);
    await stored.close();
    const again = await GossipStore.open('same', { relays: [] });
    return [code, await again.get('k'), (await GossipStore.list()).map(({ name }) => name)];
  });
  expect(found).toEqual(['Forgotten', 'stored', ['same']]);
});

it('accepts arguments from another frame', async () => {
  await visit();
  const taken = await page.evaluate(async () => {
    const { GossipStore } = (globalThis as unknown as { core: typeof Core }).core;
    const other = document.body.appendChild(document.createElement('iframe')).contentWindow as Window &
      typeof globalThis;
    const secret = other.Uint8Array.from({ length: 32 }, (_, n) => n ** 3);
    const wasm = await other.fetch('/elsewhere/engine');
    const store = await GossipStore.open('x', { relays: [], secret, wasm });
    const value = new other.Map([['at', new other.Date(5)]]);
    await store.set('k', value, { context: other.Uint8Array.from((await store.getSiblings('k')).context) });
    const controller = new other.AbortController();
    const change = store.changes({ signal: controller.signal }).next();
    controller.abort(7);
    const file = new other.File([await store.export()], 'x.gossipstore');
    const copy = await GossipStore.open('y', { relays: [] });
    await copy.import(file);
    return {
      instance: [secret, wasm, value, controller.signal, file].map((argument) => argument instanceof Object),
      aborted: await change.catch((reason) => reason),
      copied: (await copy.get<Map<string, Date>>('k'))?.get('at')?.getTime(),
      invitation: typeof (await store.link({ ttl: 60_000, withoutRelays: true })),
    };
  });
  expect(taken).toEqual({ instance: [false, false, false, false, false], aborted: 7, copied: 5, invitation: 'string' });
});

it('measures images, audio and files in a cache', async () => {
  await visit();
  await page.evaluate(`import('/lru-cache.js').then((lru) => void Object.assign(globalThis, { lru }))`);
  const sizes = await page.evaluate(async () => {
    const { heapSize, LRUCache } = (globalThis as unknown as { lru: typeof import('@gossipstore/core/lru') }).lru;
    const canvas = Object.assign(document.createElement('canvas'), { width: 100, height: 50 });
    const bitmap = await createImageBitmap(canvas);
    const frame = new VideoFrame(canvas, { timestamp: 0 });
    const image = new Image();
    image.src = canvas.toDataURL();
    await image.decode();
    const pictures = [canvas, bitmap, frame, image, new ImageData(100, 50), new OffscreenCanvas(100, 50)];
    const sound = new AudioBuffer({ length: 1_000, numberOfChannels: 2, sampleRate: 44_100 });
    const cache = new LRUCache<number, unknown>({ maxMemoryBytes: 1_000_000 });
    for (const [i, value] of [...pictures, sound, new File(['abc'], 'a')].entries()) cache.set(i, value);
    const measured = [...pictures, sound, new File(['abc'], 'a')].map(heapSize);
    frame.close();
    return { measured, payload: cache.memoryUsage, node: heapSize(document.body) };
  });
  const pictures = Array(6).fill(64 + 20_000);
  expect(sizes).toEqual({ measured: [...pictures, 64 + 8_000, 64 + 3], payload: 6 * 20_000 + 8_003, node: 64 });
});

it.each(['README.md', 'wasm/README.md'])('runs the first example of %s in a page', async (name) => {
  const text = readFileSync(fileURLToPath(new URL(`../../${name}`, import.meta.url)), 'utf8');
  const [, example = ''] = /```ts\n(.*?)```/s.exec(text) ?? [];
  await visit();
  page.on('dialog', (dialog) => dialog.accept('milk'));
  const printed = page.waitForEvent('console', (message) => message.text().includes('/#join='));
  const { code } = await transform(example.replace('@gossipstore/core', '/index.js'), { loader: 'ts' });
  await page.addScriptTag({ type: 'module', content: code });
  await printed;
  await page.mouse.click(5, 5);
  if (name === 'README.md') await page.getByText('milk').waitFor();
});
