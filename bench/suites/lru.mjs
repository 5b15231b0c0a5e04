/**
 * Compares `LRUCache` with other caches, in Node and Chromium: `npm run bench -- lru`. With
 * `--write`, writes the result to `bench/lru.md`.
 *
 * There are four workloads with 1,000 and 100,000 entries, in three settings: limited by entries
 * with numbers or objects as values, and limited by entries and bytes. Exits with status 1 if
 * another cache is more than 5 % faster somewhere.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { chromium } from '@playwright/test';
import { findChromium, ROOT } from '../scripts/paths.mjs';
import { collectGarbage, importSource, machine, processorTime } from './measure.mjs';
import { makeSite } from './site.mjs';

/** How much slower `LRUCache` may be than the fastest other cache. */
const SLOWER_MAX = 1.05;

const { compareCaches } = await importSource('./lru/comparison.mjs');
const inNode = compareCaches(processorTime, collectGarbage);
const { version, settings: inChromium } = await compareInChromium();

const lines = [
  '# `LRUCache` compared with other caches',
  '',
  'Nanoseconds per operation: medians of 21 rounds, in which all caches take turns; processor time in',
  'Node, elapsed time in Chromium. *Ratio* is the time of the fastest other cache over that of',
  '`LRUCache`, so more than 1 means that `LRUCache` is faster. `tiny-lru` does not count, because it',
  "turns keys into strings: `1` and `'1'` are one key for it.",
  '',
  `* machine: ${machine()}; Chromium ${version}`,
  '* command: `npm run bench -- lru --write`',
];
let short = 0;
for (const [where, settings] of [
  ['Node', inNode],
  ['Chromium', inChromium],
]) {
  lines.push('', `## ${where}`);
  for (const { title, names, rows } of settings) {
    lines.push('', `**${title}**`, '');
    lines.push(`| workload, entries | ${names.join(' | ')} | ratio |`, `|---|${'---:|'.repeat(names.length + 1)}`);
    for (const { workload, times, ratio } of rows) {
      if (ratio < 1 / SLOWER_MAX) short += 1;
      lines.push(`| ${[workload, ...times.map((time) => time.toFixed(0)), ratio.toFixed(2)].join(' | ')} |`);
    }
  }
}
lines.push('', short > 0 ? `${short} of 48 rows fall more than 5 % short.` : 'No row falls more than 5 % short.', '');
console.log(lines.join('\n'));
if (process.argv.includes('--write')) writeFileSync(join(ROOT, 'bench', 'lru.md'), lines.join('\n'));
if (short > 0) process.exitCode = 1;

async function compareInChromium() {
  const folder = mkdtempSync(join(tmpdir(), 'gossipstore-bench-'));
  const browser = await chromium.launch({ executablePath: findChromium(), args: ['--js-flags=--expose-gc'] });
  try {
    const script = "import { compareCaches } from './comparison.mjs'; window.compareCaches = compareCaches;";
    const site = await makeSite(join(folder, 'site'), script, fileURLToPath(new URL('lru', import.meta.url)));
    const page = await browser.newPage();
    await page.goto(site.origin);
    await page.waitForFunction(() => window.compareCaches);
    const settings = await page.evaluate(() =>
      window.compareCaches(
        () => performance.now() * 1e6,
        () => window.gc(),
      ),
    );
    await site.close();
    return { version: browser.version(), settings };
  } finally {
    await browser.close();
    rmSync(folder, { recursive: true, force: true });
  }
}
