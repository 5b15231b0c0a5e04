/** The interface between a store and a kind of document. The store sees only opaque updates. */
import type { GossipStoreError } from '../basics/errors.js';
import type { Status } from '../hosts/requests/status.js';
import type { PresenceChannel } from '../presence/presence-channel.js';
import type { DocumentEdit } from '../writes/history.js';
import type { Access } from '../writes/writer.js';

/** A `DocKind` at run time. Its functions skip malformed updates, or keep them as they are. */
export interface DocumentFormat {
  /**
   * Returns the update that makes this content, or `undefined` for a value of another type.
   * @param isSeed whether other devices may insert the same content, which must then not double
   */
  encode(content: unknown, isSeed: boolean): Uint8Array | undefined;
  /** Returns as few updates as have the same effect, without deleted content. */
  compact(updates: readonly Uint8Array[]): Uint8Array[];
  text(updates: readonly Uint8Array[]): string;
  /** Returns whether two documents read the same, including their nodes without text. */
  isSameContent(one: readonly Uint8Array[], other: readonly Uint8Array[]): boolean;
  /** Returns the update after which all these read like `backup`, unless they do already. */
  revert(backup: readonly Uint8Array[], later: readonly Uint8Array[]): Uint8Array | undefined;
  /** Removes the deleted content from the stored updates. It writes nothing if there is none. */
  scrub(documents: CollectionDocuments, access: Access): Promise<void>;
  open(source: DocumentSource): Promise<unknown>;
}

/** Where a document is stored. */
export interface DocumentPlace {
  readonly collection: string;
  readonly id: string;
  readonly field: string;
  /** Whether `conflicts` has listed it, so that it can be read without its row. */
  readonly isDeleted?: boolean;
}

/** The documents of one format in a collection. */
export interface CollectionDocuments {
  readonly collection: string;
  /** Their stored names. */
  readonly fields: readonly string[];
  /** The same object for all openings of the store in this page. */
  readonly replica: object;
}

/** An update that includes a new one, and the ids of the stored ones that it replaces. */
export type Compaction = [merged: Uint8Array, replaces: string[]];

/** Updates by their ids, the oldest first. */
export type Updates = ReadonlyMap<string, Uint8Array>;

/** One stored document, for as long as it is open. */
export interface DocumentSource {
  /** Names the document in messages. */
  readonly name: string;
  readonly status: Status;
  /** The presence channel for its cursors. */
  readonly channel: PresenceChannel;
  /** Set if its edits are steps of `undo`. */
  readonly history: DocumentHistory | undefined;
  /** Returns all updates, with the very arrays of `known`. Rejects with `NoSuchRow`. */
  read(known: Updates): Promise<Updates>;
  /** Stores an update, or instead the compaction if that is still valid. */
  append(update: Uint8Array, compaction: Compaction | undefined): Promise<void>;
  /** Runs a scrub between the calls of the application, unless this member cannot write. */
  runScrub(scrub: (place: DocumentPlace, access: Access) => Promise<unknown>): Promise<unknown>;
  /** Calls `write` at the end of this turn, or before a call that needs it. It must not reject. */
  defer(write: () => Promise<unknown> | undefined): void;
  /**
   * Tells the store of edits that could not be stored, until they are released.
   * @param save tries again, and rejects if that fails
   */
  addUnsaved(save: () => Promise<void>): UnstoredEdit;
  /** Informs a subscriber, until the returned function is called. */
  subscribe(subscriber: DocumentSubscriber): () => void;
  nameOf(member: string): string | undefined;
  reportError(error: unknown): void;
}

/** The store's history, for one document. It outlives the open document. */
export interface DocumentHistory {
  /** The same whenever this opening of the store opens the document. */
  readonly key: string;
  readonly place: DocumentPlace;
  add(edit: DocumentEdit): void;
  /** This and `read` are for the reversal of an edit, which has its turn. */
  readonly access: Access;
  read(): Promise<Updates>;
  /** Returns whether an edit to any document could not be stored yet. */
  hasUnsaved(): boolean;
  reportError(error: unknown): void;
}

export interface DocumentSubscriber {
  /** The row may have changed. Resolves when that is shown, and never rejects. */
  refresh(): Promise<void>;
  onStatus(status: Status): void;
  /** The store is about to close. It waits for the writes that are deferred now. */
  onClosing(): void;
  /** The store has ended. */
  end(error: GossipStoreError): void;
}

export interface UnstoredEdit {
  /** Resolves when other tabs know of the edit, or the browser has refused the lock. */
  readonly published: Promise<void>;
  release(): void;
}
