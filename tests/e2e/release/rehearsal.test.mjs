/**
 * Publishes the result of `npm run release` to a registry on this machine, by the script of the
 * release workflow. Then it uses the packages as a person who has nothing but Node.
 */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { startClusterServices } from '../../../scripts/cluster-services.mjs';
import { ROOT } from '../../../scripts/paths.mjs';
import { startRegistry } from '../../../scripts/registry.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { runIn } from '../consumers/consumer.mjs';
import { checkApp, launch, TEMPLATES } from '../consumers/templates.mjs';

const folder = mkdtempSync(join(tmpdir(), 'gossipstore-rehearsal-'));
const project = join(folder, 'project');
let registry;
/** The environment of the user: no compiler, no Git, and nothing of this checkout. */
let env;

before(async () => {
  registry = await startRegistry(folder);
  const bin = join(folder, 'bin');
  mkdirSync(bin);
  for (const name of ['node', 'npm', 'npx', 'sh']) symlinkSync(runIn(folder, 'which', name).trim(), join(bin, name));
  const unset = Object.keys(process.env).map((name) => [name, undefined]);
  env = { ...Object.fromEntries(unset), ...registry.env, PATH: bin, HOME: folder };
});

after(async () => {
  await registry?.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** Runs the command line in a folder without packages. */
const gossipstore = (key, ...args) =>
  runIn({ cwd: folder, env: { ...env, GOSSIPSTORE_KEY: key } }, 'npx', '@gossipstore/relay', ...args).trim();

/** Creates a store with one value in Node, and returns the key of a member that has joined it. */
function createStore(relay) {
  const program = `
    import { GossipStore } from '@gossipstore/core';
    const store = await GossipStore.open('shopping', { relays: ['${relay}'] });
    await store.set('milk', 2);
    console.log(await store.link());
    await store.synced();
    await store.close();`;
  const link = runIn({ cwd: project, env }, 'node', '--input-type=module', '--eval', program).trim();
  return runIn(
    { cwd: folder, env: { ...env, GOSSIPSTORE_INVITATION: link } },
    'npx',
    '@gossipstore/relay',
    'join',
  ).trim();
}

test('publishes each package after those that it needs, and none twice', (t) => {
  const publish = () => runIn({ cwd: ROOT, env: registry.env }, 'node', 'scripts/publish.mjs', registry.url);
  const output = publish();
  t.diagnostic(output);
  assert.deepEqual(output.match(/(?<=^\+ )\S+(?=@)/gm), [
    `@gossipstore/relay-${process.platform}-${process.arch}`,
    '@gossipstore/relay',
    '@gossipstore/core',
    '@gossipstore/inspector',
    'create-gossipstore',
  ]);
  assert.equal(publish().match(/is already published/g).length, 5);
});

test('installs all packages, each with both licences and those of the code that it contains', () => {
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{}');
  const names = ['@gossipstore/core', '@gossipstore/inspector', '@gossipstore/relay', 'create-gossipstore'];
  runIn({ cwd: project, env }, 'npm', 'install', ...names);
  const hasOnlyOwnCode = (name) => name === '@gossipstore/inspector' || name === 'create-gossipstore';
  for (const name of [...names, `@gossipstore/relay-${process.platform}-${process.arch}`]) {
    const licences = readdirSync(join(project, 'node_modules', name)).filter((file) => file.startsWith('LICENSE'));
    const others = hasOnlyOwnCode(name) ? [] : ['LICENSE-THIRD-PARTY'];
    assert.deepEqual(licences, ['LICENSE-APACHE', 'LICENSE-MIT', ...others], name);
  }
});

test('npx @gossipstore/relay serves a Node program and the command line', async (t) => {
  const host = `127.0.0.1:${await freePort()}`;
  await launch(t, { cwd: folder, env }, ['npx', '@gossipstore/relay', '--listen-ws', host, '--no-stun'], 'listening');
  const key = createStore(`ws://${host}`);
  writeFileSync(join(folder, 'list.txt'), 'eggs');
  gossipstore(key, 'files', 'put', 'list', 'list.txt');
  gossipstore(key, 'export', 'shopping.backup');
  gossipstore(key, 'set', 'milk', '3');
  assert.equal(gossipstore(key, 'get', 'milk'), '3');
  gossipstore(key, 'restore', 'shopping.backup');
  assert.equal(gossipstore(key, 'get', 'milk'), '2');
  gossipstore(key, 'files', 'get', 'list', 'copy.txt');
  assert.equal(readFileSync(join(folder, 'copy.txt'), 'utf8'), 'eggs');
});

test('the released relay runs in a cluster, whose mailboxes survive a kill', async (t) => {
  const programs = join(project, 'node_modules', '@gossipstore', `relay-${process.platform}-${process.arch}`);
  // PostgreSQL may run as another user, who cannot enter the folder of the other tests.
  const data = mkdtempSync(join(tmpdir(), 'gossipstore-'));
  const services = await startClusterServices(data);
  t.after(() => services.stop().then(() => rmSync(data, { recursive: true })));
  const settings = {
    binary: join(programs, 'gossipstore-relay'),
    port: await freePort(),
    identity: join(mkdtempSync(join(folder, 'relay-')), 'relay.key'),
    options: ['--no-stun', ...services.options],
    env: services.env,
  };
  // This generates the key.
  await (await startRelay({ ...settings, options: ['--no-mailboxes'] })).stop();
  let relay = await startRelay(settings);
  t.after(() => relay.stop());
  const key = createStore(`ws://127.0.0.1:${settings.port}`);
  relay.signal('SIGKILL');
  await relay.exited;
  relay = await startRelay(settings);
  assert.equal(gossipstore(key, 'get', 'milk'), '2');
});

for (const template of TEMPLATES) {
  test(`npm create gossipstore makes a working app from the template ${template}`, async (t) => {
    runIn({ cwd: folder, env }, 'npm', 'create', 'gossipstore', template, '--', '--template', template);
    const app = { cwd: join(folder, template), env };
    runIn(app, 'npm', 'install');
    await checkApp(t, app, template);
  });
}
