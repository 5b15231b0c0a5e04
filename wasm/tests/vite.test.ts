/**
 * The package in a separate project, installed as from the registry, under the development servers
 * of Vite 5, 6 and 7. These bundle the JavaScript of dependencies and leave their other files
 * behind.
 */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { brotliDecompressSync } from 'node:zlib';
import { preloadEngine } from '@gossipstore/core/vite';
import { chromium, type Page } from 'playwright-core';
import { expect, it, onTestFinished, vi } from 'vitest';
import { CHROMIUM_FLAGS } from '../../scripts/chromium.mjs';
import { findChromium } from '../../scripts/paths.mjs';

/** Loads a version of Vite. */
const vite = (major: number) => import(`vite${major}`);

it.each([
  [5, 'in the project', '.', '/', ''],
  [6, 'in the project', '.', '/', ''],
  [7, 'in the project', '.', '/', ''],
  [7, 'in a workspace around it', '..', '/base/', ''],
  [7, 'with the debug engine', '.', '/', "import '@gossipstore/core/debug';"],
])(
  'opens a store under the development server of Vite %i without configuration, installed %s',
  async (major, _, installed, base, prelude) => {
    const root = createApp(installed, prelude);
    const { createServer, version } = await vite(major);
    expect(version).toMatch(new RegExp(`^${major}\\.`));
    const server = await createServer({
      root,
      base,
      configFile: false,
      logLevel: 'error',
      server: { host: '127.0.0.1', port: 0 },
    });
    onTestFinished(() => server.close());
    await server.listen();
    await expectOpens(await newPage(), server.resolvedUrls.local[0]);
  },
);

it('downloads the preloaded engine once, and before the script has arrived', async () => {
  const { build, preview } = await vite(7);
  const config = { root: createApp('.', ''), configFile: false, logLevel: 'error' };
  await build({ ...config, plugins: [preloadEngine({ compress: false })] });
  const server = await preview({ ...config, preview: { host: '127.0.0.1', port: 0 } });
  onTestFinished(() => server.close());
  const page = await newPage();
  const requested = page.waitForRequest('**/*.wasm');
  await page.route('**/*.js', (route) => requested.then(() => route.continue()));
  const urls: string[] = [];
  page.on('request', (request) => urls.push(request.url()));
  await expectOpens(page, server.resolvedUrls.local[0]);
  expect(urls.filter((url) => url.endsWith('.wasm'))).toHaveLength(1);
});

it.each([5, 7])('puts the script outside of comments, with the nonce, in Vite %i', async (major) => {
  const root = createApp('.', '');
  const head =
    '<head><!-- <link rel="icon" href="icon.svg"> --><script type="module" src="/src/main.js"></script></head>';
  writeFileSync(join(root, 'index.html'), `<!doctype html><html>${head}</html>`);
  const plugins = [preloadEngine({ compress: false })];
  await (await vite(major)).build({ root, configFile: false, logLevel: 'error', html: { cspNonce: 'N' }, plugins });
  const html = readFileSync(join(root, 'dist/index.html'), 'utf8');
  expect(html.replace(/<!--.*?-->/gs, '')).toMatch(/<script nonce="N">self\[/);
});

it('writes compressed files, and warns if there is no page to preload from', async () => {
  const { build, createLogger } = await vite(7);
  const root = createApp('.', '');
  // The real engine would take many seconds, and the plug-in does not look inside.
  writeFileSync(join(root, 'node_modules/@gossipstore/core/gossipstore_bg.wasm'), Buffer.alloc(100_000, 'engine'));
  const customLogger = { ...createLogger('error'), warn: vi.fn() };
  const rollupOptions = { input: join(root, 'src/main.js') };
  await build({ root, configFile: false, customLogger, build: { rollupOptions }, plugins: [preloadEngine()] });
  expect(customLogger.warn.mock.calls.join()).toContain('not preloaded');
  const read = (name: string) => readFileSync(join(root, 'dist/assets', name));
  const names = readdirSync(join(root, 'dist/assets')).filter((name) => !name.endsWith('.br'));
  expect(names.map((name) => extname(name)).sort()).toEqual(['.js', '.wasm']);
  for (const name of names) expect(brotliDecompressSync(read(`${name}.br`)).equals(read(name))).toBe(true);
});

/** Returns the folder of a new app. `installed` is the folder of its packages, relative to it. */
function createApp(installed: string, prelude: string): string {
  const workspace = mkdtempSync(join(tmpdir(), 'gossipstore-vite-'));
  const root = join(workspace, 'app');
  const modules = join(root, installed, 'node_modules');
  mkdirSync(join(root, 'src'), { recursive: true });
  cpSync(fileURLToPath(new URL('../dist', import.meta.url)), join(modules, '@gossipstore/core'), { recursive: true });
  writeFileSync(join(workspace, 'package.json'), '{ "private": true, "workspaces": ["app"] }');
  writeFileSync(join(root, 'package.json'), '{ "private": true, "type": "module" }');
  writeFileSync(join(root, 'index.html'), '<!doctype html><script type="module" src="/src/main.js"></script>');
  const main = `${prelude} import { GossipStore } from '@gossipstore/core';
    GossipStore.open('x').then((store) => store.set('k', 1)).then(() => 'opened', String).then((result) => { document.title = result; });`;
  writeFileSync(join(root, 'src/main.js'), main);
  onTestFinished(() => rmSync(workspace, { recursive: true, force: true }));
  return root;
}

async function newPage(): Promise<Page> {
  const browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
  onTestFinished(() => browser.close());
  return browser.newPage();
}

async function expectOpens(page: Page, url: string): Promise<void> {
  await page.goto(url);
  await page.waitForFunction(() => document.title !== '');
  expect(await page.title()).toBe('opened');
}
