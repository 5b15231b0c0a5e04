/** The view of `Collection.unsent`. It asks the engine again after each change and each status. */

import { afterFirstCall, Listeners } from '../basics/platform/listeners.js';
import { setRealTimeout } from '../basics/platform/timers.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { HostEvent } from '../hosts/requests/host.js';
import type { Arrival } from '../views/arrival.js';
import type { View } from '../views/view.js';
import type { Views } from '../views/views.js';

type Ids = ReadonlySet<string>;

/** The parts of a store that the view uses. */
export interface UnsentSource {
  readonly scheduler: Scheduler;
  readonly views: Views;
  onHostEvent(listener: (event: HostEvent) => void): void;
}

/**
 * An answer costs as much as there are unsent writes, and an offline import leaves many. So a pause
 * follows each request, this many times as long as the request has taken.
 */
const PAUSE_FACTOR = 20;
const PAUSE_MS_MAX = 2_000;

export class UnsentRows implements View<Ids> {
  readonly initial: Ids = new Set();
  current = this.initial;
  loaded = false;
  readonly #listeners = new Listeners();
  readonly #request;
  readonly #store: UnsentSource;
  /** `outdated`: an event has come during a request or its pause. */
  #state: 'idle' | 'busy' | 'outdated' = 'idle';
  /** The last request of `ready`, until the next event. `calls` counts the calls up to it. */
  #asked: { readonly ready: Promise<Ids>; readonly calls: number } | undefined;

  constructor(collection: string, store: UnsentSource) {
    this.#request = { call: 'unsent', collection } as const;
    this.#store = store;
    store.onHostEvent(({ event }) => {
      if (!['changed', 'status', 'reopened'].includes(event)) return;
      this.#asked = undefined;
      this.#refresh();
    });
    this.#refresh();
  }

  get arrival(): Arrival {
    return this.#store.views.arrival;
  }

  /** Unlike `current`, it always includes the earlier calls of the application. */
  get ready(): Promise<Ids> {
    const { scheduler } = this.#store;
    if (scheduler.isClosed && this.loaded) return Promise.resolve(this.current);
    if (this.#asked?.calls === scheduler.count) return this.#asked.ready;
    const ready = scheduler.call(this.#request).then((ids) => this.#show(ids));
    this.#asked = { ready, calls: scheduler.count };
    return ready;
  }

  readonly subscribe = (listener: (current: Ids) => void): (() => void) => {
    const call = () => listener(this.current);
    return afterFirstCall(this.#listeners.add(call), call);
  };

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'View';
  }

  #refresh(): void {
    const isIdle = this.#state === 'idle';
    this.#state = isIdle ? 'busy' : 'outdated';
    if (!isIdle) return;
    const { scheduler, views } = this.#store;
    const startedAt = performance.now();
    const onPaused = () => {
      const isOutdated = this.#state === 'outdated';
      this.#state = 'idle';
      if (isOutdated) this.#refresh();
    };
    const show = (ids: readonly string[]) => this.#show(ids);
    void scheduler
      .callForView(this.#request)
      .then(show, (error) => views.reportError(error))
      .then(() => setRealTimeout(onPaused, Math.min((performance.now() - startedAt) * PAUSE_FACTOR, PAUSE_MS_MAX)));
  }

  #show(ids: readonly string[]): Ids {
    const isSame = ids.length === this.current.size && ids.every((id) => this.current.has(id));
    if (isSame && this.loaded) return this.current;
    if (!isSame) this.current = new Set(ids);
    this.loaded = true;
    this.#listeners.notify();
    return this.current;
  }
}
