/**
 * Documents, copies and upgrades against the promises of their guides: random schedules of three
 * members, with the real engine on a simulated network. `model.test.ts` covers rows and queries.
 */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { PACKAGE_DIST, ROOT } from '../../scripts/paths.mjs';
import { Dice } from '../../scripts/random.mjs';
import { TextSchedule } from './notes-model/text.js';
import { runUpgrades } from './notes-model/upgrades.js';
import { checkEqual, openWorld, type Package } from './notes-model/world.js';
import { seeds } from './random.js';
import { temporaryFolder } from './store.js';

const SEEDS = 2;

/** How many schedules share their members. */
const SCHEDULES_PER_SEED = 10;

/**
 * In the first two, somebody types offline into a text that the backup of another device has
 * brought. In the third, two offline copies overlap in a paragraph that one of them has deleted.
 */
const RARE_SEEDS = [1451881056, 3865689527, 4117067088];

const STORE = 'replicated-store.js';
const YJS = 'adapters/yjs.js';

type Part = 'text' | 'upgrades';
type Bug = [name: string, part: Part, file: string, code: string | RegExp, replacement: string];

const BUGS: Bug[] = [
  ['restore only adds', 'text', YJS, 'history.undo();', ''],
  ['a delete passes a failed copy', 'text', STORE, 'awaited.length === 0', 'true'],
  ['an upgrade has no record', 'upgrades', STORE, /upgrade\.recordsFor\(edit\..*?\)\)(?=\.map)/, '[]'],
  [
    'lost updates are stored again',
    'text',
    YJS,
    /if \(!added\)\s+throw/,
    'if (!added) return this.#edits.push([encodeStateAsUpdate(this.doc)]); $&',
  ],
  ['a document is not reopened', 'text', YJS, 'gone.length === 0', 'true'],
  [
    'typing creates the row',
    'text',
    STORE,
    'writer.writeDocument({',
    'writer.writeDocument({ upsert: [collection, id, []] }) && $&',
  ],
  ['compaction leaves out a stored update', 'text', YJS, '[merged, replaced.map(', '[update, replaced.map('],
  ['there is no compaction offline', 'text', YJS, 'needsCopy = ', '$& false && '],
  [
    'restore removes updates',
    'text',
    STORE,
    'await append()',
    'await append([format.compact(backup)[0] ?? update, [...stored.keys()]])',
  ],
  ['restore deletes nodes', 'text', YJS, /deleteFilter,/, ''],
  ['a copy keeps deleted text', 'text', STORE, 'format?.compact(updates) ?? ', ''],
  ['a backup keeps deleted text', 'text', STORE, /await scrubDocuments\(internals\)\.catch.*/, ''],
  ['an invitation keeps deleted text', 'text', STORE, 'collections.documents().length === 0', 'true'],
  ['a scrub misses the text of a deleted block', 'text', YJS, 'createDeleteSetFromStructStore(doc.store),', ''],
  ['the cleanup of Yjs is written', 'text', YJS, 'this.#isApplying = true', ''],
  ['only the winning record counts', 'upgrades', STORE, 'siblings.every(', 'siblings.slice(0, 1).every('],
  ['an operator resolves conflicts', 'upgrades', STORE, 'isSet && (isSeen', 'true || (isSeen'],
  ['the old field always wins', 'upgrades', STORE, 'values.push({ ...sibling', 'values.unshift({ ...sibling'],
  ['conflicts of the old field are dropped', 'upgrades', STORE, 'of siblingsOf(cell, old)', '$&.slice(0, 1)'],
  [
    'the default comes before the upgrade',
    'upgrades',
    STORE,
    'if (siblings[0])',
    'if (siblings[0] && !this.definition.defaults.has(name))',
  ],
  ['an old version shows a row without its field', 'upgrades', STORE, 'this.#missingField(cell, row) ??', ''],
  ['a converted value is written back', 'upgrades', STORE, '!changed.includes(name)', 'false'],
];

async function load(folder: string): Promise<Package> {
  const files = ['index.js', 'adapters/inspect.js', 'adapters/testing.js', YJS];
  return Object.assign({}, ...(await Promise.all(files.map((file) => import(join(folder, file))))));
}

async function run(code: Package, seed: number, parts: readonly Part[]): Promise<void> {
  const dice = new Dice(seed);
  const world = await openWorld(code, seed, [0, dice.below(3), 2]);
  try {
    for (let n = 0; n < SCHEDULES_PER_SEED; n += 1) {
      for (const part of parts) {
        const log: string[] = [];
        // Ends the last undo step.
        await world.network.advance(501);
        const done =
          part === 'text' ? new TextSchedule(world, `s${n}`, dice).run(log) : runUpgrades(world, `s${n}`, dice, log);
        await done.catch((cause) => Promise.reject(new Error([cause.message, ...log].join('\n'), { cause })));
        checkEqual(world.errors.map(String), [], 'there is no `error` event');
      }
      await setImmediate();
    }
  } finally {
    await Promise.all([world.network.close(), world.elsewhere.close()]);
  }
}

it.each(seeds(SEEDS, RARE_SEEDS))('keeps all invariants (GOSSIPSTORE_SEED=%i)', { timeout: 300_000 }, async (seed) => {
  await run(await load(PACKAGE_DIST), seed, ['text', 'upgrades']);
});

it.each(BUGS)('finds the bug that %s @gate', { timeout: 900_000 }, async (_, part, file, code, replacement) => {
  const root = temporaryFolder();
  const folder = join(root, 'wasm', 'dist');
  mkdirSync(folder, { recursive: true });
  cpSync(PACKAGE_DIST, folder, { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
  const source = readFileSync(join(folder, file), 'utf8');
  expect(source.replace(code, replacement) === source, 'the code has changed; update the bug').toBe(false);
  writeFileSync(join(folder, file), source.replace(code, replacement));
  const faulty = await load(folder);
  const search = async () => {
    for (let seed = 0; seed < 300; seed += 1) await run(faulty, seed, [part]);
  };
  await expect(search()).rejects.toThrow(/^violated: (?!there is no)/);
});
