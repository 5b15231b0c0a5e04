/**
 * The package in projects of other tools: installed from its tarball, built and opened in Chromium.
 * A store must keep its data over a reload.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { PACKAGE_DIST, ROOT, relayBinary } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { pack } from '../../../scripts/tarballs.mjs';
import { Consumer, visitExtension, visitTwice } from './consumer.mjs';

/**
 * The project, and its entry point: a folder with the built page, or a script of the project that
 * starts a server. Projects without either only run their script `build`.
 */
const CASES = [
  ['Vite 8', 'vite', 'dist'],
  ['the development server of Vite 8', 'vite', 'dev'],
  ['Vite 7', 'vite', 'dist', { vite: '7.3.8' }],
  ['Vite 6', 'vite', 'dist', { vite: '6.4.6' }],
  ['Vite 5', 'vite', 'dist', { vite: '5.4.21' }],
  ['vite-plugin-pwa', 'vite-pwa', 'dist'],
  ['webpack', 'webpack', 'dist'],
  ['Rollup', 'rollup', 'dist'],
  ['Parcel', 'parcel', 'dist'],
  ['esbuild', 'esbuild', 'dist'],
  ['a classic script of esbuild', 'esbuild-classic', 'dist'],
  ['a page without a bundler', 'page', '.'],
  ['a page from the disk, as Electron loads it', 'page', 'file'],
  ['Next.js', 'next', 'start'],
  ['Nuxt', 'nuxt', 'start'],
  ['Solid', 'solid', 'dist'],
  ['Angular', 'angular', 'dist'],
  ['Node', 'node'],
  ['Bun', 'bun'],
  ['Deno', 'deno'],
  ['Jest with jsdom', 'jest'],
  ['Vitest with jsdom', 'vitest'],
  ['abstract-level, by its own tests', 'level'],
  ['Keyv, by its own tests', 'keyv'],
];

/** The soak runs the other cases. */
const IN_GATE = /^(Vite 8|webpack|Next|a page without|Node|Jest|abstract-level|Keyv)/;

let folder;
let tarball;
let relay;

before(async () => {
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-pack-'));
  tarball = (await pack(PACKAGE_DIST, folder)).path;
  relay = await startRelay({ binary: relayBinary('dev'), port: await freePort(), identity: join(folder, 'relay.key') });
  process.env.RELAY = relay.address;
});

after(async () => {
  await relay.stop();
  rmSync(folder, { recursive: true, force: true });
});

for (const [name, project, entryPoint, versions] of CASES) {
  test(`works in ${name}${IN_GATE.test(name) ? '' : ' @soak'}`, async (t) => {
    const consumer = new Consumer(project, tarball, versions);
    t.after(() => consumer.remove());
    if (entryPoint !== 'dev' && consumer.scripts) consumer.run('npm', 'run', 'build');
    if (entryPoint === undefined) return;
    const server = await consumer.serve(entryPoint);
    t.after(() => server.close());
    assert.deepEqual(await visitTwice(server.url), ['visit 1', 'visit 2']);
  });
}

/** Builds a project, and checks that a page of the docs shows one of its files as it is. */
function buildDocumented(t, project, file, page) {
  const consumer = new Consumer(project, tarball);
  t.after(() => consumer.remove());
  assert.ok(readFileSync(join(ROOT, page), 'utf8').includes(readFileSync(join(consumer.folder, file), 'utf8')));
  consumer.run('npm', 'run', 'build');
  return consumer;
}

test('works in SvelteKit, which then starts offline @soak', async (t) => {
  const consumer = buildDocumented(t, 'sveltekit', 'src/service-worker.js', 'docs/start/frameworks.md');
  const built = readdirSync(join(consumer.folder, '.svelte-kit/output/client'), { recursive: true });
  assert.ok(built.some((name) => name.endsWith('.wasm.br')));
  const server = await consumer.serve('start');
  let isServed = true;
  t.after(() => isServed && server.close());
  const goOffline = async (page) => {
    await page.evaluate(() => navigator.serviceWorker.ready.then(() => {}));
    await page.context().setOffline(true);
    isServed = false;
    server.close();
  };
  assert.deepEqual(await visitTwice(server.url, goOffline), ['visit 1', 'visit 2']);
});

test('works in an extension @soak', async (t) => {
  const { folder } = buildDocumented(t, 'extension', 'manifest.json', 'docs/start/bundlers.md');
  assert.deepEqual(await visitExtension(join(folder, 'dist')), ['visit 1', 'visit 2']);
});
