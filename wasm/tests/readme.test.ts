/** The code blocks of the READMEs and `docs/node.md` compile. Those that need no page run. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';
import { afterAll, expect, it } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'gossipstore-readme-'));
afterAll(() => rmSync(folder, { recursive: true }));

// The blocks import the package by its name, as an application does.
mkdirSync(join(folder, 'node_modules', '@gossipstore'), { recursive: true });
symlinkSync(join(ROOT, 'wasm', 'dist'), join(folder, 'node_modules', '@gossipstore', 'core'));
for (const name of ['@tanstack', '@types', 'classic-level', 'keyv', 'react', 'yjs', 'zod', 'zustand'])
  symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));

interface Block {
  readonly name: string;
  readonly code: string;
}

const blocks = ['README.md', 'wasm/README.md', 'docs/node.md'].flatMap((page): Block[] => {
  const found = readFileSync(join(ROOT, page), 'utf8').matchAll(/^```(tsx?)\n(.*?)^```/gms);
  return Array.from(found, ([, type, code = ''], i) => ({
    name: `${page.replace('/', '-')}-${i + 1}.${type}`,
    code,
  }));
});

it('has code blocks that compile', () => {
  expect(blocks.length).toBeGreaterThan(5);
  for (const { name, code } of blocks) writeFileSync(join(folder, name), `${code}\nexport {};\n`);
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'esnext', '--moduleResolution', 'bundler'];
  const files = blocks.map(({ name }) => name);
  const tsc = join(ROOT, 'node_modules', '.bin', 'tsc');
  const all = [...options, '--jsx', 'react-jsx', '--lib', 'es2022,dom,dom.iterable', '--types', 'node,react', ...files];
  const { stdout, status } = spawnSync(tsc, all, { cwd: folder, encoding: 'utf8' });
  expect([stdout, status]).toEqual(['', 0]);
});

/** Blocks with a link need a page. `e2e/` runs the same calls in two browsers. */
const runnable = blocks.filter(({ name, code }) => name.endsWith('.ts') && !/\b(document|location)\b/.test(code));

it.each(runnable)('runs $name', ({ name, code }) => {
  const script = join(folder, `${name}.mjs`);
  // A store of which the example does not dispose would keep the process alive.
  writeFileSync(script, `${transformSync(code, { loader: 'ts' }).code}\nprocess.exit(0);`);
  execFileSync(process.execPath, [script], { cwd: folder, timeout: 30_000 });
});
