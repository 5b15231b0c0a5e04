/** Installs the last commit by its git URL, as a person who has Rust and Node, and no clone. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { fences } from '../../../docs/.vitepress/code-blocks.mjs';
import { ROOT } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { runIn } from '../consumers/consumer.mjs';
import { openTwoBrowsers } from '../consumers/templates.mjs';

test("both installations from git run the README's example in two browsers, and a script", async (t) => {
  const app = mkdtempSync(join(tmpdir(), 'gossipstore-git-'));
  t.after(() => rmSync(app, { recursive: true, force: true }));
  const url = pathToFileURL(ROOT).href;
  writeFileSync(join(app, 'package.json'), '{ "type": "module" }');
  const compiling = { cwd: app, timeout: 30 * 60_000 };
  runIn(compiling, 'npm', 'install', `@gossipstore/core@git+${url}`, 'vite');
  // Without optimisation, it takes a third of the time.
  runIn(
    compiling,
    'cargo',
    'install',
    '--locked',
    '--debug',
    `--root=${app}`,
    `--git=${url}`,
    'gossipstore-relay',
    'gossipstore-cli',
  );

  const port = await freePort();
  const relay = await startRelay({
    binary: join(app, 'bin', 'gossipstore-relay'),
    port,
    identity: join(app, 'relay.key'),
  });
  t.after(() => relay.stop());
  const { code } = fences(readFileSync(join(ROOT, 'README.md'), 'utf8')).find(({ code }) => code.includes('openLink'));
  writeFileSync(join(app, 'main.ts'), code.replace('localhost:9091', `127.0.0.1:${port}`));
  writeFileSync(join(app, 'index.html'), '<!doctype html><body><script type="module" src="main.ts"></script>');
  runIn(app, 'npx', 'vite', 'build');
  const site = await serve(join(app, 'dist'));
  t.after(() => site.close());

  const [ada, ben] = await openTwoBrowsers(t);
  const printed = ada.waitForEvent('console', (message) => message.text().includes('#join='));
  await ada.goto(site.origin);
  const link = (await printed).text();
  ada.once('dialog', (dialog) => dialog.accept('Milk'));
  await ada.mouse.click(50, 50);
  await ben.goto(link);
  await ben.getByText('Milk').waitFor();

  const script = `
    import { GossipStore } from '@gossipstore/core';
    const store = await GossipStore.join(process.argv[1]);
    await store.synced();
    console.log((await store.collection('items').find())[0].text);
    await store.close();`;
  assert.equal(runIn(app, 'node', '--input-type=module', '--eval', script, link).trim(), 'Milk');
  assert.match(runIn(app, join(app, 'bin', 'gossipstore'), '--version'), /^gossipstore/);
});
