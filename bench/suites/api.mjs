/** Compares the API in a page with Yjs. Run it with `npm run bench -- api`. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { chromium } from '@playwright/test';
import { findChromium, relayBinary } from '../scripts/paths.mjs';
import { freePort, startRelay } from '../scripts/relay.mjs';
import { median, printMachine, printTable } from './measure.mjs';
import { makeSite } from './site.mjs';

const ROUNDS = 5;
/** How many edits of one card are measured. */
const EDITS = 20;
const HERE = fileURLToPath(new URL('api', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'gossipstore-bench-'));
const browser = await chromium.launch({ executablePath: findChromium() });

try {
  printMachine('npm run bench -- api');
  await memory();
  await cards();
} finally {
  await browser.close();
  rmSync(folder, { recursive: true, force: true });
}

/** Calls `measure` for each contender in each round, in changing order. Returns the results. */
async function alternate(names, measure) {
  const samples = names.map(() => []);
  for (let round = 0; round < ROUNDS; round++) {
    const order = names.map((_, at) => at);
    for (const at of round % 2 ? order.toReversed() : order) samples[at].push(await measure(names[at]));
  }
  return samples;
}

/** Prints how fast 100,000 keys are written and read in memory. */
async function memory() {
  const site = await makeSite(join(folder, 'memory'), "import './memory.mjs'", HERE);
  const samples = await alternate(['gossipstore', 'yjs'], async (name) => {
    const page = await browser.newPage();
    await page.goto(site.origin);
    await page.waitForFunction(() => window.measure);
    const rates = await page.evaluate((name) => window.measure(name), name);
    await page.close();
    return rates;
  });
  await site.close();
  const rows = Object.keys(samples[0][0]).map((what) => {
    const [ours, theirs] = samples.map((rounds) => median(rounds.map((rates) => rates[what])));
    return [what, ...[ours, theirs].map((rate) => Math.round(rate).toLocaleString('en')), (ours / theirs).toFixed(2)];
  });
  printTable([['100,000 keys in memory, per second', 'this store', 'Y.Map', 'ratio'], ...rows]);
}

/** Prints how long it takes to show 5,000 stored cards with React, and an edit by somebody else. */
async function cards() {
  const profiles = {};
  for (const name of ['gossipstore', 'yjs']) {
    const site = await makeSite(join(folder, name), `import './${name}.jsx'`, HERE);
    const context = await browser.newContext();
    profiles[name] = { site, context };
    const page = await context.newPage();
    await page.goto(site.origin);
    await page.waitForFunction(() => window.bench);
    await page.evaluate(() => window.bench.fill());
    await page.close();
  }
  const [ours, theirs] = await alternate(['gossipstore', 'yjs'], async (name) => {
    const { site, context } = profiles[name];
    const page = await context.newPage();
    await page.goto(site.origin);
    await page.waitForFunction(() => 'opened' in window);
    const ms = await page.evaluate(() => window.opened);
    await page.close();
    return ms;
  });
  const seconds = (ms) => `${(ms / 1_000).toFixed(2)} s`;
  const opened = [median(ours), median(theirs)];
  console.log();
  printTable([
    ['5,000 stored cards with React', 'this store', 'SyncedStore', 'ratio'],
    ['from navigation to painted', ...opened.map(seconds), (opened[0] / opened[1]).toFixed(2)],
  ]);
  const edits = await remoteEdits(profiles.gossipstore);
  const [remote, alone] = edits.map((times) => `${median(times).toFixed(0)} ms`);
  console.log(`\nan edit by another browser is painted after ${remote}, a change of the DOM alone after ${alone}`);
  for (const { site } of Object.values(profiles)) await site.close();
}

/**
 * Returns the milliseconds from each edit in one browser to its paint in another, and those that
 * the browser needs to paint a change of the DOM.
 */
async function remoteEdits({ site, context }) {
  const port = await freePort();
  const relay = await startRelay({ binary: relayBinary('release'), port, identity: join(folder, 'relay.key') });
  const page = await context.newPage();
  await page.goto(`${site.origin}?ws://127.0.0.1:${port}`);
  await page.waitForFunction(() => 'opened' in window);
  const link = await page.evaluate(() => window.bench.link());
  const other = await (await browser.newContext()).newPage();
  await other.goto(link);
  await other.waitForFunction(() => 'opened' in window);
  await other.evaluate(() => window.opened);
  const remote = [];
  const alone = [];
  for (let nth = 0; nth < EDITS; nth++) {
    const title = `Renamed ${nth}`;
    const painted = page.evaluate((title) => window.bench.titlePainted(title), title);
    const written = await other.evaluate((title) => window.bench.rename(title), title);
    remote.push((await painted) - written);
    alone.push(await page.evaluate((title) => window.bench.retitle(title), `Changed ${nth}`));
  }
  await relay.stop();
  return [remote, alone];
}
