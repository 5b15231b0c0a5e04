/**
 * Accounts against their promises, with a real relay and a crash between any two steps of a call.
 * A seed repeats the calls, but not their timing.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Account } from '@gossipstore/core/account';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { ACTIONS, type Step, World } from './account-model/world.js';
import { Relay } from './accounts.js';
import { seededRandom, seeds } from './random.js';

const SCHEDULES = 2;
const STEPS = 8;

/**
 * In the first, a device learns a rekey of its member only from the answer that denies its old key.
 * In the second, a device crashes in the background, as it resumes a lock-out, and before a write.
 */
const RARE_SEEDS = [1857200554, 1272642638];

/** No call of these schedules has more steps. */
const CRASH_POINTS = 12;

const OPTIONS = { concurrent: true, timeout: 300_000 };

const on = (device: number, ...actions: Step['action'][]) => actions.map((action) => ({ action, device }));

/** Deliberate bugs in the account's bundle. Those of the engine are in `tests/bugs`. */
const BUGS: [name: string, code: RegExp, replacement: string, steps: Step[], violation: RegExp][] = [
  [
    'a device signs out without uploading',
    /async signOut\(uploads, progress\) \{/,
    '$& uploads = false;',
    on(0, 'writeOffline', 'signOut'),
    /is lost/,
  ],
  [
    'a lock-out leaves the stores out',
    /const exposed = session\.entries\./,
    'const exposed = [].',
    on(0, 'write', 'steal', 'lockOut'),
    /the thief reads/,
  ],
  [
    'a deletion has no marker',
    /await withStore\(core\.open\(marker\).*?(?=await this\.#erase)/s,
    'await this.forget(LIST);',
    [...on(0, 'write'), { action: 'signOut', device: 0, crashesAfter: 3 }],
    /files after signing out/,
  ],
  ['the stores of an encrypted device are plain', /storageKey: this\.key,/, '', on(2, 'write'), /a canary is stored/],
];

const relay = new Relay();

beforeAll(async () => {
  // Each device that is signed out says so.
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  await relay.start();
});
afterAll(() => relay.destroy());

async function run(steps: readonly Step[], AccountClass = Account): Promise<void> {
  const world = new World(AccountClass, relay);
  try {
    for (const step of steps) await world.run(step);
    await world.check();
  } catch (cause) {
    throw new Error(`${(cause as Error).message}, after ${JSON.stringify(steps)}`, { cause });
  } finally {
    await world.close();
  }
}

it.for(seeds(SCHEDULES, RARE_SEEDS))('keeps the promises (GOSSIPSTORE_SEED=%i)', OPTIONS, async (seed) => {
  const random = seededRandom(seed);
  const below = (count: number) => Math.floor(random() * count);
  const step = () => ({
    action: ACTIONS[below(ACTIONS.length)] as Step['action'],
    device: below(3),
    crashesAfter: below(2) === 0 ? below(CRASH_POINTS) : undefined,
  });
  await run(Array.from({ length: STEPS }, step));
});

const crashes = (['signIn', 'write', 'adopt', 'lockOut', 'signOut'] as const).flatMap((action) =>
  Array.from({ length: CRASH_POINTS }, (_, crashesAfter) => [action, crashesAfter] as const),
);

it.for(crashes)('survives a crash of %s after %i steps @gate', OPTIONS, async ([action, crashesAfter]) => {
  const device = action === 'signIn' ? 1 : 0;
  await run([...on(0, 'writeOffline', 'steal'), { action, device, crashesAfter }, ...on(device, 'write', 'lockOut')]);
});

it('completes an adoption that a crash and a lock-out have interrupted', OPTIONS, async () => {
  await run([{ action: 'adopt', device: 0, crashesAfter: 3 }, ...on(0, 'lockOut')]);
});

it.for(BUGS)('finds the bug that %s @gate', OPTIONS, async ([name, code, replacement, steps, violation]) => {
  const bundle = new URL('../dist/adapters/account.js', import.meta.url);
  const source = readFileSync(bundle, 'utf8');
  expect(source).toMatch(code);
  const file = join(relay.folder, `${name}.mjs`);
  const store = new URL('../replicated-store.js', bundle).href;
  writeFileSync(file, source.replace(code, replacement).replaceAll('../replicated-store.js', store));
  const mutated = await import(pathToFileURL(file).href);
  await expect(run(steps, mutated.Account)).rejects.toThrow(violation);
});
