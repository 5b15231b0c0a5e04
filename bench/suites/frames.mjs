/**
 * Measures the most expensive inputs that a peer can send to the engine, and compares them with the
 * bar: `npm run bench -- frames`. `--write` saves the report as `bench/frames.md`. Exits with
 * status 1 if a bar is missed.
 */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure, main, run } from '../scripts/console.mjs';
import { ROOT } from '../scripts/paths.mjs';
import { barTable } from './bars.mjs';
import { machine } from './measure.mjs';

/** How many milliseconds one call of the engine may take. A page draws a frame every 16 ms. */
const BAR_MS = 10;

await main(async (args) => {
  const unknown = args.find((arg) => arg !== '--write');
  if (unknown !== undefined) throw new Failure(`unknown option '${unknown}'`, 'the only option is --write');
  const folder = mkdtempSync(join(tmpdir(), 'gossipstore-bench-'));
  try {
    const bench = ['bench', '--locked', '-p', 'gossipstore-core', '--bench', 'frames', '--', '--out', folder];
    await run('frames', 'cargo', bench);
    const cases = JSON.parse(readFileSync(join(folder, 'frames.json'), 'utf8'));
    const bars = cases.map(({ frame, what, longestMillis }) => [`${frame}: ${what}`, BAR_MS, longestMillis]);
    const { table, short } = barTable(bars);
    const text = `# The most expensive inputs from a peer

\`npm run bench -- frames\`: the processor time in milliseconds of the longest call of the engine, as
native code, for the most expensive known input of each kind. The replica has 100,000 keys by 1,000
authors, and was prepared as each row says. ${machine()}.

${table}
`;
    console.log(`\n${text}`);
    if (args.includes('--write')) writeFileSync(join(ROOT, 'bench', 'frames.md'), text);
    if (short > 0) console.error(`${short} bar(s) missed`);
    return short > 0 ? 1 : 0;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
