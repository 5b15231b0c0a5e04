// One store in the inspector: its activity, and the calls of the inspector's buttons.
import { GossipStore, type GossipStoreError } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import {
  accountOf,
  collections,
  type ObservedChange,
  observe,
  pastErrors,
  type TracedMessage,
  trace,
} from '@gossipstore/core/inspect';
import { connect } from '@gossipstore/core/testing';
import { bytes, plural } from './format.js';
import { type Problem, problemsOf, recheck } from './problems.js';
import type { Store } from './store.js';

export interface Activity {
  readonly at: number;
  readonly kind: 'change' | 'message' | 'error';
  readonly text: string;
}

const ACTIVITY_MAX = 1_000;

/** The order of the stores that inspectors of this page have opened. It keeps their names apart. */
let opened = 0;

export class Session {
  readonly store: Store;
  /** `app`: the application's store. The others are the inspector's own, and are closed with it. */
  readonly kind: 'app' | 'peer' | 'export';
  readonly account: Account | undefined;
  /** The newest first. */
  activity: Activity[] = [];
  isPaused = false;
  collections: readonly string[] = [];
  /** When each key or row has last changed, by `performance.now()`. */
  readonly changedAt = new Map<string, number>();
  /** Errors up to this time were dismissed. */
  errorsSeenAt = 0;
  /** By the text of a reported problem: the one that is left of it, if any. */
  readonly #rechecked = new Map<string, Problem | undefined>();
  readonly #onChange: () => void;
  readonly #listening = new AbortController();
  #stopRecording: (() => void) | undefined;

  constructor(store: Store, kind: Session['kind'], onChange: () => void) {
    this.store = store;
    this.kind = kind;
    this.account = accountOf(store);
    this.#onChange = onChange;
    const { signal } = this.#listening;
    const describe = ({ code, message }: GossipStoreError) => `${code}: ${message}`;
    for (const { at, error } of pastErrors(store)) this.activity.unshift({ at, kind: 'error', text: describe(error) });
    store.addEventListener('error', ({ error }) => this.#record('error', describe(error)), { signal });
    for (const type of ['status', 'conflict']) store.addEventListener(type, onChange, { signal });
    // Both call their listener at once, when the caller does not have this session yet.
    const onAccountChange = () => queueMicrotask(onChange);
    for (const source of this.account ? [this.account, this.account.stores] : [])
      signal.addEventListener('abort', source.subscribe(onAccountChange));
  }

  get problems(): Problem[] {
    return problemsOf(this.store, this.errorsSeenAt).flatMap((problem) => this.#latestOf(problem) ?? []);
  }

  /** Names a member by its id. */
  nameOf(by: string | undefined): string {
    return by === this.store.me ? 'this device' : (this.store.members.get(by)?.name ?? by?.slice(0, 6) ?? '');
  }

  /**
   * Reads the names of the collections, and records changes and messages only while it is shown.
   */
  async refresh(isShown: boolean): Promise<void> {
    for (const problem of problemsOf(this.store, this.errorsSeenAt)) {
      const latest = this.#latestOf(problem);
      if (latest?.row) this.#rechecked.set(problem.text, await recheck(this.store, latest));
    }
    const names = await collections(this.store);
    const isSame = names.join('\0') === this.collections.join('\0');
    this.collections = names;
    if (isSame && isShown === (this.#stopRecording !== undefined)) return;
    this.#stopRecording?.();
    this.#stopRecording = undefined;
    if (!isShown || this.#listening.signal.aborted) return;
    const stops = [
      observe(this.store, names, (changes) => this.#onChanges(changes)),
      trace(this.store, (message) => this.#onMessage(message)),
      this.store.presence.others.subscribe(this.#onChange),
      this.store.members.subscribe(this.#onChange),
    ];
    this.#stopRecording = () => {
      for (const stop of stops) stop();
    };
  }

  /** Opens another member in memory. A tab that does not lead reaches it through the relays. */
  async openPeer(): Promise<Store> {
    const { store } = this;
    const isLeader = store.status.tab === 'leader';
    if (!isLeader && store.status.relays.length === 0)
      throw new Error('without a relay, a peer can be added only in the leading tab; close the other tabs');
    const options = {
      name: `peer ${++opened}`,
      storage: 'memory',
      mailbox: false,
      ...(isLeader && { relays: [] }),
    } as const;
    // An admin leaves no open invitation behind.
    const uses = store.status.access === 'admin' ? 1 : undefined;
    const peer = await GossipStore.join(await store.link({ uses, withoutRelays: true }), {
      ...options,
      memberName: options.name,
    });
    if (isLeader) await connect(store, peer).catch((error) => peer.close().then(() => Promise.reject(error)));
    return peer;
  }

  static async openExport(file: File): Promise<Store> {
    const store = await GossipStore.open(`${file.name} (${++opened})`, { storage: 'memory', relays: [] });
    await store.import(file).catch((error) => store.close().then(() => Promise.reject(error)));
    return store;
  }

  close(): void {
    this.#listening.abort();
    this.#stopRecording?.();
    if (this.kind !== 'app') void this.store.close();
  }

  #latestOf(problem: Problem): Problem | undefined {
    return this.#rechecked.has(problem.text) ? this.#rechecked.get(problem.text) : problem;
  }

  #onChanges(changes: readonly ObservedChange[]): void {
    if (this.changedAt.size > ACTIVITY_MAX) this.changedAt.clear();
    if (changes.length > ACTIVITY_MAX) this.#record('change', plural(changes.length - ACTIVITY_MAX, 'earlier change'));
    for (const { collection, key, by } of changes.slice(-ACTIVITY_MAX)) {
      this.changedAt.set(`${collection ?? ''}\0${key}`, performance.now());
      const place = [collection, key].filter(Boolean).join(' › ');
      this.#record(
        'change',
        `${place} ${key === undefined ? 'changed in many rows' : by ? `by ${this.nameOf(by)}` : 'deleted'}`,
      );
    }
    this.#onChange();
  }

  #onMessage({ at, direction, peer, kind, bytes: length, dots }: TracedMessage): void {
    const events = dots.map(({ by, first, last }) => `, ${this.nameOf(by)} #${first}${last > first ? `–${last}` : ''}`);
    const route = `${direction === 'sent' ? 'to' : 'from'} ${this.nameOf(peer) || 'a mailbox or a new peer'}`;
    this.#record('message', `${kind} ${route}, ${bytes(length)}${events.join('')}`, at);
  }

  #record(kind: Activity['kind'], text: string, at = Date.now()): void {
    if (!this.isPaused && this.activity.unshift({ at, kind, text }) > ACTIVITY_MAX) this.activity.pop();
    this.#onChange();
  }
}
