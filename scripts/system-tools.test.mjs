// Runs the setup on a machine whose only programs are imitations of sudo, apt and a compiler.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { withFolder } from './paths.mjs';
import { setup } from './setup.mjs';
import { provideSystemTools } from './system-tools.mjs';

const PROGRAMS = {
  env: 'exec /usr/bin/env "$@"',
  true: 'true',
  cc: 'true',
  'c++': '[ -e "$folder/installed" ]',
  sudo: '[ "$1" = -n ] && shift && exec "$@"',
  'apt-get': '[ "$1" != install ] || : > "$folder/installed"',
};

/** Returns the result of `action`, and the commands that ran. `null` removes a program. */
function onMachine(t, { uid = 1000, isTTY = false, ...programs }, action = () => provideSystemTools(['fuzz'])) {
  return withFolder(async (folder) => {
    const log = join(folder, 'log');
    for (const [name, script] of Object.entries({ ...PROGRAMS, ...programs })) {
      const text = `#!/bin/sh\nfolder='${folder}'\necho "${name} $*" >> '${log}'\n${script}\n`;
      if (script) writeFileSync(join(folder, name), text, { mode: 0o755 });
    }
    for (const method of ['log', 'error']) t.mock.method(console, method, () => {});
    t.mock.method(process, 'getuid', () => uid);
    process.stdin.isTTY = isTTY;
    process.env.PATH = folder;
    return { missing: await action(), commands: existsSync(log) ? readFileSync(log, 'utf8') : '' };
  });
}

const SUDO_WITH_PASSWORD = `[ "$1" = -p ] && : > "$folder/cached" && exit; [ -e "$folder/cached" ] && ${PROGRAMS.sudo}`;

test('installs a missing package with sudo', async (t) => {
  const { missing, commands } = await onMachine(t, {});
  assert.equal(missing.size, 0);
  assert.match(commands, /^sudo .* apt-get install .* g\+\+$/m);
});

for (const [name, machine] of Object.entries({ 'as root': { uid: 0 }, 'if nothing is missing': { 'c++': 'true' } })) {
  test(`uses no sudo ${name}`, async (t) => {
    const { missing, commands } = await onMachine(t, machine);
    assert.equal(missing.size, 0);
    assert.doesNotMatch(commands, /sudo/);
  });
}

test('asks once for the password in a terminal', async (t) => {
  const { missing, commands } = await onMachine(t, { sudo: SUDO_WITH_PASSWORD, isTTY: true });
  assert.equal(missing.size, 0);
  assert.equal(commands.match(/^sudo -p/gm).length, 1);
});

const WITHOUT_INSTALLATION = {
  'without sudo': { sudo: null, isTTY: true },
  'without apt': { 'apt-get': null },
  'without a terminal for the password': { sudo: SUDO_WITH_PASSWORD },
  'if sudo refuses': { sudo: 'false', isTTY: true },
  'if apt lacks the package': { 'apt-get': '[ "$1" != install ]' },
};

for (const [name, machine] of Object.entries(WITHOUT_INSTALLATION)) {
  test(`names the command that installs a tool ${name}`, async (t) => {
    const { missing } = await onMachine(t, machine);
    assert.match(missing.get('fuzz'), /`sudo apt-get install g\+\+`/);
  });
}

test('has no network namespaces without sudo', async (t) => {
  const installed = Object.fromEntries(['ip', 'nft', 'openssl', 'curl', 'python3'].map((name) => [name, 'true']));
  const { missing } = await onMachine(t, { ...installed, sudo: null }, () => provideSystemTools(['netlab']));
  assert.match(missing.get('netlab'), /need root/);
});

test('fails for a missing tool that is not optional', async (t) => {
  await assert.rejects(
    onMachine(t, { sudo: null }, () => setup(['fuzz'])),
    /not available: fuzz\n.*apt-get install/,
  );
});
