import type { Failure } from '../../basics/errors.js';
import { type Destination, Scheduler } from '../../calls/scheduler.js';
import type { HostEvent, Reply, Request, StoreHost } from '../../hosts/requests/host.js';
import { offlineStatus } from '../../hosts/requests/offline-status.js';
import type { EngineHost } from './registry.js';

/** The store that the openings of a page share. */
interface SharedStore extends Destination {
  readonly host: EngineHost;
  watch(opening: Opening, prefixes: readonly string[]): void;
  release(opening: Opening): Promise<string | undefined> | undefined;
}

/** One opening of a store. It can be closed while other openings continue. */
export class Opening implements StoreHost {
  readonly scheduler: Scheduler;
  readonly #store: SharedStore;
  readonly #listeners = new Map<(event: HostEvent) => void, () => void>();

  constructor(store: SharedStore) {
    this.#store = store;
    this.scheduler = new Scheduler(store, (unanswered) => this.#close(unanswered));
  }

  get endedBy(): Failure | undefined {
    return this.scheduler.isClosed ? this.scheduler.closedFailure : this.#store.host.endedBy;
  }

  call<R extends Request>(request: R): Promise<Reply<R>> {
    return this.scheduler.send(request);
  }

  /** Sets the prefixes under which this opening needs the values of changes. */
  watch(prefixes: readonly string[]): void {
    if (!this.scheduler.isClosed) this.#store.watch(this, prefixes);
  }

  subscribe(listener: (event: HostEvent) => void): () => void {
    const unsubscribe = this.#store.host.subscribe(listener);
    this.#listeners.set(listener, unsubscribe);
    return () => {
      this.#listeners.delete(listener);
      unsubscribe();
    };
  }

  async #close(unanswered: Iterable<Promise<unknown>>): Promise<string | undefined> {
    const closed = this.#store.release(this);
    if (closed) return closed;
    await Promise.allSettled(unanswered);
    const status = this.#store.host.state?.status;
    for (const [listener, unsubscribe] of this.#listeners) {
      unsubscribe();
      if (status) listener({ event: 'status', status: offlineStatus(status, 'the store is closed') });
      listener({ event: 'ended', failure: this.scheduler.closedFailure });
    }
    this.#listeners.clear();
    return undefined;
  }
}
