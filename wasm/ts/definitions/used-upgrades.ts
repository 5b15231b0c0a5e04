/**
 * The upgrades that the rows of a store use. A query cannot tell them, because its index may leave
 * out exactly the newer rows. So each has a hidden row (PROTOCOL.md, "Metadata").
 */
import type { Environment } from '../basics/platform/environment.js';
import type { Scheduler } from '../calls/scheduler.js';
import { encodeValue } from '../data/codec/codec.js';
import type { WriteOperation } from '../gossipstore.js';
import type { HostEvent } from '../hosts/requests/host.js';
import { collectionPrefix } from '../hosts/requests/prefixes.js';
import type { StatusTracker } from '../hosts/requests/status-tracker.js';
import type { WatchedPrefixes } from '../keys/watched-prefixes.js';
import type { Views } from '../views/views.js';
import type { CollectionDefinition } from './collection-definition.js';

const COLLECTION = '\x01upgrade';

/** How many of the rows are read. An app has few upgrades, but any writer can add rows. */
const ROWS_MAX = 1_000;

/** The parts of a store that the list uses. */
export interface UpgradesStore {
  readonly scheduler: Scheduler;
  readonly watched: WatchedPrefixes;
  readonly status: StatusTracker;
  readonly views: Views;
  readonly environment: Environment;
  onHostEvent(listener: (event: HostEvent) => void): void;
}

export class UsedUpgrades {
  readonly #store: UpgradesStore;
  /** `undefined` if collections are untyped. */
  readonly #declared: ReadonlyMap<string, CollectionDefinition> | undefined;
  /** The ids of the rows that are stored or on their way: a collection, and then a record. */
  readonly #listed = new Set<string>();
  /** The ids that were found in the rows of the application. */
  readonly #found = new Set<string>();
  /** The collections with an upgrade that the schema lacks. */
  readonly #outdated = new Set<string>();
  #firstRead: Promise<void> | undefined;

  constructor(store: UpgradesStore, declared: ReadonlyMap<string, CollectionDefinition> | undefined) {
    this.#store = store;
    this.#declared = declared;
  }

  /** Returns whether a collection is known to use an upgrade that the schema lacks. */
  isOutdated(collection: string): boolean {
    return this.#outdated.has(collection);
  }

  /** Keeps the list up to date from now on. Resolves after the first attempt to read it. */
  follow(): Promise<void> {
    if (this.#firstRead) return this.#firstRead;
    const { watched, views, scheduler } = this.#store;
    const read = () => this.#read().catch((error) => void (scheduler.isClosed || views.reportError(error)));
    watched.add(collectionPrefix(COLLECTION));
    this.#store.onHostEvent((event) => {
      const changes = event.event === 'changed' && event.collections.find((one) => one.collection === COLLECTION);
      if (changes) for (const { id } of changes.rows) this.#onListed(id);
      if (changes ? changes.isIncomplete : event.event === 'reopened') void read();
    });
    this.#firstRead = read();
    return this.#firstRead;
  }

  /** Resolves when the list has all that the engine has. Events may be behind that. */
  refresh(): Promise<void> {
    void this.follow();
    return this.#read();
  }

  /**
   * Lists a record. Call it before the write, so that no device gets the record without its row.
   */
  add(collection: string, record: string): void {
    const id = collection + record;
    if (this.#listed.has(id)) return;
    this.#onListed(id);
    const { scheduler, environment } = this.#store;
    const insert: WriteOperation = { insert: [COLLECTION, id, encodeValue({}), undefined, true, []] };
    const request = { operations: [insert], isAtomic: false, isUndoable: false, time: environment.turnTime() };
    // The write of the record fails for the same reason, and reports it. The next one tries again.
    const onFailure = () => this.#listed.delete(id);
    scheduler.send({ call: 'write', ...request }).then(({ failures }) => failures.length > 0 && onFailure(), onFailure);
  }

  /** Notes the record of a row that was read. A restore or an earlier release has not listed it. */
  onFound(collection: string, record: string): void {
    const id = collection + record;
    if (this.#found.has(id) || this.#found.size === ROWS_MAX) return;
    this.#found.add(id);
    this.#check(collection, record);
    const mayWrite = () => ['admin', 'writer'].includes(this.#store.status.current.access);
    void this.follow().then(() => mayWrite() && this.add(collection, record));
  }

  async #read(): Promise<void> {
    const all = { collection: COLLECTION, columns: [], from: '', until: '\xff', reverse: false, limit: ROWS_MAX };
    const { rows } = await this.#store.scheduler.callForView({ call: 'query', ...all, select: 'rows' });
    for (const { id } of rows) this.#onListed(id);
  }

  #onListed(id: string): void {
    const at = id.indexOf('\x01');
    if (at < 0) return;
    this.#listed.add(id);
    this.#check(id.slice(0, at), id.slice(at));
  }

  #check(collection: string, record: string): void {
    const definition = this.#declared?.get(collection);
    // A schema may leave out the collections that its app does not use.
    if (this.#declared && (!definition || definition.knows(record))) return;
    this.#outdated.add(collection);
    this.#store.status.markOutdated();
  }
}
