import { Listeners } from '../views/listeners.js';
import { failed, type Live, LOADING, loaded, type Observer } from './live.js';

/** A store or a document. */
export interface Resource {
  close(): Promise<void>;
  /** Aborts when it has to be opened again. */
  readonly signal?: AbortSignal;
}

type Open = (key: string) => Promise<Resource | undefined>;

interface Entry {
  readonly open: Open;
  readonly listeners: Listeners;
  live: Live<Resource | undefined>;
}

/** Keeps a resource open for each key, for as long as a component has that key. */
export class Resources {
  readonly #entries = new Map<string, Entry>();

  observer(open: Open): Observer<string, Live<unknown>> {
    return {
      subscribe: (key, listener) => this.#subscribe(key, open, listener),
      read: (key) => (key !== undefined && this.#entries.get(key)?.live) || LOADING,
      initial: LOADING,
    };
  }

  /** Opens a resource again if that has failed. */
  retry(key: string): void {
    const entry = this.#entries.get(key);
    if (entry?.live.error) void this.#open(key, entry);
  }

  #subscribe(key: string, open: Open, listener: () => void): () => void {
    const entry = this.#entries.get(key) ?? { open, listeners: new Listeners(), live: LOADING };
    if (!this.#entries.has(key)) void this.#open(key, entry);
    const unsubscribe = entry.listeners.add(listener);
    return () => {
      unsubscribe();
      // StrictMode and the next route subscribe again at once.
      setTimeout(() => {
        if (!entry.listeners.isEmpty || this.#entries.get(key) !== entry) return;
        this.#entries.delete(key);
        release(entry.live.data);
      });
    };
  }

  async #open(key: string, entry: Entry): Promise<void> {
    const isUsed = () => this.#entries.get(key) === entry;
    this.#entries.set(key, entry);
    release(entry.live.data);
    // An error stays during a retry. Otherwise that would render, and cause the next one.
    if (entry.live.data) entry.live = LOADING;
    entry.listeners.notify();
    const live = await Promise.resolve(key).then(entry.open).then(loaded, failed);
    if (!isUsed() || entry.live.data) return release(live.data);
    if (live.error && live.error.code === entry.live.error?.code && entry.live.error) return;
    entry.live = live;
    live.data?.signal?.addEventListener('abort', () => isUsed() && this.#open(key, entry));
    entry.listeners.notify();
  }
}

function release(resource: Resource | undefined): void {
  // The store reports a failed write as an `error` event.
  resource?.close().catch(() => {});
}
