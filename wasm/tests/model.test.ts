/**
 * The public API against plain objects: random calls by two tabs and three members in Chromium,
 * with schemas, undo, limited views, files, expiry, restore and failover. `model/` runs in the
 * page. A seed repeats the calls, but not their timing.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { Page } from 'playwright-core';
import { beforeAll, expect, it } from 'vitest';
import type { Counts } from './model/schedule.js';
import { seeds } from './random.js';
import { emptyTab, emptyTabIn, newProfile } from './tabs.js';

const SEEDS = 2;

/** How many schedules share their members. */
const SCHEDULES_PER_SEED = 25;

/** The entry points of `model/laws.ts`. Each runs stories, and returns the number of its checks. */
const LAWS = {
  checkUndo: 'undo returns to the state before, and redo to the state after',
  checkRestore: 'a restore reads like its backup',
  checkNothingLost:
    'a written value is shown, is listed as a conflict, or was replaced or undone; an undo says what it leaves',
};
const STORIES_PER_SEED = 12;

/**
 * Deliberate bugs in the tab's code. Those of the engine are in `tests/bugs`. Without a
 * law, the schedules have to find the bug.
 */
const BUGS: [name: string, code: RegExp, replacement: string, difference: RegExp, law?: keyof typeof LAWS][] = [
  [
    'a row beyond the window enters it',
    /end !== void 0 && selection\.compare\(position, end\) > 0/,
    'false',
    /the view .* differs/,
  ],
  ['a form writes all its fields', /isUnchanged\d*\(base, value\)/, 'false', /differs/],
  [
    'an own increment is shown twice',
    /for \(const \{ field, value, resolvesConflict \} of results\) \{/,
    `for (let { field, value, version, resolvesConflict } of results) {
      if (field === 'likes' && version && cell.version !== version && cell.values.likes === value) value += 1;`,
    /a view shows \d+ likes/,
  ],
  [
    'a call overtakes an update by a function',
    /this\.#barrier\.closeUntil\(new Promise/,
    '(new Promise',
    /differs|likes of/,
  ],
  [
    'an entry is committed before the chunks of its file',
    /if \(!hasAttachments\)/,
    'if (true)',
    /the contents of a file differs|never ends/,
  ],
  [
    'a repeated restore begins anew',
    /(store\.restore\(.*)request\.began\)/,
    'store.beginRestore().then((began) => $1began))',
    /a write during a restore/,
  ],
  ['a call overtakes the file of its row', /this\.#held\.before\(\w+\)/, 'void 0', /differs/],
  [
    'a long batch drops the items that it encodes later',
    /rest\.push\(snapshot\(item\)\)/,
    'void 0',
    /the list of lost values/,
    'checkNothingLost',
  ],
  [
    'a collected view keeps its rows',
    /table\.close\(window\d*\);(?=\s+unwatch)/,
    '',
    /the state after (undo|redo)/,
    'checkUndo',
  ],
];

let script: string;

beforeAll(async () => {
  const entryPoints = [fileURLToPath(new URL('model/schedule.ts', import.meta.url))];
  const { outputFiles } = await build({ entryPoints, bundle: true, globalName: 'model', write: false });
  script = outputFiles.map(({ text }) => text).join('');
});

const preparedPages = new WeakSet<Page>();

async function run<Result = Counts>(page: Page, seed: number, entry = 'runSchedules', count = SCHEDULES_PER_SEED) {
  if (!preparedPages.has(page)) await page.exposeFunction('collectGarbage', () => page.requestGC());
  preparedPages.add(page);
  await page.addScriptTag({ content: script });
  return page.evaluate<Result>(
    `import('/adapters/testing.js').then((testing) => model.${entry}(testing, ${seed}, ${count}))`,
  );
}

it.for(seeds(SEEDS))(
  'gives the results of the model (GOSSIPSTORE_SEED=%i)',
  { concurrent: true, timeout: 300_000 },
  async (seed, { onTestFinished }) => {
    const profile = await newProfile();
    onTestFinished(() => profile.close());
    const counts = await run(await emptyTabIn(profile), seed);
    expect(counts.schedules).toBe(SCHEDULES_PER_SEED);
  },
);

it.for(seeds(SEEDS).flatMap((seed) => Object.entries(LAWS).map(([entry, law]) => [law, seed, entry] as const)))(
  '%s (GOSSIPSTORE_SEED=%i)',
  { concurrent: true, timeout: 300_000 },
  async ([, seed, entry], { onTestFinished }) => {
    const profile = await newProfile();
    onTestFinished(() => profile.close());
    expect(await run<number>(await emptyTabIn(profile), seed, entry, STORIES_PER_SEED)).toBeGreaterThan(0);
  },
);

it.each(BUGS)('finds the bug that %s @gate', { timeout: 300_000 }, async (_, code, replacement, difference, law?) => {
  const source = readFileSync(new URL('../dist/replicated-store.js', import.meta.url), 'utf8');
  expect(source).toMatch(code);
  const page = await emptyTab();
  await page.route('**/replicated-store.js', (route) =>
    route.fulfill({ contentType: 'text/javascript', body: source.replace(code, replacement) }),
  );
  const search = async () => {
    for (let seed = 0; seed < 20; seed += 1) {
      await page.reload();
      await (law ? run(page, seed, law, STORIES_PER_SEED) : run(page, seed));
    }
  };
  await expect(search()).rejects.toThrow(difference);
});
