/**
 * The code of the READMEs and the docs compiles, runs in Node or in a page, and prints the output
 * that it shows. `docs/.vitepress/code-blocks.mjs` defines how blocks form programs.
 */
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { format, promisify } from 'node:util';
import { GossipStore, increment } from '@gossipstore/core';
import { build } from 'esbuild';
import { afterAll, expect, it } from 'vitest';
import { fences, programs } from '../../docs/.vitepress/code-blocks.mjs';
import { Relay } from './accounts.js';
import { emptyTab } from './tabs.js';

/** A longer line makes its block scroll sideways on the site. */
const COLUMNS_MAX = 80;
/** Code that needs a page's globals or its IndexedDB, as it does to open a closed store again. */
const BROWSER_API = /\b(document\.|location|localStorage|GossipStore\.list|close\(\);.*GossipStore\.open)\b/s;

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'gossipstore-docs-'));
afterAll(() => rmSync(folder, { recursive: true }));

const [relay, secondRelay] = await Promise.all([new Relay().start(), new Relay().start()]);
afterAll(() => Promise.all([relay.destroy(), secondRelay.destroy()]));

// The blocks import the package by its name, as an application does.
mkdirSync(join(folder, 'node_modules', '@gossipstore'), { recursive: true });
symlinkSync(join(ROOT, 'wasm', 'dist'), join(folder, 'node_modules', '@gossipstore', 'core'));
for (const name of [
  '@tanstack',
  '@types',
  'classic-level',
  'keyv',
  'minisearch',
  'papaparse',
  'react',
  'react-dom',
  'yjs',
  'zod',
  'zustand',
])
  symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));

const docs = readdirSync(join(ROOT, 'docs')).flatMap((name) => {
  if (name.endsWith('.md')) return [`docs/${name}`];
  const isSection = ['start', 'guides', 'internals'].includes(name);
  return isSection ? readdirSync(join(ROOT, 'docs', name)).map((page) => `docs/${name}/${page}`) : [];
});

const pages = ['README.md', 'wasm/README.md', 'docs/.vitepress/api-examples.md', ...docs].map((page) => ({
  page,
  text: readFileSync(join(ROOT, page), 'utf8'),
}));

const examples = pages.flatMap(({ page, text }) =>
  programs(text).map(({ line, path, code, files, output }) => {
    const root = join(folder, page, String(line));
    for (const [name, source] of Object.entries({ ...files, [path]: code })) writeModule(join(root, name), source);
    const needsPage = path.endsWith('.tsx') || (BROWSER_API.test(code) && !code.includes("from 'node:"));
    return { name: `${page}:${line}`, page, root, file: join(root, path), output, needsPage };
  }),
);

function writeModule(file: string, source: string) {
  const code = source.replaceAll('ws://localhost:9091', relay.url).replaceAll('ws://localhost:9093', secondRelay.url);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${code}\nexport {};\n`);
}

/** Returns the path of a file as it is at the end of a page. */
function finalFile(page: string, path: string) {
  const last = examples.filter((example) => example.page === page).at(-1);
  if (!last) throw new Error(`${page} has no code`);
  return join(last.root, path);
}

it('has no line of code over 80 columns', () => {
  const tooLong = pages.flatMap(({ page, text }) =>
    fences(text).flatMap(({ line, code }) =>
      code.split('\n').flatMap((row, at) => ([...row].length > COLUMNS_MAX ? `${page}:${line + 1 + at}` : [])),
    ),
  );
  expect(tooLong).toEqual([]);
});

it('has code blocks that compile', () => {
  expect(examples.length).toBeGreaterThan(25);
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'esnext', '--moduleResolution', 'bundler'];
  // The template's store reads Vite's variables, and loads the inspector in development.
  const ambient = "interface ImportMeta { env: Record<string, string> } declare module '@gossipstore/inspector';";
  writeFileSync(join(folder, 'template.d.ts'), ambient);
  const files = ['template.d.ts', ...examples.map(({ file }) => file)];
  const tsc = join(ROOT, 'node_modules', '.bin', 'tsc');
  const all = [...options, '--jsx', 'react-jsx', '--lib', 'es2022,dom,dom.iterable', '--types', 'node,react', ...files];
  const { stdout, status } = spawnSync(tsc, all, { cwd: folder, encoding: 'utf8' });
  expect([stdout, status]).toEqual(['', 0]);
});

/** Bundles a module with the other files of its page, and returns the path of the result. */
async function bundleForNode(file: string, footer = '') {
  const outfile = join(mkdtempSync(join(folder, 'bundle-')), 'index.mjs');
  await build({
    entryPoints: [file],
    outfile,
    bundle: true,
    format: 'esm',
    packages: 'external',
    footer: { js: footer },
  });
  return outfile;
}

it.for(examples.filter(({ needsPage }) => !needsPage))('runs $name', async ({ file, output }) => {
  // A store of which the example does not dispose would keep the process alive.
  const bundle = await bundleForNode(file, 'process.exit(0);');
  // Vitest fails a file whose tests together block the event loop for a minute.
  const { stdout } = await promisify(execFile)(process.execPath, [bundle], { cwd: folder, timeout: 50_000 });
  if (output.length > 0) expect(stdout.trimEnd().split('\n')).toEqual(output);
});

/** Runs a module in a new page, with the package as the page serves it. `logged` has its output. */
async function runInPage(file: string) {
  const { outputFiles } = await build({
    entryPoints: [file],
    bundle: true,
    write: false,
    format: 'esm',
    jsx: 'automatic',
    define: { 'import.meta.env.VITE_RELAY': JSON.stringify(relay.url), 'import.meta.env.DEV': 'false' },
    plugins: [
      {
        name: 'package',
        setup: (build) =>
          build.onResolve({ filter: /^@gossipstore\/core$/ }, () => ({ path: '/index.js', external: true })),
      },
    ],
  });
  const page = await emptyTab();
  // Chromium counts a routed page as public, and would keep it from the relay.
  await page.context().grantPermissions(['local-network-access']);
  await page.route('**/block.js', (route) =>
    route.fulfill({ contentType: 'text/javascript', body: outputFiles[0]?.text ?? '' }),
  );
  await page.evaluate('globalThis.logged = []; console.log = (...values) => logged.push(values); undefined');
  await page.evaluate(`document.body.innerHTML = '<div id="app"></div>'; import('/block.js').then(() => {})`);
  return page;
}

it.for(examples.filter(({ needsPage }) => needsPage))('runs $name in a page', async ({ file, output }) => {
  const page = await runInPage(file);
  if (output.length === 0) return;
  const logged = await page.evaluate<unknown[][]>('logged');
  expect(logged.flatMap((values) => format(...values).split('\n'))).toEqual(output);
});

it('turns the React template into a shared board in the tutorial', async () => {
  const page = await runInPage(finalFile('docs/start/five-minutes.md', 'src/main.tsx'));
  const [ideas, done] = [page.getByRole('region', { name: 'Ideas' }), page.getByRole('region', { name: 'Done' })];
  await page.getByLabel('New card').fill('Lisbon');
  await page.keyboard.press('Enter');
  const [dialog] = await Promise.all([
    page.waitForEvent('dialog').then((shown) => shown.dismiss().then(() => shown)),
    page.getByRole('button', { name: 'Invite' }).click(),
  ]);
  await using friend = await GossipStore.join(dialog.defaultValue(), relay.device());
  const items = friend.collection('items');
  const id = await new Promise<string>((resolve) => items.view().subscribe(([row]) => row && resolve(row.id)));

  await friend.disconnect();
  await items.update(id, { text: 'Lisboa', likes: increment(1) });
  await ideas.getByLabel('Text').fill('Lisbon in May');
  await ideas.getByRole('button', { name: '♥ 0' }).click();
  await ideas.getByLabel('Column').selectOption('Done');
  await friend.reconnect();

  await done.getByRole('button', { name: '♥ 2' }).waitFor();
  await done.getByRole('button', { name: 'Keep “Lisboa”' }).click();
  await done.getByRole('button', { name: 'Keep “Lisbon in May”' }).waitFor({ state: 'detached' });
  expect(await done.getByLabel('Text').inputValue()).toBe('Lisboa');
});

it('reads a CSV file as people save it, or names the cause', async () => {
  const recipe = examples.find(({ file }) => readFileSync(file, 'utf8').includes('function parse(file: Blob)'));
  const { parse } = await import(await bundleForNode(recipe?.file ?? ''));
  const read = (text: string | Buffer) => parse(new Blob([text as BlobPart]));
  const clean = 'sku,name,cents\nÄ-1,Bolt,12\nÖ-1,Nut,5';
  const rows = [
    { sku: 'Ä-1', name: 'Bolt', cents: 12 },
    { sku: 'Ö-1', name: 'Nut', cents: 5 },
  ];
  for (const saved of [
    clean,
    clean.replaceAll(',', ';'),
    clean.replaceAll(',', '\t'),
    clean.replaceAll(',', ', '),
    clean.replaceAll(',', '\t').replace(/^/gm, '\t'),
    clean.replaceAll('\n', '\r'),
    clean.replace('\n', '\r\n'),
    clean.replace('sku,name', 'SKU,Name'),
    `\ufeff${clean.replaceAll('\n', '\r\n')}\r\n`,
    `\n\n${clean.replaceAll('\n', '\n\n')}\n,,\n`,
    `${clean.replaceAll(',', ';').replaceAll('\n', '\n\n')}\n;;\n`,
  ])
    expect(await read(saved), saved).toEqual(rows);
  for (const [saved, cause] of [
    [Buffer.from(clean, 'latin1'), 'not UTF-8'],
    [Buffer.from(`\ufeff${clean}`, 'utf16le'), 'not UTF-8'],
    [`Prices of May\n${clean}`, 'first line must name'],
    [`sep=;\n${clean.replaceAll(',', ';')}`, 'first line must name'],
    [`${clean}\nÄ-1,Screw,7`, 'Ä-1 stands twice'],
    [`${clean}\nB-1,Screw,1,50`, 'Row 3: Too many fields'],
    [`${clean}\nB-1,"Screw,1`, 'Row 3: Quoted'],
    [`${clean}\nB-1,Screw,many`, /Row 3.*cents/s],
  ] as const)
    await expect(read(saved)).rejects.toThrow(cause);
});
