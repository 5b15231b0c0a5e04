// The npm package of the relay, installed from the tarballs of `npm run release`.
import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join as path } from 'node:path';
import { RELEASE_DIST } from '../../../scripts/paths.mjs';
import { get, synced } from '../store.ts';
import { expect, RELAY_NOT_REACHED, test } from '../world.ts';

let folder: string;
let installStartedAt: number;
let relay: ChildProcessWithoutNullStreams;

test.beforeEach(() => {
  folder = mkdtempSync(path(tmpdir(), 'gossipstore-npm-'));
  const names = readdirSync(path(RELEASE_DIST, 'npm')).filter((name) => name.startsWith('gossipstore-relay-'));
  const tarballs = names.map((name) => path(RELEASE_DIST, 'npm', name));
  installStartedAt = Date.now();
  execFileSync('npm', ['install', '--offline', '--no-audit', '--no-fund', ...tarballs], { cwd: folder });
});

test.afterEach(async () => {
  // The launcher passes this signal on to the relay. `SIGKILL` would leave the relay running.
  const exited = once(relay, 'exit');
  relay.kill('SIGTERM');
  await exited;
  rmSync(folder, { recursive: true, force: true });
});

/** Starts the installed command. Resolves to the address that it tells people to use. */
async function start(...args: string[]): Promise<string> {
  const { GOSSIPSTORE_RELAY: _, ...env } = process.env;
  relay = spawn('node_modules/.bin/gossipstore-relay', ['--identity', 'relay.key', ...args], { cwd: folder, env });
  let output = '';
  for await (const chunk of relay.stdout.setEncoding('utf8').iterator({ destroyOnReturn: false })) {
    output += chunk;
    const url = /relays: \['(.+)'\]/.exec(output)?.[1];
    if (url !== undefined) return url;
  }
  throw new Error(`the relay printed no address: ${output}`);
}

test('two people meet through the installed relay, at the address that it prints', async ({ invite, join }) => {
  const url = await start('--listen-ws', '127.0.0.1:0');
  expect(url).toMatch(/^ws:\/\/localhost:\d+$/);
  // The relay stops for a moment, and a page may dial it just then.
  const options = { fragment: await invite(url), expectedErrors: [RELAY_NOT_REACHED] };
  const people = [await join('Ada', options), await join('Ben', options)];
  for (const person of people) await person.waitForSync(1);
  console.log(`  from \`npm install\` until two browsers are in sync: ${Date.now() - installStartedAt} ms`);

  const key = readFileSync(path(folder, 'relay.key'));
  relay.kill('SIGTERM');
  expect(await once(relay, 'exit')).toEqual([0, null]);
  expect(await start('--listen-ws', new URL(url).host.replace('localhost', '127.0.0.1'))).toBe(url);
  expect(readFileSync(path(folder, 'relay.key'))).toEqual(key);
  for (const person of people) await person.waitForSync(1);
});

test('the installed command reads and writes the same values as a browser', async ({ invite, join }) => {
  const fragment = await invite(await start('--listen-ws', '127.0.0.1:0'));
  const ada = await join('Ada', { fragment, expectedErrors: [RELAY_NOT_REACHED] });
  await synced(ada.page);
  const env: NodeJS.ProcessEnv = { PATH: process.env.PATH };
  const run = (...args: string[]) =>
    execFileSync('node_modules/.bin/gossipstore-relay', args, { cwd: folder, env, encoding: 'utf8' });
  // The package reads only canonical encodings.
  const json =
    '{"ü":[0,-0,1.0,1.5,0.1,100000.5,-25,1e300,5e-324,9007199254740991,9007199254740992],"aa":"𝄞","b":{"":null}}';
  env.GOSSIPSTORE_INVITATION = `https://example.org/${fragment}`;
  env.GOSSIPSTORE_KEY = run('join').trim();
  run('set', 'theirs', json);
  await expect.poll(() => get(ada.page, 'theirs')).toEqual(JSON.parse(json));
  await ada.page.evaluate((json) => window.gossipstore?.store.set('ours', [JSON.parse(json), new Date(1_000)]), json);
  await synced(ada.page);
  expect(JSON.parse(run('get', 'ours'))).toEqual([JSON.parse(json), { $tag: 1, value: 1 }]);
});
