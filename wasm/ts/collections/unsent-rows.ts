/** The view of `Collection.unsent`. It asks the engine again after each change and each status. */
import type { Scheduler } from '../operations/scheduler.js';
import { afterFirstCall, Listeners } from '../platform/listeners.js';
import type { HostEvent } from '../requests/host.js';
import type { View } from '../views/view.js';
import type { Views } from '../views/views.js';

type Ids = ReadonlySet<string>;

/** The parts of a store that the view uses. */
export interface UnsentSource {
  readonly scheduler: Scheduler;
  readonly views: Views;
  onHostEvent(listener: (event: HostEvent) => void): void;
}

export class UnsentRows implements View<Ids> {
  readonly initial: Ids = new Set();
  current = this.initial;
  loaded = false;
  readonly #listeners = new Listeners();
  readonly #request;
  readonly #store: UnsentSource;
  /** `outdated`: an event has come while a request was under way. */
  #state: 'idle' | 'asking' | 'outdated' = 'idle';

  constructor(collection: string, store: UnsentSource) {
    this.#request = { call: 'unsent', collection } as const;
    this.#store = store;
    store.onHostEvent(({ event }) => ['changed', 'status', 'reopened'].includes(event) && this.#refresh());
    this.#refresh();
  }

  /** Unlike `current`, it always includes the earlier calls of the application. */
  get ready(): Promise<Ids> {
    return this.#store.scheduler.call(this.#request).then((ids) => this.#show(ids));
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
    this.#state = isIdle ? 'asking' : 'outdated';
    if (!isIdle) return;
    const { scheduler, views } = this.#store;
    const show = (ids: readonly string[]) => this.#show(ids);
    const asked = scheduler.callForView(this.#request).then(show, (error) => views.reportError(error));
    void asked.then(() => {
      const isOutdated = this.#state === 'outdated';
      this.#state = 'idle';
      if (isOutdated) this.#refresh();
    });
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
