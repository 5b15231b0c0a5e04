/** Checks an app that was made from a template. An app is `{ cwd, env }`, as for `spawn`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { chromium, expect } from '@playwright/test';
import { CHROMIUM_FLAGS } from '../../../scripts/chromium.mjs';
import { start } from '../../../scripts/console.mjs';
import { findChromium } from '../../../scripts/paths.mjs';
import { freePort } from '../../../scripts/relay.mjs';
import { Device } from '../notes/device.mjs';
import { PlaywrightDriver } from '../notes/playwright-driver.mjs';
import { Story } from '../notes/story.mjs';
import { runIn } from './consumer.mjs';

export const TEMPLATES = ['react', 'plain', 'vue', 'svelte', 'notes'];
export const WAIT = { timeout: 60_000 };

/** Checks that an app syncs two browsers, passes its checks, and builds without the inspector. */
export async function checkApp(t, app, template) {
  const url = await develop(t, app);
  const [ada, ben] = await openTwoBrowsers(t);
  const errors = [];
  for (const page of [ada, ben]) page.on('pageerror', (error) => errors.push(error));
  await (template === 'notes' ? shareNotebook : shareList)(url, ada, ben);
  await expect(ada.getByRole('button', { name: /^GossipStore/ })).toBeVisible(WAIT);
  assert.deepEqual(errors, []);

  for (const script of ['check', 'test', 'build']) runIn(app, 'npm', 'run', script);
  const assets = join(app.cwd, 'dist', 'assets');
  const scripts = readdirSync(assets).filter((name) => name.endsWith('.js'));
  assert.notEqual(scripts.length, 0);
  for (const name of scripts)
    assert.ok(!readFileSync(join(assets, name), 'utf8').includes('gossipstore-inspector'), name);
}

/** Runs `npm run dev` until the test ends. Returns the address of the app. */
export async function develop(t, app) {
  const port = await freePort();
  await launch(t, app, ['npm', 'run', 'dev', '--', '--port', `${port}`], 'Local');
  return `http://localhost:${port}/`;
}

/** Runs a server until the test ends. Resolves when it has printed `readyText`. */
export function launch(t, app, [command, ...args], readyText) {
  const child = start(command, args, { ...app, detached: true });
  t.after(() => process.kill(-child.pid) && once(child, 'close'));
  let output = '';
  return new Promise((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        output += chunk;
        if (output.includes(readyText)) resolve();
      });
    }
    child.once('exit', () => reject(new Error(`${command} ${args.join(' ')} ended:\n${output}`)));
  });
}

export async function openTwoBrowsers(t) {
  const browser = await chromium.launch({ executablePath: findChromium(), args: CHROMIUM_FLAGS });
  t.after(() => browser.close());
  return [await browser.newPage(), await browser.newPage()];
}

function shareNotebook(url, ada, ben) {
  const device = (name, page) => new Device(name, new PlaywrightDriver(page));
  return new Story({ url }, device('Ada', ada), device('Ben', ben)).share();
}

async function shareList(url, ada, ben) {
  const frameShown = ada.getByText('Opening the list…').waitFor(WAIT);
  await ada.route('**/*.wasm', (route) => frameShown.then(() => route.continue()));
  await Promise.all([ada.goto(url), frameShown]);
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
  // The plain address opens Ben's own list, which leads back to the shared one.
  await ben.goto(url);
  await ben.getByRole('link', { name: /^Shared list/ }).click(WAIT);
  await expect(ben.getByLabel('milk')).toBeChecked(WAIT);
}
