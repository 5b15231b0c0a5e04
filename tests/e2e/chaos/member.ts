// A member that runs as a Node process, behind a line of its own to each relay.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Status } from '@gossipstore/core';
import type { Dice } from '../../../scripts/random.mjs';
import type { Line } from '../line.ts';
import { ADDITIONS_PER_START, type Entry, type State } from './history.ts';

interface Calls {
  run: undefined;
  pause: undefined;
  close: undefined;
  skewClock: undefined;
  untilSafe: undefined;
  syncedWithPeer: undefined;
  readFiles: undefined;
  status: Status;
  state: State;
}

export class Member {
  readonly directory: string;
  readonly #cache: { maxItems: number } | undefined;
  readonly #historyFiles: string[] = [];
  /** How processes have ended that were not killed. */
  readonly #crashes: Entry[] = [];
  #child: ChildProcess | undefined;
  /** The handlers of replies, by the ids of their calls. */
  #replies: ((result: unknown) => void)[] = [];
  #ended: Promise<unknown> = Promise.resolve();
  #clockSkewMs = 0;

  constructor(
    readonly slot: number,
    readonly lines: readonly Line[],
    private readonly folder: string,
    private readonly dice: Dice,
  ) {
    this.directory = join(folder, `member-${slot}`);
    this.#cache = dice.chance(0.3) ? { maxItems: 20 } : undefined;
  }

  /** The log of all its starts. A line that was cut off is left out. */
  get history(): Entry[] {
    const lines = this.#historyFiles.flatMap((file) => readFileSync(file, 'utf8').split('\n').slice(0, -1));
    return [...lines.map((line) => JSON.parse(line)), ...this.#crashes];
  }

  /** Starts the process, and resolves when its store is open. */
  async open(): Promise<void> {
    const start = this.#historyFiles.length;
    const actor = `m${this.slot}-${start}`;
    const historyFile = join(this.folder, `${actor}.jsonl`);
    writeFileSync(historyFile, '');
    this.#historyFiles.push(historyFile);
    const settings = {
      actor,
      slot: this.slot,
      list: actor,
      firstAddition: start * ADDITIONS_PER_START,
      seed: this.dice.below(2 ** 32),
      directory: this.directory,
      relays: this.lines.map(({ port }) => `ws://127.0.0.1:${port}`),
      cache: this.#cache,
      clockSkewMs: this.#clockSkewMs,
      historyFile,
    };
    const program = join(import.meta.dirname, 'member-process.mjs');
    const child = fork(program, [JSON.stringify(settings)], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    let output = '';
    child.stderr?.on('data', (chunk) => (output = (output + chunk).slice(-2_000)));
    this.#child = child;
    this.#replies = [];
    this.#ended = once(child, 'close').then(([code, signal]) => {
      if (signal !== 'SIGKILL') this.#crashes.push({ type: 'error', actor, code: `exit ${code}`, message: output });
      return `${actor} has ended: ${output}`;
    });
    const replies = this.#replies;
    child.on('message', ({ id, result }: { id: number; result: unknown }) => replies[id]?.(result));
    await this.#nextReply();
  }

  /** Starts the process and its operations. */
  async start(): Promise<void> {
    await this.open();
    await this.call('run');
  }

  call<N extends keyof Calls>(name: N, argument?: unknown): Promise<Calls[N]> {
    // The reply reports a process that has ended.
    this.#child?.send({ id: this.#replies.length, name, argument }, () => {});
    return this.#nextReply() as Promise<Calls[N]>;
  }

  /** Returns whether a call ends in time. One that ends later is ignored. */
  endsWithin(ms: number, name: keyof Calls, argument?: unknown): Promise<boolean> {
    return Promise.race([this.call(name, argument).then(() => true), sleep(ms, false, { ref: false })]);
  }

  async skewClock(ms: number): Promise<void> {
    this.#clockSkewMs = ms;
    await this.call('skewClock', ms);
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.#ended;
  }

  #nextReply(): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#replies.push(resolve);
      void this.#ended.then((message) => reject(new Error(String(message))));
    });
  }
}
