/**
 * The code blocks of the READMEs and the docs compile and run, in Node or in a page. A block whose
 * first line names a file, as in `// src/store.ts`, can be imported by the others of its page.
 */
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build, transformSync } from 'esbuild';
import { afterAll, expect, it } from 'vitest';
import { emptyTab } from './tabs.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'gossipstore-docs-'));
afterAll(() => rmSync(folder, { recursive: true }));

// The blocks import the package by its name, as an application does.
mkdirSync(join(folder, 'node_modules', '@gossipstore'), { recursive: true });
symlinkSync(join(ROOT, 'wasm', 'dist'), join(folder, 'node_modules', '@gossipstore', 'core'));
for (const name of ['@tanstack', '@types', 'classic-level', 'keyv', 'react', 'react-dom', 'yjs', 'zod', 'zustand'])
  symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));

const docs = readdirSync(join(ROOT, 'docs')).flatMap((name) => {
  if (name.endsWith('.md')) return [`docs/${name}`];
  const isSection = ['start', 'guides', 'concepts', 'choose'].includes(name);
  return isSection ? readdirSync(join(ROOT, 'docs', name)).map((page) => `docs/${name}/${page}`) : [];
});

const blocks = ['README.md', 'wasm/README.md', ...docs].flatMap((page) => {
  const found = readFileSync(join(ROOT, page), 'utf8').matchAll(/^```(tsx?)\n(.*?)^```/gms);
  return Array.from(found, ([, type, code = ''], i) => {
    const name = `${page}/${/^\/\/ (src\/\S+)\n/.exec(code)?.[1] ?? `${i + 1}.${type}`}`;
    const file = join(folder, name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `${code}\nexport {};\n`);
    return { name, file, code, needsPage: type === 'tsx' || /\b(document\.|location|localStorage)\b/.test(code) };
  });
});

it('has code blocks that compile', () => {
  expect(blocks.length).toBeGreaterThan(25);
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'esnext', '--moduleResolution', 'bundler'];
  const files = blocks.map(({ name }) => name);
  const tsc = join(ROOT, 'node_modules', '.bin', 'tsc');
  const all = [...options, '--jsx', 'react-jsx', '--lib', 'es2022,dom,dom.iterable', '--types', 'node,react', ...files];
  const { stdout, status } = spawnSync(tsc, all, { cwd: folder, encoding: 'utf8' });
  expect([stdout, status]).toEqual(['', 0]);
});

it.each(blocks.filter(({ needsPage }) => !needsPage))('runs $name', async ({ file, code }) => {
  // A store of which the example does not dispose would keep the process alive.
  writeFileSync(`${file}.mjs`, `${transformSync(code, { loader: 'ts' }).code}\nprocess.exit(0);`);
  // Vitest fails a file whose tests together block the event loop for a minute.
  await promisify(execFile)(process.execPath, [`${file}.mjs`], { cwd: folder, timeout: 30_000 });
});

/** Runs a block in a new page, with the package as the page serves it. */
async function runInPage(file: string) {
  const { outputFiles } = await build({
    entryPoints: [file],
    bundle: true,
    write: false,
    format: 'esm',
    jsx: 'automatic',
    plugins: [
      {
        name: 'package',
        setup: (build) =>
          build.onResolve({ filter: /^@gossipstore\/core$/ }, () => ({ path: '/index.js', external: true })),
      },
    ],
  });
  const page = await emptyTab();
  await page.route('**/block.js', (route) =>
    route.fulfill({ contentType: 'text/javascript', body: outputFiles[0]?.text ?? '' }),
  );
  await page.evaluate(`document.body.innerHTML = '<div id="root"></div>'; import('/block.js').then(() => {})`);
  return page;
}

it.each(blocks.filter(({ needsPage }) => needsPage))('runs $name in a page', async ({ file }) => {
  await runInPage(file);
});

it('builds a working board in the tutorial', async () => {
  const page = await runInPage(join(folder, 'docs/start/tutorial.md/src/main.tsx'));
  const [ideas, done] = [page.getByRole('region', { name: 'Ideas' }), page.getByRole('region', { name: 'Done' })];
  await page.getByRole('button', { name: 'Go offline' }).click();
  await ideas.getByRole('button', { name: 'Add a card' }).click();
  await ideas.getByLabel('Title').fill('Lisbon');
  await ideas.getByRole('button', { name: '♥ 0' }).click();
  await ideas.getByLabel('Column').selectOption('Done');
  await done.getByRole('button', { name: '♥ 1' }).waitFor();
  expect(await done.getByLabel('Title').inputValue()).toBe('Lisbon');
  await page.getByRole('button', { name: 'Go online' }).waitFor();
});
