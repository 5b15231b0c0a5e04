/** The documents of one opening: reads them, and tells the open ones of changes. */

import { GossipStoreError } from '../basics/errors.js';
import type { PendingWrites } from '../calls/pending-writes.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { FileSource } from '../data/values/stored-file.js';
import type { HostEvent } from '../hosts/requests/host.js';
import { collectionPrefix } from '../hosts/requests/prefixes.js';
import type { Status } from '../hosts/requests/status.js';
import type { StatusTracker } from '../hosts/requests/status-tracker.js';
import type { WatchedPrefixes } from '../keys/watched-prefixes.js';
import type { Presences } from '../presence/presences.js';
import type { Access, Writer } from '../writes/writer.js';
import type {
  DocumentFormat,
  DocumentHistory,
  DocumentPlace,
  DocumentSource,
  DocumentSubscriber,
  UnstoredEdit,
  Updates,
} from './document-format.js';

/** How many characters of computed texts and their keys are kept: 5,000 notes of 2 KB. */
const CACHED_LENGTH_MAX = 12_000_000;

interface DocumentsStore extends Pick<DocumentSource, 'nameOf' | 'reportError'> {
  readonly scheduler: Scheduler;
  readonly writer: Writer;
  readonly pending: PendingWrites;
  readonly status: StatusTracker;
  readonly watched: WatchedPrefixes;
  readonly files: FileSource;
  readonly presences: Presences;
  /** Counts an edit for all openings of the store, until it is released. */
  readonly unstoredEdits: { add(onRefused: (error: GossipStoreError) => void): UnstoredEdit };
}

let openingCount = 0;

export class Documents {
  readonly #store: DocumentsStore;
  readonly #number = ++openingCount;
  readonly #subscribers = new Map<DocumentSubscriber, DocumentPlace>();
  /** The functions that repeat failed writes, each with its release from `unstoredEdits`. */
  readonly #unsaved = new Map<() => Promise<void>, () => void>();
  /** The computed texts, each with the ids of its updates. The oldest comes first. */
  readonly #texts = new Map<string, { readonly ids: string[]; readonly text: string; readonly length: number }>();
  #cachedLength = 0;

  constructor(store: DocumentsStore) {
    this.#store = store;
  }

  get replica(): string | object {
    return this.#store.files.replica;
  }

  keyOf({ collection, id, field }: DocumentPlace): string {
    return [this.#number, collection, id, field].join('\0');
  }

  /** See `DocumentSource.read`. By default it reads after all earlier calls and edits. */
  async read(place: DocumentPlace, known: Updates, read?: Access['read']): Promise<Updates> {
    const entries = (await this.#request(place, [...known.keys()], read)).map(([id, bytes]) => {
      const update = known.get(id) ?? bytes;
      if (update) return [id, update] as const;
      throw new GossipStoreError(
        'ValueLost',
        `a part of ${nameOf(place)} is not on this device; try again when it is online`,
      );
    });
    return new Map(entries);
  }

  async text(place: DocumentPlace, format: DocumentFormat): Promise<string> {
    const key = this.keyOf(place);
    const cached = this.#texts.get(key);
    const compute = async (read?: Access['read']) => {
      const updates = await this.read(place, new Map(), read);
      return this.#cache(key, [...updates.keys()], format.text([...updates.values()]));
    };
    if (!cached) return compute();
    const { scheduler, pending } = this.#store;
    const readNow: Access['read'] = (request) => scheduler.callNow(request);
    pending.flush();
    return scheduler.read(async () => {
      const present = await this.#request(place, cached.ids, readNow);
      return String(present.map(([id]) => id)) === String(cached.ids) ? cached.text : compute(readNow);
    });
  }

  sourceOf(place: DocumentPlace, isUndoable: boolean): DocumentSource {
    const { collection, id, field } = place;
    const { scheduler, writer, pending, status, watched, presences, unstoredEdits } = this.#store;
    return {
      name: nameOf(place),
      get status() {
        return status.current;
      },
      channel: presences.channel(['', collection, id, field].join('\0')),
      history: isUndoable ? this.#historyOf(place) : undefined,
      read: (known) => this.read(place, known),
      append: (update, compaction) => writer.writeDocument({ append: [collection, id, field, update, compaction] }),
      runScrub: async (scrub) =>
        mayScrub(status.current) && scheduler.exclusive(() => scrub(place, writer.exclusiveAccess(undefined, false))),
      defer: (write) => pending.defer(write),
      addUnsaved: (save) => {
        const edit = unstoredEdits.add(this.#store.reportError);
        this.#unsaved.set(save, edit.release);
        status.setBlocked(true);
        const release = () => {
          edit.release();
          this.#unsaved.delete(save);
          status.setBlocked(this.#unsaved.size > 0);
        };
        return { ...edit, release };
      },
      subscribe: (subscriber) => {
        const unwatch = watched.add(collectionPrefix(collection));
        this.#subscribers.set(subscriber, place);
        return () => this.#subscribers.delete(subscriber) && unwatch();
      },
      nameOf: this.#store.nameOf,
      reportError: this.#store.reportError,
    };
  }

  /** Resolves when the open documents show all that the engine has. */
  refresh(): Promise<unknown> {
    return Promise.all(Array.from(this.#subscribers.keys(), (subscriber) => subscriber.refresh()));
  }

  /** Repeats the writes that have failed, if there are any. Rejects if one still does. */
  save(): Promise<unknown> | undefined {
    if (this.#unsaved.size === 0) return undefined;
    const saves = Array.from(this.#unsaved.keys(), (save) => save());
    return Promise.allSettled(saves).then(() => Promise.all(saves));
  }

  onClosing(): void {
    for (const subscriber of this.#subscribers.keys()) subscriber.onClosing();
  }

  onHostEvent(event: HostEvent): void {
    for (const [subscriber, { collection, id }] of this.#subscribers) {
      if (event.event === 'status') subscriber.onStatus(event.status);
      const changes =
        event.event === 'changed' && event.collections.find((changes) => changes.collection === collection);
      const hasChanged =
        changes && (changes.isIncomplete || changes.removed.includes(id) || changes.rows.some((row) => row.id === id));
      if (hasChanged || event.event === 'reopened') void subscriber.refresh();
    }
  }

  end(error: GossipStoreError): void {
    for (const subscriber of this.#subscribers.keys()) subscriber.end(error);
    for (const release of this.#unsaved.values()) release();
  }

  #historyOf(place: DocumentPlace): DocumentHistory {
    const { writer, reportError } = this.#store;
    const access = writer.exclusiveAccess(undefined, false);
    return {
      key: this.keyOf(place),
      place,
      add: (edit) => writer.recordEdit(edit),
      access,
      read: () => this.read(place, new Map(), access.read),
      hasUnsaved: () => this.#unsaved.size > 0,
      reportError,
    };
  }

  async #request(
    { collection, id, field, isDeleted }: DocumentPlace,
    known: string[],
    read: Access['read'] | undefined,
  ) {
    const { scheduler, pending } = this.#store;
    const request = { call: 'document', collection, id, field, known } as const;
    if (!read) pending.flush();
    const { hasRow, updates } = await (read ? read(request) : scheduler.call(request));
    if (hasRow || (isDeleted && updates.length > 0)) return updates;
    throw new GossipStoreError(
      'NoSuchRow',
      `${collection} has no row ${id}; it was deleted with its documents, or is not stored yet`,
    );
  }

  #cache(key: string, ids: string[], text: string): string {
    const length = key.length + String(ids).length + text.length;
    this.#cachedLength += length - (this.#texts.get(key)?.length ?? 0);
    this.#texts.delete(key);
    for (const [oldest, evicted] of this.#texts.set(key, { ids, text, length })) {
      if (this.#cachedLength <= CACHED_LENGTH_MAX) break;
      this.#texts.delete(oldest);
      this.#cachedLength -= evicted.length;
    }
    return text;
  }
}

/** Returns whether the other members would accept a scrub, which is a write. */
export function mayScrub({ access }: Pick<Status, 'access'>): boolean {
  return access === 'writer' || access === 'admin';
}

function nameOf({ collection, id, field }: DocumentPlace): string {
  return `the document \`${field}\` of the row ${id} of ${collection}`;
}
