import { Listeners } from '../../basics/platform/listeners.js';
import type { GossipStoreError } from '../../replicated-store.js';
import { failed, type Live, LOADING, loaded, type Observer } from './live.js';

/** A store or a document. */
export interface Resource {
  close(): Promise<void>;
  /** Aborts when it has ended. */
  readonly signal?: AbortSignal;
}

type Open = (key: string) => Promise<Resource | undefined>;

interface Entry {
  /** The function of the latest render. */
  open: Open;
  readonly listeners: Listeners;
  live: Live<Resource | undefined>;
  /** The last call of `open`. */
  call?: { readonly open: Open };
}

/** The rules for opening again, which differ between stores and documents. */
interface Policy {
  /** Returns whether a resource that has ended is opened again at once. */
  reopensAfter(reason: GossipStoreError): boolean;
  /** Returns whether a later result takes the place of a resource that works. */
  prefers(next: Resource, present: Resource): boolean;
}

/** Keeps a resource open for each key, for as long as a component has that key. */
export class Resources {
  readonly #entries = new Map<string, Entry>();
  readonly #policy: Policy;

  constructor(policy: Policy) {
    this.#policy = policy;
  }

  get keys(): string[] {
    return [...this.#entries.keys()];
  }

  observer(open: Open): Observer<string, Live<unknown>> {
    return {
      subscribe: (key, listener) => this.#subscribe(key, open, listener),
      read: (key) => this.get(key),
      initial: LOADING,
    };
  }

  get(key: string | undefined): Live<Resource | undefined> {
    return (key !== undefined && this.#entries.get(key)?.live) || LOADING;
  }

  /** Takes the function of a later render, which may refer to other values than the first. */
  setOpen(key: string, open: Open): void {
    const entry = this.#entries.get(key);
    if (entry) entry.open = open;
  }

  /** Returns whether a render has brought another function since `open` was last called. */
  hasNewOpen(key: string): boolean {
    const entry = this.#entries.get(key);
    return entry?.open !== entry?.call?.open;
  }

  /**
   * Calls `open` again. The present result stays meanwhile: otherwise a retry would render, and
   * cause the next one.
   */
  async reopen(key: string): Promise<void> {
    const entry = this.#entries.get(key);
    if (!entry) return;
    const call = { open: entry.open };
    entry.call = call;
    const live = await Promise.resolve(key).then(call.open).then(loaded, failed);
    const present = entry.live;
    // Any call that succeeds will do. Of those that fail, only the last counts.
    const isNews = live.data
      ? !present.data || this.#policy.prefers(live.data, present.data)
      : !present.data &&
        entry.call === call &&
        !(live.error && present.error && live.error.code === present.error.code);
    if (!isNews || this.#entries.get(key) !== entry) return release(live.data);
    const signal = live.data?.signal;
    const onEnded = () => {
      if (entry.live !== live || this.#entries.get(key) !== entry) return;
      const reopens = this.#policy.reopensAfter(signal?.reason);
      show(entry, reopens ? LOADING : failed(signal?.reason));
      if (reopens) void this.reopen(key);
    };
    signal?.addEventListener('abort', onEnded);
    show(entry, live);
    // It has ended before `open` returned it. Opening it again at once could go on for ever.
    if (signal?.aborted) show(entry, failed(signal.reason));
  }

  #subscribe(key: string, open: Open, listener: () => void): () => void {
    const entry: Entry = this.#entries.get(key) ?? { open, listeners: new Listeners(), live: LOADING };
    this.#entries.set(key, entry);
    if (!entry.call) void this.reopen(key);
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
}

function show(entry: Entry, live: Entry['live']): void {
  const before = entry.live;
  entry.live = live;
  if (before.data !== live.data) release(before.data);
  entry.listeners.notify();
}

function release(resource: Resource | undefined): void {
  // The store reports a failed write as an `error` event.
  resource?.close().catch(() => {});
}
