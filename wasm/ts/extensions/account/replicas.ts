/**
 * Opens the stores that a device keeps for an account, and closes them all when it locks.
 *
 * Only the application's openings have the option `label`, the name that it sees. The account's own
 * openings, as for an upload, have none. `device.ts` explains *parts*.
 */
import type { Failure } from '../../basics/errors.js';
import type { CheckedOptions } from '../../data/options.js';
import { areAmong } from '../../data/relay-set.js';
import type { GossipStore } from '../../replicated-store.js';
import { core } from './calls.js';
import type { Device } from './device.js';

export class Replicas {
  readonly device: Device;
  /** The options of the account. */
  readonly options: CheckedOptions;
  /** The key for the disk. */
  readonly key: Uint8Array | undefined;
  /** The open stores, each with its part. */
  readonly #open = new Map<GossipStore, string>();
  /**
   * An extra opening of each store in memory, by its part. Such a store loses its data when its
   * last opening closes, so this one stays until `end`.
   */
  readonly #retained = new Map<string, Promise<GossipStore>>();
  readonly #opening = new Set<Promise<unknown>>();
  #failure: Failure | undefined;
  /** The error of the application's openings during a sign-out. */
  #pause: Failure | undefined;
  #onRetained = async (_: GossipStore) => {};

  constructor(device: Device, options: CheckedOptions, key: Uint8Array | undefined) {
    this.device = device;
    this.options = options;
    this.key = key;
  }

  /** The open stores, each with its part. */
  get stores(): [store: GossipStore, part: string][] {
    for (const store of this.#open.keys()) if (store.internals.host.endedBy) this.#open.delete(store);
    return [...this.#open];
  }

  get isPaused(): boolean {
    return this.#pause !== undefined;
  }

  /** Returns the parts that this device has. */
  async parts(): Promise<Set<string>> {
    return new Set([...(await this.device.parts()), ...this.#retained.keys()]);
  }

  /**
   * Opens the store of a part. It gets the account's token only if all its relays are trusted; see
   * `admission`.
   * @param relays the store's relays as the account knows them. `options.relays` overrides them.
   */
  open(part: string, relays: readonly string[], options: Partial<CheckedOptions>): Promise<GossipStore> {
    const failure = this.#failure ?? (options.label === undefined ? undefined : this.#pause);
    if (failure) return Promise.reject(core.toError(failure));
    const opening = this.#openNow(part, { ...this.admission(options.relays ?? relays), ...withoutUndefined(options) });
    this.#opening.add(opening);
    return opening.finally(() => this.#opening.delete(opening));
  }

  /**
   * Returns the account's options for a store with these relays. They include the token only if the
   * application has named all these relays for the account, so that no stranger's relay sees it.
   */
  admission(relays: readonly string[]): CheckedOptions {
    const { token, relays: trusted } = this.options;
    const isTrusted = token && areAmong(relays, trusted ?? []);
    return { ...this.options, ...(isTrusted ? { relays } : { relays: undefined, token: undefined }) };
  }

  /**
   * Calls `visit` with each retained store, and later with each new one. `addDevice` in
   * `adapters/testing.ts` uses this to link the stores of devices that have no relay.
   */
  async forEachInMemory(visit: (store: GossipStore) => Promise<void>): Promise<void> {
    this.#onRetained = visit;
    for (const store of [...this.#retained.values()]) await visit(await store);
  }

  /** Closes the stores that the application has opened, and opens none for it until `resume`. */
  async pause(failure: Failure): Promise<void> {
    this.#pause = failure;
    await Promise.allSettled(this.#opening);
    // The two names differ if the opening has a `label`.
    const shown = this.stores.filter(([store]) => store.name !== store.internals.name);
    await Promise.allSettled(shown.map(([store]) => close(store, failure)));
  }

  resume(): void {
    this.#pause = undefined;
  }

  /** Closes all stores, and opens no further one. */
  async end(failure: Failure): Promise<void> {
    this.#failure = failure;
    const closeAll = () => this.stores.map(([store]) => close(store, failure));
    // An opening with other settings waits until the account has closed that store.
    await Promise.allSettled([...this.#opening, ...closeAll()]);
    await Promise.allSettled(closeAll());
  }

  async #openNow(part: string, options: CheckedOptions): Promise<GossipStore> {
    const open = async (more?: Partial<CheckedOptions>) => {
      const own = { name: this.device.nameOf(part), storageKey: this.key, isInPassing: options.label === undefined };
      const store = await core.open({ ...options, ...own, ...more });
      this.#open.set(store, part);
      store.internals.host.subscribe(({ event }) => event === 'ended' && this.#open.delete(store));
      return store;
    };
    const store = await open({ account: undefined });
    // `Session.openInPassing` opens a store in memory, so that it leaves no data on this device.
    // Such an opening has no label and overrides the account's storage. It is not retained.
    const isTemporary = options.isLogOnly || (options.storage !== this.options.storage && options.label === undefined);
    if (store.status.storage.kind === 'memory' && !isTemporary && !this.#retained.has(part)) {
      // Not in passing: an opening with other settings would wait for its end.
      this.#retained.set(part, open({ account: undefined, label: undefined, isInPassing: false }));
      const retained = (await this.#retained.get(part)) as GossipStore;
      // `forget` ends it, and the next opening makes a new store.
      retained.signal.addEventListener(
        'abort',
        () => retained.signal.reason.code === 'Forgotten' && this.#retained.delete(part),
      );
      await this.#onRetained(retained);
    }
    return store;
  }
}

function close(store: GossipStore, failure: Failure): Promise<void> {
  store.internals.scheduler.closedFailure = failure;
  if (failure.code !== 'Closed') store.reportError(failure);
  return store.close();
}

function withoutUndefined<T extends object>(options: T): T {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as T;
}
