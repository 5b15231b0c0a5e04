// The fixture of one run: its seed, its folder, its relays, and the count of its faults.
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { test as base, expect } from '@playwright/test';
import { Dice, seeds } from '../../../scripts/random.mjs';
import { freePort } from '../../../scripts/relay.mjs';
import { Line } from '../line.ts';
import { Relay } from '../world.ts';
import { check, checkAgreement } from './checker.ts';
import type { Entry, State } from './history.ts';

/** How long members may take to agree after the last fault. Relays are dialled with a backoff. */
export const HEALING = { timeout: 90_000, intervals: [400] };

/** For how long faults are injected. */
const FAULTS_MS = ['gate', 'soak'].includes(process.env.GOSSIPSTORE_TIER ?? '') ? 20_000 : 6_000;

export class Run {
  readonly dice: Dice;
  readonly folder = mkdtempSync(join(tmpdir(), 'gossipstore-chaos-'));
  readonly relays: Relay[] = [];
  readonly #faults: Record<string, number> = {};
  readonly #cleanUps: (() => unknown)[] = [];

  /** The seed fixes the operations and the faults, but not the timing of the processes. */
  constructor(readonly seed: number) {
    this.dice = new Dice(seed);
  }

  /** Adds a step to the end of the run. The last one added comes first. */
  defer(cleanUp: () => unknown): void {
    this.#cleanUps.unshift(cleanUp);
  }

  async addRelay(): Promise<void> {
    const folder = join(this.folder, `relay-${this.relays.length}`);
    mkdirSync(folder);
    const relay = new Relay(await freePort(), join(folder, 'relay.key'), ['--no-stun']);
    this.defer(() => relay.kill());
    await relay.start();
    this.relays.push(relay);
  }

  /** Opens a line to each relay. */
  async addLines(): Promise<Line[]> {
    const lines = await Promise.all(this.relays.map(({ port }) => Line.open(port)));
    this.defer(() => Promise.all(lines.map((line) => line.close())));
    return lines;
  }

  /** Waits for a random time of 100 ms and up to `ms` more. */
  pause(ms: number): Promise<void> {
    return sleep(100 + this.dice.below(ms));
  }

  /** Calls `round` again and again, for the time of the faults. */
  async repeat(round: () => Promise<unknown>): Promise<void> {
    for (const end = performance.now() + FAULTS_MS; performance.now() < end;) await round();
  }

  /** Picks one of several faults, and counts it. */
  pickFault<F>(faults: Record<string, F>): F {
    const [name, fault] = this.dice.pick(Object.entries(faults));
    this.count(name);
    return fault;
  }

  count(fault: string): void {
    this.#faults[fault] = (this.#faults[fault] ?? 0) + 1;
  }

  /** Waits until the members agree, and returns their states. */
  async agreedStates(read: () => Promise<State[]>): Promise<State[]> {
    let states: State[] = [];
    const differences = async () => {
      states = await read();
      const [first] = states as [State];
      const differs = ({ neighbours }: State) => JSON.stringify(neighbours) !== JSON.stringify(first.neighbours);
      const violations = states.flatMap((state) => [...checkAgreement(state, first)]);
      return [...violations, ...states.filter(differs).map(({ actor }) => `the further stores of ${actor} differ`)];
    };
    await expect.poll(differences, HEALING).toEqual([]);
    const strays = states[0]?.neighbours.flatMap((keys, n) => keys.filter((key) => !key.startsWith(`${n}/`)));
    expect(strays).toEqual([]);
    return states;
  }

  /** Fails the test unless the states follow from the history. */
  verify(history: Entry[], states: State[]): void {
    const operations = history.filter(({ type }) => type === 'invoke').length;
    console.log(`seed ${this.seed}: ${operations} operations, faults ${JSON.stringify(this.#faults)}`);
    expect(operations).toBeGreaterThan(0);
    expect(check(history, states).slice(0, 10)).toEqual([]);
  }

  async end(): Promise<void> {
    for (const cleanUp of this.#cleanUps) await cleanUp();
  }
}

export const test = base.extend<{ run: Run }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's needs from its pattern.
  run: async ({}, use, info) => {
    const run = new Run(seeds(1)[0] as number);
    await use(run);
    await run.end();
    // A seed does not repeat the timing, so the files may be the only evidence of a failure.
    if (info.status === 'passed' || info.status === 'skipped')
      rmSync(run.folder, { recursive: true, force: true, maxRetries: 5 });
    else console.log(`run "${info.title}" again with GOSSIPSTORE_SEED=${run.seed}; its files are in ${run.folder}`);
  },
});
