/** Stores the edits of an open document: those of one turn together, and failed ones again. */
import { mergeUpdates } from 'yjs';
import { type ErrorCode, type GossipStoreError, isStorageFailure } from '../../basics/errors.js';
import type { DocumentSource, UnstoredEdit } from '../../documents/document-format.js';
import type { Access } from '../../gossipstore.js';
import type { Status } from '../../hosts/requests/status.js';
import type { UpdateLog } from './update-log.js';

/** The pause before a failed write is repeated, unless another edit comes first. */
const RETRY_DELAY_MS = 2_000;

/** The failures that may end by themselves, and those after which no write can succeed. */
const isTransient = (error: GossipStoreError) => isStorageFailure(error) || error.code === 'Superseded';
const FINAL: readonly ErrorCode[] = [
  'NoSuchRow',
  'Closed',
  'Forgotten',
  'Internal',
  'Outdated',
  'Locked',
  'SignedOut',
  'StorageLost',
  'StorageUnreadable',
];

export interface EditQueueEvents {
  /** A write is durable, and no read has returned it yet. */
  onUnread(): void;
  /** Edits were given up. */
  onLost(error: GossipStoreError): void;
}

export class EditQueue {
  readonly #source: DocumentSource;
  readonly #log: UpdateLog;
  readonly #events: EditQueueEvents;
  readonly #unsaved: Uint8Array[] = [];
  /** The writes in progress. None of them rejects. */
  readonly #writes = new Set<Promise<void>>();
  /** Set from a failed write until its edits are stored. */
  #failure: (UnstoredEdit & { error: GossipStoreError }) | undefined;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #isFlushDue = false;
  #access: Access;

  constructor(source: DocumentSource, log: UpdateLog, events: EditQueueEvents) {
    this.#source = source;
    this.#log = log;
    this.#events = events;
    this.#access = source.status.access;
  }

  push(updates: readonly Uint8Array[]): void {
    this.#unsaved.push(...updates);
    if (!this.#isFlushDue) this.#source.defer(() => this.#flush());
    this.#isFlushDue = true;
  }

  /** Repeats the edits that were refused while this member could not write. */
  onStatus({ access }: Status): void {
    const hasChanged = access !== this.#access;
    this.#access = access;
    if (hasChanged && this.#failure) this.push([]);
  }

  /** Resolves when all edits are durable. After a transient failure it rejects, but tries on. */
  close(): Promise<void> {
    return this.#save().finally(() => {
      if (this.#failure && !isTransient(this.#failure.error)) this.#failure.release();
    });
  }

  /** Resolves when each edit so far is durable or has failed. */
  written(): Promise<unknown> {
    this.#flush();
    return Promise.all(this.#writes);
  }

  async #save(): Promise<void> {
    await this.written();
    // An earlier write may have failed meanwhile.
    await this.#flush();
    if (this.#failure) throw this.#failure.error;
  }

  #flush(isWhole = false): Promise<void> | undefined {
    this.#isFlushDue = false;
    clearTimeout(this.#retryTimer);
    if (this.#unsaved.length === 0) return undefined;
    const written = this.#write(mergeUpdates(this.#unsaved.splice(0)), isWhole).then(() => {
      this.#writes.delete(written);
      if (this.#unsaved.length + this.#writes.size > 0 || !this.#failure) return;
      this.#failure.release();
      if (!FINAL.includes(this.#failure.error.code)) this.#failure = undefined;
    });
    this.#writes.add(written);
    return written;
  }

  async #write(update: Uint8Array, isWhole: boolean): Promise<void> {
    const sent = this.#log.add(update, isWhole);
    try {
      await this.#source.append(update, sent.compaction);
      sent.isDurable = true;
      if (this.#log.sent.has(sent)) this.#events.onUnread();
    } catch (error) {
      this.#log.sent.delete(sent);
      this.#unsaved.unshift(update);
      // Without its deleted content, the document may fit.
      if ((error as GossipStoreError).code === 'TooLarge' && !isWhole) await this.#flush(true);
      else await this.#onFailed(error as GossipStoreError);
    }
  }

  async #onFailed(error: GossipStoreError): Promise<void> {
    // A delete wins over typing, which is no fault.
    const isNews = error.code !== this.#failure?.error.code && error.code !== 'NoSuchRow';
    if (this.#failure) this.#failure.error = error;
    else this.#failure = { error, ...this.#source.addUnsaved(() => this.#save()) };
    clearTimeout(this.#retryTimer);
    if (isTransient(error)) this.#retryTimer = setTimeout(() => this.#flush(), RETRY_DELAY_MS);
    const isFinal = FINAL.includes(error.code);
    // Once the application knows of the failure, no other tab may delete the store.
    if (!isFinal) await this.#failure.published;
    if (isNews) this.#source.reportError(error);
    if (!isFinal) return;
    this.#unsaved.length = 0;
    this.#failure?.release();
    this.#events.onLost(error);
  }
}
