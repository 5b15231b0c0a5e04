/**
 * Sends the writes of one opening to the engine, in the order of the calls. Views show them at
 * once, the status counts them, and the history records them.
 */

import type { Environment } from '../basics/platform/environment.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { Files } from '../files/files.js';
import type { WriteOperation, WriteRequest } from '../gossipstore.js';
import { rethrow, toError } from '../hosts/requests/failure.js';
import type { Reply, RequestOf, WriteReply } from '../hosts/requests/host.js';
import { isDelete, type KeyOperation, targetsOf } from '../hosts/requests/operation.js';
import type { StatusTracker } from '../hosts/requests/status-tracker.js';
import type { RangeReader } from '../keys/range.js';
import { untilCopied } from '../rows/copies.js';
import type { KeyViews } from '../views/key-views.js';
import type { Show, Views } from '../views/views.js';
import type { Editors } from './editors.js';
import { type DocumentEdit, History, type Receipt, type Undoable } from './history.js';
import { prepareWrite } from './postponed.js';

/**
 * A write whose arguments are checked and encoded. That of a row depends on the state of the views,
 * so it is a function. `show` is `undefined` if views show the write only after the commit; `time`
 * is that of the call, in milliseconds since 1970.
 */
export type Write = KeyOperation | ((show: Show | undefined, time: number, receipt?: Receipt) => WriteOperation);

/** The writes of a transaction, and the reads on which they depend. */
export interface Commit {
  readonly writes: readonly Write[];
  readonly reads?: Pick<WriteRequest, 'expectedKeys' | 'expectedRows'>;
}

/** How a transaction reads and commits. */
export interface Access {
  read<R extends RequestOf<'siblings' | 'query' | 'document'>>(request: R): Promise<Reply<R>>;
  commit(commit: Commit): Promise<void>;
}

/** How the transactions of a batch reach the engine. Each call resolves when it is durable. */
export interface BatchTarget {
  /** Sends a transaction after all earlier calls, and shows it in views. */
  send(writes: readonly Write[]): Promise<void>;
  /** Runs `write` after all earlier calls and before all later ones, with a function that sends. */
  exclusive(write: (send: BatchTarget['send']) => Promise<void>): Promise<void>;
}

interface Mode {
  readonly isAtomic: boolean;
  /** It applies to requests that write a row. Those of plain keys alone are never recorded. */
  readonly undoable: Undoable;
  /** Takes the errors of single operations. Default: the call rejects with the first. */
  readonly onFailure?: ((error: unknown, write: Write | undefined) => void) | undefined;
}

const SINGLE: Mode = { isAtomic: false, undoable: true };
const ATOMIC: Mode = { isAtomic: true, undoable: true };

/** The parts of a store that a writer uses. */
interface WriterStore {
  readonly scheduler: Scheduler;
  readonly files: Files;
  readonly views: Views;
  readonly keyViews: KeyViews;
  readonly ranges: RangeReader;
  readonly status: StatusTracker;
  readonly editors: Editors;
  readonly environment: Environment;
  hasDocuments(collection: string): boolean;
}

export class Writer {
  readonly #store: WriterStore;
  readonly history = new History();
  /** Writes that share their reply also share the promise that their callers get. */
  #last: { readonly reply: Promise<WriteReply>; readonly done: Promise<void> } | undefined;

  constructor(store: WriterStore) {
    this.#store = store;
  }

  /** Writes one row or key. Resolves when that is durable, and shown in all views. */
  write(write: Write): Promise<void> {
    // An invalid context (`put[2]`) makes the engine refuse the whole request. An atomic request is
    // not grouped with other writes, so those do not fail with it.
    return this.#write([write], 'put' in write && write.put[2] ? ATOMIC : SINGLE);
  }

  /**
   * Shows `write` in the views as a guess, and never sends it. `commit` reads the stored row and
   * makes the real write. The guess is removed when `commit` has settled.
   */
  preview(write: Write, commit: () => Promise<void>): Promise<void> {
    const { views, environment } = this.#store;
    const reply = views.show((show) => {
      if (typeof write === 'function') write(show, environment.turnTime());
      // `commit` resolves when the views show its result, so there is no revision to wait for.
      return commit().then(() => ({ revision: 0 }));
    });
    return reply.then(() => views.settled());
  }

  /** As `write`, for an update of a document. The engine cannot reverse that; see `recordEdit`. */
  writeDocument(operation: WriteOperation): Promise<void> {
    return this.#write([() => operation], { ...SINGLE, undoable: false });
  }

  /** Adds an edit to a document to the history, after the earlier calls. */
  recordEdit(edit: DocumentEdit): void {
    const { scheduler, environment } = this.#store;
    const time = environment.turnTime();
    const outcome = Promise.resolve({ undoRecord: edit });
    void scheduler.write(async () => this.history.record(this.history.stepAt(time, 1), outcome));
  }

  /** Commits a transaction. One that has read may be repeated, so views show it only afterwards. */
  commit(commit: Commit): Promise<void> {
    if (!commit.reads) return this.#write(commit.writes, ATOMIC);
    return this.#whenShown(this.#store.scheduler.write(() => this.#commitNow(commit, ATOMIC)));
  }

  /** Returns the access for transactions that have their turn. */
  exclusiveAccess(time?: number, undoable: Undoable = true): Access {
    return {
      read: (request) => this.#store.scheduler.callNow(request),
      commit: (commit) => this.#commitNow(commit, { isAtomic: true, undoable }, time),
    };
  }

  /** Returns the target of a batch. With `onFailure`, each of its writes fails alone. */
  batchTarget(undoable: Undoable, onFailure?: Mode['onFailure']): BatchTarget {
    const { scheduler, views, ranges } = this.#store;
    const mode = { isAtomic: !onFailure, undoable, onFailure };
    return {
      send: (writes) => this.#write(writes, mode),
      exclusive: (write) => {
        ranges.invalidate();
        const written = scheduler.exclusive(() => write((writes) => this.#commitNow({ writes }, mode)));
        return written.finally(() => views.settled());
      },
    };
  }

  /** Deletes every key and row, after the pending copies of rows have been made. */
  clear(): Promise<void> {
    const { scheduler, views, files, editors, ranges } = this.#store;
    editors.supersedeAll();
    ranges.invalidate();
    const request = { call: 'clear' } as const;
    const copied = untilCopied('the store was not cleared', files.replica);
    const prepare = copied && ((earlier: Promise<unknown>) => copied.finally(() => earlier).then(() => request));
    const reply = views.show((show) => {
      views.clear(show);
      return scheduler.write(() => this.history.forgetAfter(scheduler.send(request, prepare)));
    });
    return this.#whenShown(this.#track(reply, ATOMIC, []));
  }

  /** Shows writes in the views and sends them. If the first write throws, nothing has changed. */
  #write(writes: readonly Write[], mode: Mode): Promise<void> {
    const { scheduler, views, keyViews, environment } = this.#store;
    const reply = views.show((show) => {
      const receipt = {};
      const request = this.#toRequest(writes, mode, environment.turnTime(), receipt, show);
      return scheduler.write(() => this.#send(request, mode, receipt));
    });
    const done = this.#track(reply, mode, writes);
    return writes.some((write) => typeof write === 'function' || keyViews.covers(write)) ? this.#whenShown(done) : done;
  }

  /** Commits a transaction that has its turn. Views may show it a little later. */
  async #commitNow({ writes, reads }: Commit, mode: Mode, time = this.#store.environment.turnTime()): Promise<void> {
    const receipt = {};
    const reply = this.#send({ ...this.#toRequest(writes, mode, time, receipt), ...reads }, mode, receipt);
    // The status does not count a transaction that only compares.
    await (writes.length > 0 ? this.#track(reply, mode, writes) : this.#onReply(reply, mode, writes));
  }

  #toRequest(writes: readonly Write[], mode: Mode, time: number, receipt: Receipt, show?: Show): RequestOf<'write'> {
    const { keyViews, ranges } = this.#store;
    const operations = writes.map((write) => {
      if (typeof write === 'function') return write(show, time, receipt);
      if (show) keyViews.show(write, show);
      if (ranges.hasLoops && isDelete(write)) ranges.invalidate(targetsOf(write));
      return write;
    });
    const isUndoable = mode.undoable !== false && writes.some((write) => typeof write === 'function');
    return { call: 'write', operations, isAtomic: mode.isAtomic, isUndoable, time };
  }

  #send(write: RequestOf<'write'>, { undoable }: Mode, receipt: Receipt): Promise<WriteReply> {
    const { scheduler, files, hasDocuments } = this.#store;
    const step =
      write.isUndoable &&
      (typeof undoable === 'object' ? undoable : this.history.stepAt(write.time, write.operations.length));
    // The rest of a batch that has outgrown the history is as fast as without one.
    const request = step ? { ...write, isUndoable: !step.isIrreversible, undoStep: step.number } : write;
    let { operations } = request;
    const prepare = prepareWrite(request, files);
    const onPrepared = (prepared: RequestOf<'write'>) => {
      operations = prepared.operations;
      return prepared;
    };
    const reply = scheduler.send(request, prepare && ((earlier) => prepare(earlier).then(onPrepared)));
    receipt.reply = reply;
    if (!step) return reply;
    const isNoted = (operation: WriteOperation) =>
      ('insert' in operation && hasDocuments(operation.insert[0])) ||
      ('upsert' in operation && hasDocuments(operation.upsert[0])) ||
      ('delete' in operation && hasDocuments(operation.delete[0]));
    const outcome = operations.some(isNoted)
      ? reply.then((reply) => ({ ...reply, rowOperations: operations.filter(isNoted) }))
      : reply;
    this.history.record(step, outcome, receipt);
    return reply;
  }

  /** Counts a write in the status. Resolves when it is durable. */
  #track(reply: Promise<WriteReply>, mode: Mode, writes: readonly Write[]): Promise<void> {
    if (this.#last?.reply === reply) return this.#last.done;
    this.#store.status.track(reply);
    this.#last = { reply, done: this.#onReply(reply, mode, writes) };
    return this.#last.done;
  }

  #onReply(reply: Promise<WriteReply>, { onFailure }: Mode, writes: readonly Write[]): Promise<void> {
    return reply.then(({ revision, failures }) => {
      this.#store.views.expect(revision);
      for (const [index, failure] of failures) {
        if (!onFailure) throw toError(failure);
        onFailure(toError(failure), writes[index]);
      }
    }, rethrow);
  }

  #whenShown(done: Promise<void>): Promise<void> {
    return done.then(() => this.#store.views.settled());
  }
}
