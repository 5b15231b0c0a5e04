/**
 * Keeps the tabs of a browser in step about their account. Elsewhere there is one user of a
 * storage, and only its own calls take turns.
 */

import { isServer } from '../platform/server.js';
import { openChannel } from './changes.js';
import type { AccountLocation } from './device.js';

/** The lock under which the account of a device, or its list, is changed. */
const TURN_LOCK = 'gossipstore:account/turn';
/** The lock that all tabs with an open account share. */
const SESSION_LOCK = 'gossipstore:account/session';
const CHANNEL = 'gossipstore:account/tabs';

/** How long to wait for another tab, in milliseconds. A frozen one follows when it resumes. */
const KEY_TIMEOUT_MS = 1_000;
const STOP_TIMEOUT_MS = 5_000;

/**
 * A command to the other tabs. `lock`: close all stores and drop the key. `pause`: the sender is
 * signing out; close all stores, and open the account again if it still exists afterwards.
 */
export type Order = 'lock' | 'pause';

type Message = { type: Order } | { type: 'ask' } | { type: 'key'; key: Uint8Array };

export class Tabs {
  readonly location: AccountLocation;
  readonly #locks: LockManager | undefined;
  #channel: BroadcastChannel | undefined;
  #turn: Promise<unknown> = Promise.resolve();
  #release: (() => void) | undefined;
  #onKey: (key: Uint8Array) => void = () => {};

  constructor(location: AccountLocation) {
    this.location = location;
    this.#locks = location.storage === 'indexeddb' && !isServer() ? globalThis.navigator?.locks : undefined;
  }

  /** Runs some work while no other call of any tab changes the account. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(() => this.#withLock(TURN_LOCK, {}, work));
    this.#turn = result.catch(() => {});
    return result;
  }

  /** Obeys the other tabs, and gives them the key, until `stopListening`. */
  listen(onOrder: (order: Order) => void, key: () => Uint8Array | undefined): void {
    this.#channel = this.#locks && openChannel(this.#scoped(CHANNEL));
    this.#channel?.addEventListener('message', ({ data }: MessageEvent<Message>) => {
      const own = key();
      if (data.type === 'key') this.#onKey(data.key);
      else if (data.type !== 'ask') onOrder(data.type);
      else if (own) this.#send({ type: 'key', key: own });
    });
  }

  stopListening(): void {
    this.#channel?.close();
    this.#channel = undefined;
  }

  /** Shows the others that this tab has stores of the account open, until `leave`. */
  enter(): Promise<void> {
    const left = new Promise<void>((resolve) => (this.#release = resolve));
    return new Promise(
      (entered) =>
        void this.#withLock(SESSION_LOCK, { mode: 'shared' }, () => {
          entered();
          return left;
        }),
    );
  }

  leave(): void {
    this.#release?.();
  }

  /**
   * Sends an order, and waits until the other tabs have closed their stores, for `STOP_TIMEOUT_MS`
   * at most. It waits by requesting `SESSION_LOCK` exclusively, so call `leave` first.
   */
  async order(order: Order): Promise<void> {
    this.#send({ type: order });
    await this.#withLock(SESSION_LOCK, { signal: AbortSignal.timeout(STOP_TIMEOUT_MS) }, async () => {});
  }

  /** Returns the key for the disk, if another tab is unlocked. */
  async askForKey(): Promise<Uint8Array | undefined> {
    const state = await this.#locks?.query().catch(() => undefined);
    if (!state?.held?.some(({ name }) => name === this.#scoped(SESSION_LOCK))) return undefined;
    return new Promise((resolve) => {
      this.#onKey = resolve;
      this.#send({ type: 'ask' });
      setTimeout(resolve, KEY_TIMEOUT_MS, undefined);
    }).finally(() => (this.#onKey = () => {})) as Promise<Uint8Array | undefined>;
  }

  #scoped(name: string): string {
    return this.location.scope + name;
  }

  #send(message: Message): void {
    this.#channel?.postMessage(message);
  }

  /** Also runs the work if the browser refuses the lock, or its signal aborts. */
  async #withLock<T>(name: string, options: LockOptions, work: () => Promise<T>): Promise<T> {
    let result: Promise<T> | undefined;
    await this.#locks?.request(this.#scoped(name), options, () => (result = work())).catch(() => {});
    return result ?? work();
  }
}
