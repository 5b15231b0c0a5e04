/**
 * The ways to a first app: `npm run app:create`, `npm run app:add` and `npm create gossipstore`.
 * The apps sync between two browsers.
 */
import assert from 'node:assert/strict';
import { cpSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { after, before, test } from 'node:test';
import { brotliCompressSync } from 'node:zlib';
import { expect } from '@playwright/test';
import { buildSync } from 'esbuild';
import { programs } from '../../../docs/.vitepress/code-blocks.mjs';
import { INSPECTOR_DIST, ROOT } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { pack } from '../../../scripts/tarballs.mjs';
import { runIn } from './consumer.mjs';
import { checkApp, develop, openTwoBrowsers, TEMPLATES, WAIT } from './templates.mjs';

const INSPECTOR_BYTES_MAX = 40_000;

let folder;

before(() => {
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-create-'));
});

after(() => rmSync(folder, { recursive: true, force: true }));

/** Runs a script of the clone. A build would replace programs that other tests are running. */
const npmRun = (script, app, ...args) =>
  runIn(ROOT, 'npm', 'run', script, '--', relative(ROOT, app), ...args, '--no-build');

// The rehearsal of a release checks all templates.
test('app:create makes an app that syncs two browsers, passes its checks, and builds', async (t) => {
  const cwd = join(folder, 'react');
  npmRun('app:create', cwd, '--template', 'react');
  await checkApp(t, { cwd }, 'react');
});

test('app:add replaces an earlier build in an app, and the code of the first page syncs two browsers', async (t) => {
  const app = join(folder, 'existing app');
  const vendor = join(app, 'vendor', 'gossipstore');
  cpSync(join(import.meta.dirname, 'vite'), app, { recursive: true });
  runIn(app, 'npm', 'pkg', 'set', 'scripts.dev=vite');
  // An earlier build has the same version, and other contents.
  const earlier = mkdtempSync(join(folder, 'earlier-'));
  cpSync(join(ROOT, 'wasm', 'dist', 'package.json'), join(earlier, 'package.json'));
  runIn(app, 'npm', 'install', (await pack(earlier, vendor)).path);

  npmRun('app:add', app);
  assert.equal(readdirSync(vendor).filter((name) => name.includes('core')).length, 1);
  for (const name of ['core', 'inspector', 'relay'])
    assert.ok(lstatSync(join(app, 'node_modules', '@gossipstore', name)).isDirectory(), name);

  const port = await freePort();
  const binary = join(app, 'node_modules', '.bin', 'gossipstore-relay');
  const relay = await startRelay({ binary, port, identity: join(folder, 'relay.key') });
  t.after(() => relay.stop());
  const [{ code }] = programs(readFileSync(join(ROOT, 'docs', 'start', 'five-minutes.md'), 'utf8'));
  writeFileSync(join(app, 'list.ts'), code.replace('9091', port));
  writeFileSync(join(app, 'main.js'), "import './list.ts';");
  const url = await develop(t, { cwd: app });
  const [ada, ben] = await openTwoBrowsers(t);
  const link = ada.waitForEvent('console', { predicate: (message) => message.text().startsWith(url), ...WAIT });
  await ada.goto(url);
  await ben.goto((await link).text());
  await ben.getByPlaceholder('Add an item').fill('milk', WAIT);
  await ben.keyboard.press('Enter');
  await expect(ada.getByText('milk')).toBeVisible(WAIT);
});

test('app:create and app:add refuse a wrong folder or option', () => {
  const app = join(folder, 'absent');
  assert.throws(() => npmRun('app:add', app), /has no package\.json/);
  assert.throws(() => npmRun('app:create', join(ROOT, 'my-app')), /is inside the clone/);
  assert.throws(() => npmRun('app:create', app, '--template', 'angular'), /no template "angular"/);
  assert.throws(() => npmRun('app:create', app, '--fast'), /Unknown option '--fast'/);
});

test('the tarball of create-gossipstore makes the same apps as its sources', async () => {
  const sources = join(ROOT, 'packages', 'create');
  const { path } = await pack(sources, folder);
  for (const template of TEMPLATES) {
    runIn(
      folder,
      'npm',
      'exec',
      '--yes',
      '--package',
      path,
      '--',
      'create-gossipstore',
      `packed/${template}`,
      template,
    );
    runIn(folder, process.execPath, join(sources, 'create.js'), `sources/${template}`, template);
  }
  runIn(folder, 'diff', '-r', 'packed', 'sources');
});

test('refuses a folder that has files, an unknown template, and a question without a terminal', () => {
  mkdirSync(join(folder, 'taken'));
  writeFileSync(join(folder, 'taken', 'index.html'), 'mine');
  const run = (...args) => runIn(folder, process.execPath, join(ROOT, 'packages', 'create', 'create.js'), ...args);
  assert.throws(() => run('taken', '--template', 'vue'), /taken exists and is not empty/);
  assert.throws(() => run('new', '--template', 'angular'), /no template "angular"\.\nUsage/);
  assert.throws(() => run('new'), /template is missing/);
  assert.deepEqual(readdirSync(join(folder, 'taken')), ['index.html']);
});

test('the inspector stays under 40 KB with Brotli', (t) => {
  const entryPoints = [join(INSPECTOR_DIST, 'index.js')];
  const options = { bundle: true, minify: true, format: 'esm', write: false, external: ['@gossipstore/core'] };
  const { length } = brotliCompressSync(buildSync({ entryPoints, ...options }).outputFiles[0].contents);
  t.diagnostic(`the inspector with Lit: ${length} bytes`);
  assert.ok(length < INSPECTOR_BYTES_MAX, `${length} bytes`);
});
