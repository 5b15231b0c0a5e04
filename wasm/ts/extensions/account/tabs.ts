/**
 * Keeps the tabs of a browser in step about their account. Elsewhere there is one user of a
 * storage, and only its own calls take turns.
 */

import { GossipStoreError } from '../../basics/errors.js';
import { isForbidden } from '../../basics/platform/databases.js';
import { onPageRestored } from '../../basics/platform/page-cache.js';
import { isServer } from '../../basics/platform/server.js';
import { randomHex } from './calls.js';
import { openChannel } from './changes.js';
import type { AccountLocation } from './device.js';
import { answerPings, watchHolder } from './turn-holder.js';

/** The lock under which the account of a device, or its list, is changed. */
const TURN_LOCK = 'gossipstore:account/turn';
/** The lock that all tabs with an open account share. */
const SESSION_LOCK = 'gossipstore:account/session';
const CHANNEL = 'gossipstore:account/tabs';
/**
 * The key of the *epoch* in `localStorage`: a random text that `lock` replaces, and `signOut`
 * removes. By it, a page that returns from the back/forward cache learns of an order that it has
 * missed, before its application can use a store.
 */
const EPOCH = 'gossipstore:account/epoch';

/** How long to wait for another tab, in milliseconds. A frozen one follows when it resumes. */
const KEY_TIMEOUT_MS = 1_000;
const STOP_TIMEOUT_MS = 5_000;
const TURN_TIMEOUT_MS = 30_000;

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
  /** The epoch in which this tab has opened the account. */
  #epoch: string | undefined;
  #stopWatchingCache = () => {};
  #onKey: (key: Uint8Array) => void = () => {};

  constructor(location: AccountLocation) {
    this.location = location;
    this.#locks = location.storage === 'indexeddb' && !isServer() ? globalThis.navigator?.locks : undefined;
  }

  /**
   * Runs some work while no other call of any tab changes the account. Rejects with
   * `StorageUnavailable` if the tab that has the turn is suspended, or keeps it for
   * `TURN_TIMEOUT_MS`.
   */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(() => (this.#locks ? this.#takeTurn(work) : work()));
    this.#turn = result.catch(() => {});
    return result;
  }

  /** Obeys the other tabs, and gives them the key, until `stopListening`. */
  listen(onOrder: (order: Order, isLate: boolean) => void, key: () => Uint8Array | undefined): void {
    this.#stopWatchingCache = onPageRestored(() => {
      if (!this.#release || !this.#locks) return;
      const epoch = this.#readEpoch();
      // The browser may have taken the lock that makes other tabs wait for this one.
      if (epoch !== undefined && epoch === this.#epoch) void this.#holdSession().catch(() => onOrder('pause', true));
      else onOrder(epoch === undefined ? 'pause' : 'lock', true);
    });
    this.#channel = this.#locks && openChannel(this.#scoped(CHANNEL));
    this.#channel?.addEventListener('message', ({ data }: MessageEvent<Message>) => {
      const own = key();
      if (data.type === 'key') this.#onKey(data.key);
      else if (data.type !== 'ask') onOrder(data.type, false);
      else if (own) this.#send({ type: 'key', key: own });
    });
  }

  stopListening(): void {
    this.#stopWatchingCache();
    this.#channel?.close();
    this.#channel = undefined;
  }

  /** Shows the others that this tab has stores of the account open, until `leave`. */
  enter(): Promise<void> {
    if (this.#readEpoch() === undefined) this.#writeEpoch(randomHex());
    this.#epoch = this.#readEpoch();
    return this.#holdSession();
  }

  leave(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Tells the pages in the back/forward cache that the device has signed out. */
  onSignedOut(): void {
    this.#writeEpoch(undefined);
  }

  /**
   * Sends an order, and waits until the other tabs have closed their stores, for `STOP_TIMEOUT_MS`
   * at most. It waits by requesting `SESSION_LOCK` exclusively, so call `leave` first.
   */
  async order(order: Order): Promise<void> {
    if (order === 'lock') this.#writeEpoch(randomHex());
    this.#send({ type: order });
    const stopped = this.#withLock(SESSION_LOCK, { signal: AbortSignal.timeout(STOP_TIMEOUT_MS) }, async () => {});
    // A suspended tab obeys when it runs again.
    await stopped.catch(() => {});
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

  #takeTurn<T>(work: () => Promise<T>): Promise<T> {
    const channel = this.#scoped(TURN_LOCK);
    const waiting = new AbortController();
    const giveUp = (reason: string) => waiting.abort(new DOMException(reason, 'TimeoutError'));
    const timer = setTimeout(giveUp, TURN_TIMEOUT_MS, 'it takes too long');
    const stopWatching = watchHolder(channel, () => giveUp('it does not answer'));
    const stopWaiting = () => {
      clearTimeout(timer);
      stopWatching();
    };
    const hold = () => {
      stopWaiting();
      return answerPings(channel, work);
    };
    return this.#withLock(TURN_LOCK, { signal: waiting.signal }, hold).finally(stopWaiting);
  }

  #holdSession(): Promise<void> {
    this.leave();
    const left = new Promise<void>((resolve) => (this.#release = resolve));
    return new Promise((entered, reject) => {
      const hold = () => {
        entered();
        return left;
      };
      this.#withLock(SESSION_LOCK, { mode: 'shared', signal: AbortSignal.timeout(TURN_TIMEOUT_MS) }, hold).catch(
        reject,
      );
    });
  }

  /** Returns `undefined` also if it cannot be read. A returning page then assumes an order. */
  #readEpoch(): string | undefined {
    try {
      return (this.#locks && globalThis.localStorage?.getItem(this.#scoped(EPOCH))) ?? undefined;
    } catch {
      return undefined;
    }
  }

  #writeEpoch(epoch: string | undefined): void {
    if (!this.#locks) return;
    try {
      // Removed first, so that a full storage does not keep the former one.
      globalThis.localStorage?.removeItem(this.#scoped(EPOCH));
      if (epoch) globalThis.localStorage?.setItem(this.#scoped(EPOCH), epoch);
    } catch {
      // No page can read an epoch then.
    }
  }

  #scoped(name: string): string {
    return this.location.scope + name;
  }

  #send(message: Message): void {
    this.#channel?.postMessage(message);
  }

  /** Also runs the work if the browser forbids locks. It then forbids storage, too. */
  async #withLock<T>(name: string, options: LockOptions, work: () => Promise<T>): Promise<T> {
    let result: Promise<T> | undefined;
    await this.#locks
      ?.request(this.#scoped(name), options, () => (result = work()))
      .catch((cause) => {
        if (result || isForbidden(cause)) return;
        const problem = `another tab is changing the account, or is suspended (${cause}); show or close it, and try again`;
        throw new GossipStoreError('StorageUnavailable', problem, { cause });
      });
    return result ?? work();
  }
}
