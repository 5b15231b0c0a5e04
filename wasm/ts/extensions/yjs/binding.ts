/**
 * Binds a `Y.Doc` to a stored document. Only edits are written, and their scrub at the end: if the
 * store loses something that the `Y.Doc` has, the binding ends and does not store it again.
 */

import { Doc, type Transaction } from 'yjs';
import { isStorageFailure } from '../../basics/errors.js';
import type { DocumentSource, DocumentSubscriber } from '../../documents/document-format.js';
import { GossipStoreError, type Status } from '../../replicated-store.js';
import { Coverage } from './coverage.js';
import { EditQueue } from './edit-queue.js';
import { scrubDocument } from './scrub.js';
import { UpdateLog } from './update-log.js';
import { applyAll } from './updates.js';

export class Binding implements DocumentSubscriber {
  readonly doc = new Doc();
  readonly #source: DocumentSource;
  readonly #log = new UpdateLog();
  readonly #edits: EditQueue;
  readonly #abort = new AbortController();
  readonly #unsubscribe: () => void;
  /** Settles after the last read, and the read that has not begun yet. */
  #lastRead: Promise<unknown> = Promise.resolve();
  #nextRead: Promise<void> | undefined;
  /** Whether a read has failed, so that the next status is a reason to read again. */
  #isBehind = false;
  /** The stored updates that build on a missing one. */
  #waiting: Uint8Array[] = [];
  #isApplying = false;
  /** Yjs deletes redundant formatting after remote updates. That goes along with the next edit. */
  readonly #cleanups: Uint8Array[] = [];
  /** Whether an own edit has deleted something. Somebody who only reads must write nothing. */
  #needsScrub = false;
  #scrubbed: Promise<unknown> | undefined;

  constructor(source: DocumentSource) {
    this.#source = source;
    this.#edits = new EditQueue(source, this.#log, {
      onUnread: () => this.refresh(),
      onLost: (error) => this.end(error),
    });
    this.#unsubscribe = source.subscribe(this);
    this.doc.on('update', this.#onUpdate);
    // Editors call `destroy` in their cleanup, and StrictMode runs that at the first mount. It
    // would remove the listener above, so that later typing is shown but never stored.
    const destroy = this.doc.destroy.bind(this.doc);
    this.doc.destroy = () => void (this.signal.aborted && destroy());
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Whether stored updates are being applied, so that a change is none of the person. */
  get isApplying(): boolean {
    return this.#isApplying;
  }

  /** Applies the stored updates. Reads run one after the other. */
  read(): Promise<void> {
    this.#nextRead ??= this.#lastRead.then(() => {
      this.#nextRead = undefined;
      return this.#readNow();
    });
    this.#lastRead = this.#nextRead.catch(() => {});
    return this.#nextRead;
  }

  async refresh(): Promise<void> {
    try {
      await this.read();
      this.#isBehind = false;
    } catch (error) {
      // Any other exception is that of an observer.
      if (error instanceof GossipStoreError && error.code !== 'ValueLost' && !isStorageFailure(error)) this.end(error);
      else if (!this.#isBehind) this.#source.reportError(error);
      this.#isBehind = true;
    }
  }

  onStatus(status: Status): void {
    this.#edits.onStatus(status);
    if (this.#isBehind) void this.refresh();
  }

  end(error: GossipStoreError): void {
    this.#unsubscribe();
    this.#abort.abort(error);
  }

  onClosing(): void {
    if (!this.#needsScrub || this.signal.aborted) return;
    this.#needsScrub = false;
    const scrub = () => this.#source.runScrub(scrubDocument).catch(this.#source.reportError);
    this.#scrubbed = this.#edits.written().then(scrub);
    this.#source.defer(() => this.#scrubbed);
  }

  async close(): Promise<void> {
    this.onClosing();
    this.end(new GossipStoreError('Closed', `${this.#source.name} is closed; open it again`));
    await this.#edits.close().finally(() => this.#scrubbed);
  }

  async #readNow(): Promise<void> {
    if (this.signal.aborted) return;
    const durable = [...this.#log.sent].filter(({ isDurable }) => isDurable);
    const added = this.#log.advance(await this.#source.read(this.#log.stored), durable);
    if (!added)
      throw new GossipStoreError('Superseded', `${this.#source.name} was deleted and created anew; open it again`);
    if (added.length === 0 || this.signal.aborted) return;
    this.#isApplying = true;
    try {
      const { waiting, malformed } = applyAll(this.doc, [...added, ...this.#waiting], this);
      const stored = new Set(this.#log.stored.values());
      this.#waiting = waiting.filter((update) => stored.has(update));
      const message = `${this.#source.name} has an update that Yjs cannot read, which is skipped; update Yjs`;
      if (malformed.length > 0) this.#source.reportError({ code: 'ValueCorrupt', message });
    } finally {
      this.#isApplying = false;
    }
  }

  readonly #onUpdate = (update: Uint8Array, origin: unknown, _: Doc, transaction: Transaction): void => {
    if (origin === this) return;
    if (this.signal.aborted) {
      const { code, message } = this.signal.reason as GossipStoreError;
      this.doc.off('update', this.#onUpdate);
      this.#source.reportError({ code, message: `edits after \`signal\` has aborted are not stored: ${message}` });
    } else if (this.#isApplying && origin === null && !Coverage.of(update)?.hasInsertions) this.#cleanups.push(update);
    else {
      this.#needsScrub ||= transaction.deleteSet.clients.size > 0;
      this.#edits.push([...this.#cleanups.splice(0), update]);
    }
  };
}
