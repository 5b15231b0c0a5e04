/** The debug engine in a real page, which one import turns on. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type * as Core from '@gossipstore/core';
import { type Browser, chromium } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CHROMIUM_FLAGS } from '../../scripts/chromium.mjs';
import { findChromium } from '../../scripts/paths.mjs';
import { serve } from '../../scripts/serve.mjs';

declare const GossipStore: typeof Core.GossipStore;

const DEBUG_LINE = "import '@gossipstore/core/debug';";

let browser: Browser;
let site: { origin: string; close(): Promise<void> };

beforeAll(async () => {
  browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
  site = await serve(fileURLToPath(new URL('../dist', import.meta.url)));
});

afterAll(async () => {
  await browser.close();
  await site.close();
});

/** Opens a page that imports these files of the package. Records its console and its engines. */
async function visit(...files: string[]) {
  const page = await browser.newPage();
  const lines: string[] = [];
  const engines: string[] = [];
  page.on('console', (message) => lines.push(`${message.type()}: ${message.text()}`));
  page.on('request', (request) => engines.push(...(request.url().match(/\w+\.wasm$/) ?? [])));
  // Any document of the origin can import the package.
  await page.goto(`${site.origin}/package.json`);
  const load = (file: string) => page.evaluate(`import('/${file}').then((it) => void Object.assign(window, it))`);
  for (const file of files) await load(file);
  return { page, lines, engines, load };
}

async function write(): Promise<unknown> {
  const store = await GossipStore.open('notes');
  await store.set('key', 'a private value');
  return store.get('key');
}

/** Rust's `SystemTime` panics at a time before 1970. Returns the error of the write. */
async function causePanic(): Promise<Pick<Core.GossipStoreError, 'code' | 'message'>> {
  const store = await GossipStore.open('notes', { storage: 'memory' });
  Date.now = () => -1;
  return store.set('key', 1).then(
    () => Promise.reject(new Error('the write has succeeded')),
    ({ code, message }) => ({ code, message }),
  );
}

it('replaces the published engine, and logs what it does without the values', async () => {
  const { page, lines, engines } = await visit('index.js', 'debug.js');
  expect(await page.evaluate(write)).toBe('a private value');
  expect(engines).toEqual(['gossipstore_debug.wasm']);
  await expect.poll(() => lines).toContainEqual(expect.stringMatching(/^info: .* opened a store .*keys=0/));
  await expect.poll(() => lines.join('\n')).toMatch(/^debug: .* the data changed revision=1 keys=1$/m);
  expect(lines.join()).not.toContain('private');
});

it('shows the message, the place and the functions of a panic in the console', async () => {
  const { page, lines } = await visit('debug.js', 'index.js');
  const { code, message } = await page.evaluate(causePanic);
  const panic = /panicked at \S+\.rs:\d+:\d+:\sfound negative timestamp/;
  await expect.poll(() => lines.find((line) => /^error: .*panicked/.test(line))).toMatch(panic);
  expect(lines.join('\n')).toMatch(/at .*gossipstore_net.*::runtime::environment::/);
  expect([code, message]).toEqual(['Internal', expect.stringMatching(panic)]);
  expect(message).not.toContain(DEBUG_LINE);
});

it('is named by an `Internal` error of the other engine, which logs nothing', async () => {
  const { page, lines, engines } = await visit('index.js');
  await page.evaluate(write);
  expect([engines, lines.filter((line) => line.includes('gossipstore_'))]).toEqual([['gossipstore_bg.wasm'], []]);
  expect(await page.evaluate(causePanic)).toEqual({ code: 'Internal', message: expect.stringContaining(DEBUG_LINE) });
});

it('warns if it is imported after the other engine has started', async () => {
  const { page, lines, load } = await visit('index.js');
  await page.evaluate(write);
  await load('debug.js');
  await expect.poll(() => lines.join('\n')).toMatch(/^warning: .*import it before the first store is opened/m);
});

it('refuses the file of another engine, names its own, and opens at the next attempt', async () => {
  const { page } = await visit('debug.js', 'index.js');
  // The last byte belongs to the engine's mark.
  const other = readFileSync(new URL('../dist/gossipstore_debug.wasm', import.meta.url));
  other[other.length - 1] = '!'.charCodeAt(0);
  await page.route('**/*.wasm', (route) => route.fulfill({ body: other, contentType: 'application/wasm' }), {
    times: 1,
  });
  const refusal = await page.evaluate(() =>
    GossipStore.open('notes').catch(({ code, message }) => `${code} ${message}`),
  );
  expect(refusal).toMatch(/^EngineUnavailable .*another engine.*needs gossipstore_debug\.wasm/);
  expect(await page.evaluate(write)).toBe('a private value');
});
