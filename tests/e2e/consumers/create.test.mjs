/**
 * `npm create gossipstore`, from the packed tarballs in an empty folder: each template syncs
 * between two browsers, and passes its own commands. The short form tests only the first.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { brotliCompressSync } from 'node:zlib';
import { chromium, expect } from '@playwright/test';
import { buildSync } from 'esbuild';
import { packRelay } from '../../../relay/npm/build.mjs';
import { CHROMIUM_FLAGS } from '../../../scripts/chromium.mjs';
import { start } from '../../../scripts/console.mjs';
import { isLong } from '../../../scripts/form.mjs';
import {
  findChromium,
  INSPECTOR_DIST,
  PACKAGE_DIST,
  programNames,
  programsFolder,
  ROOT,
} from '../../../scripts/paths.mjs';
import { freePort } from '../../../scripts/relay.mjs';
import { pack, runIn } from './consumer.mjs';

const TEMPLATES = ['react', 'plain', 'vue', 'svelte'];
const INSPECTOR_BYTES_MAX = 40_000;
const WAIT = { timeout: 60_000 };

let folder;
let creator;
let tarballs;

before(() => {
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-create-'));
  // npm would compress the programs of a development build for longer than all else takes.
  for (const name of programNames(process.platform))
    writeFileSync(join(folder, name), `#!/bin/sh\nexec '${join(programsFolder('dev'), name)}' "$@"\n`, { mode: 0o755 });
  const relay = packRelay({ [`${process.platform}-${process.arch}`]: folder });
  creator = pack(folder, join(ROOT, 'packages', 'create'));
  tarballs = [PACKAGE_DIST, join(ROOT, 'packages', 'inspector'), ...relay].map((source) => pack(folder, source));
});

after(() => rmSync(folder, { recursive: true, force: true }));

const create = (...args) =>
  runIn(folder, 'npm', 'exec', '--yes', '--package', creator, '--', 'create-gossipstore', ...args);

/** Runs `npm run dev` until the test ends. Returns the address of the app. */
async function develop(t, app) {
  const port = await freePort();
  const child = start('npm', ['run', 'dev', '--', '--port', `${port}`], { cwd: app, detached: true });
  t.after(() => process.kill(-child.pid) && once(child, 'close'));
  let output = '';
  await new Promise((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        output += chunk;
        if (output.includes('Local')) resolve();
      });
    }
    child.once('exit', () => reject(new Error(`npm run dev ended:\n${output}`)));
  });
  return `http://localhost:${port}/`;
}

async function syncTwoBrowsers(t, url) {
  const browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
  t.after(() => browser.close());
  const [ada, ben] = [await browser.newPage(), await browser.newPage()];
  const errors = [];
  for (const page of [ada, ben]) page.on('pageerror', (error) => errors.push(error));
  await ada.goto(url);
  await expect(ada.getByRole('button', { name: /^GossipStore/ })).toBeVisible(WAIT);
  await ada.getByLabel('New item').fill('milk');
  await ada.keyboard.press('Enter');
  const link = new Promise((resolve) =>
    ada.once('dialog', (dialog) => dialog.dismiss().then(() => resolve(dialog.defaultValue()))),
  );
  await ada.getByRole('button', { name: 'Invite' }).click();
  await ben.goto(await link);
  await ben.getByLabel('milk').check(WAIT);
  await ben.getByRole('button', { name: '♥ 0' }).click();
  await expect(ada.getByLabel('milk')).toBeChecked(WAIT);
  await expect(ada.getByRole('button', { name: '♥ 1' })).toBeVisible(WAIT);
  assert.deepEqual(errors, []);
}

for (const template of isLong() ? TEMPLATES : TEMPLATES.slice(0, 1)) {
  test(`the template ${template} syncs two browsers, passes its checks, and builds without the inspector`, async (t) => {
    const startedAt = Date.now();
    const app = join(folder, template);
    create(template, '--template', template);
    runIn(app, 'npm', 'install', '--no-audit', '--no-fund', '--loglevel=error', ...tarballs);
    await syncTwoBrowsers(t, await develop(t, app));
    t.diagnostic(`from npm create to two windows in sync: ${Math.round((Date.now() - startedAt) / 1_000)} s`);
    for (const script of ['check', 'test', 'build']) runIn(app, 'npm', 'run', script);
    const assets = join(app, 'dist', 'assets');
    const scripts = readdirSync(assets).filter((name) => name.endsWith('.js'));
    assert.notEqual(scripts.length, 0);
    for (const name of scripts)
      assert.ok(!readFileSync(join(assets, name), 'utf8').includes('gossipstore-inspector'), name);
  });
}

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
