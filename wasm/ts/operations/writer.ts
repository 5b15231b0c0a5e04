/**
 * Sends the writes of one opening to the engine, in the order of the calls. Views show them at
 * once, the status counts them, and the history records them.
 */
import { unpack } from '../codec/packed-values.js';
import type { Environment } from '../engine/environment.js';
import { rethrow, toError } from '../engine/failure.js';
import type { ReadSet, Reply, Request, StoreHost, WriteReply, Writes } from '../engine/host.js';
import type { StatusTracker } from '../engine/status-tracker.js';
import type { WriteOperation, WriteRequest } from '../gossipstore.js';
import type { KeyViews } from '../views/key-views.js';
import type { Show, Views } from '../views/views.js';
import type { BatchTarget } from './batch.js';
import type { CallQueue } from './call-queue.js';
import { EditedField } from './edited-field.js';
import { type Direction, History } from './history.js';
import type { SetOptions } from './siblings.js';

/**
 * A write whose arguments are checked and encoded. It returns its operation when it is sent.
 * @param show takes its effect on views; `undefined` if they show it only after the commit
 * @param time when the call was made, in milliseconds since 1970
 */
export type Write = (show: Show | undefined, time: number) => WriteOperation;

/** The writes of a transaction, and the reads on which they depend. */
export interface Commit extends Writes {
  /** The time to live of each key, in milliseconds. */
  readonly ttls?: readonly (number | undefined)[];
  readonly rows?: readonly Write[];
  readonly expected?: ReadSet;
  readonly expectedRows?: WriteRequest['expectedRows'];
}

/** How a transaction reads and commits. */
export interface Access {
  read<R extends Extract<Request, { call: 'siblings' | 'query' }>>(request: R): Promise<Reply<R>>;
  commit(commit: Commit): Promise<void>;
}

type Options = Omit<WriteRequest, 'operations' | 'time'>;

const NO_OPTIONS: SetOptions = {};
const ALONE: Options = { isAtomic: false, isUndoable: true };
const IN_BATCH: Options = { isAtomic: false, isUndoable: false };

export class Writer {
  readonly #host: StoreHost;
  readonly #queue: CallQueue;
  readonly #views: Views;
  readonly #keyViews: KeyViews;
  readonly #status: StatusTracker;
  readonly environment: Environment;
  readonly history = new History();
  /** The field of the latest editor. */
  #edited: EditedField | undefined;
  /** The last reply to a plain write, and the promise that the writers of that turn have got. */
  #lastReply: Promise<number> | undefined;
  #written: Promise<void> = Promise.resolve();

  constructor(
    host: StoreHost,
    queue: CallQueue,
    views: Views,
    keyViews: KeyViews,
    status: StatusTracker,
    environment: Environment,
  ) {
    this.environment = environment;
    this.#host = host;
    this.#queue = queue;
    this.#views = views;
    this.#keyViews = keyViews;
    this.#status = status;
  }

  /** Writes one row. Resolves when that is durable, and shown in all views. */
  write(write: Write): Promise<void> {
    return this.#show([write], ALONE);
  }

  /** Returns the field of a new editor. Only the latest one is told of other writes. */
  beginEditing(collection: string, id: string, field: string): EditedField {
    this.#edited = new EditedField(collection, id, field);
    return this.#edited;
  }

  /** As `write`, for an editor. */
  writeEdited(write: Write): Promise<void> {
    return this.#show([write], ALONE, throwFirstFailure, true);
  }

  /** Writes one key. If a view covers it, the write can be undone. */
  writeKey(key: string, value: Uint8Array | number | null, options?: SetOptions): Promise<void> {
    const { context, ttl } = options ?? NO_OPTIONS;
    const plain = { keys: [key], values: [value] };
    const writes = options ? { ...plain, ...(context && { contexts: [context] }), ...(ttl && { ttls: [ttl] }) } : plain;
    if (!this.#keyViews.covers(key)) return this.#transact(writes);
    // A damaged context fails the whole request, which no other call may share then.
    return this.#show(this.#toWrites(writes), { ...ALONE, isAtomic: context !== undefined });
  }

  /** Commits a transaction. One that has read may be repeated, so views show it only afterwards. */
  commit(commit: Commit): Promise<void> {
    if (commit.expected) return this.#queue.write(() => this.#commitNow(commit)).then(() => this.#views.settled());
    if (!this.#isUndoable(commit)) return this.#transact(commit);
    return this.#show(this.#toWrites(commit), { isAtomic: true, isUndoable: true });
  }

  /** Commits a transaction that has read and has its turn. Views may show it a little later. */
  async #commitNow(commit: Commit, time = this.environment.turnTime(), mayBeUndone = true): Promise<void> {
    const { expected, expectedRows = [] } = commit;
    const isUndoable = mayBeUndone && this.#isUndoable(commit);
    if (!this.#isUndoable(commit) && expectedRows.length === 0 && !commit.ttls) {
      const reply = this.#queue.callNow({ call: 'transact', ...toTransact(commit) });
      if (commit.keys.length > 0) this.#status.track(reply);
      await reply;
      return;
    }
    const operations = this.#operations(this.#toWrites(commit), undefined, time);
    const expectedKeys =
      expected?.keys.map((key, i): [string, Uint8Array] => [key, expected.contexts[i] as Uint8Array]) ?? [];
    const reply = this.#send({ operations, expectedKeys, expectedRows, isAtomic: true, isUndoable, time });
    if (operations.length > 0) this.#status.track(reply);
    await reply;
  }

  /** The way of transactions that have their turn in the queue. */
  exclusiveAccess(time?: number, mayBeUndone?: boolean): Access {
    return {
      read: (request) => this.#queue.callNow(request),
      commit: (commit) => this.#commitNow(commit, time, mayBeUndone),
    };
  }

  /** Deletes every key and row. */
  clear(): Promise<void> {
    if (this.#edited) this.#edited.isSuperseded = true;
    return this.#showPlain(
      (show) => this.#views.clear(show),
      () => this.#host.call({ call: 'clear' }),
    );
  }

  /** Undoes or redoes the last step of the history. */
  async reverse(direction: Direction): Promise<void> {
    if (this.#edited) this.#edited.isSuperseded = true;
    const reverse = (undo: Uint8Array[]) =>
      this.#send({ operations: [{ undo }], isAtomic: true, isUndoable: true, time: this.environment.now() }, false);
    await this.#queue.exclusive(() => this.history.reverse(direction, reverse));
    await this.#views.settled();
  }

  /** The way of `setMany` and `deleteMany`. */
  keyBatches(ttl: number | undefined): BatchTarget<Writes> {
    const expiring = (writes: Writes): Commit => ({ ...writes, ttls: writes.keys.map(() => ttl) });
    return {
      send: (writes) => this.#transact(ttl ? expiring(writes) : writes),
      exclusive: (write) =>
        this.#exclusive(write, async (writes) => {
          if (ttl) await this.#commitNow(expiring(writes), this.environment.now(), false);
          else this.#views.expect(await this.#queue.callNow({ call: 'transact', ...writes }));
        }),
    };
  }

  /** The way of the batches of rows. `onFailure` takes the errors of single rows. */
  rowBatches(onFailure: (error: unknown) => void): BatchTarget<readonly { readonly write: Write }[]> {
    const report = ({ failures }: WriteReply) => {
      for (const [, failure] of failures) onFailure(toError(failure));
    };
    return {
      send: (rows) =>
        this.#show(
          rows.map(({ write }) => write),
          IN_BATCH,
          report,
        ),
      exclusive: (write) =>
        this.#exclusive(write, (rows) => {
          const time = this.environment.now();
          return this.#send({
            operations: this.#operations(
              rows.map(({ write }) => write),
              undefined,
              time,
            ),
            ...IN_BATCH,
            time,
          }).then(report);
        }),
    };
  }

  async #exclusive<B>(
    write: (send: (batch: B) => Promise<unknown>) => Promise<void>,
    send: (batch: B) => Promise<unknown>,
  ): Promise<void> {
    try {
      await this.#queue.exclusive(() => write(send));
    } finally {
      await this.#views.settled();
    }
  }

  #isUndoable({ keys, rows }: Commit): boolean {
    return (rows !== undefined && rows.length > 0) || keys.some((key) => this.#keyViews.covers(key));
  }

  #toWrites({ keys, values, contexts, ttls, rows = [] }: Commit): Write[] {
    const unpacked = 'bytes' in values ? unpack(values) : values;
    const writes = keys.map((key, i): Write => {
      const value = unpacked[i] ?? null;
      const context = contexts?.[i];
      return (show) => {
        // Other siblings may remain after a deletion with a context. The engine reports which.
        if (show && (value !== null || !context)) this.#keyViews.show(key, value, show);
        return typeof value === 'number'
          ? { add: [key, value] }
          : { put: [key, value ?? undefined, context, ttls?.[i]] };
      };
    });
    return [...writes, ...rows];
  }

  /** Shows writes in the views and sends them. Throws, and changes nothing, if the first does. */
  #show(writes: readonly Write[], options: Options, onReply = throwFirstFailure, isEdit = false): Promise<void> {
    const time = this.environment.turnTime();
    const reply = this.#views.show((show) => {
      const operations = isEdit ? writes.map((write) => write(show, time)) : this.#operations(writes, show, time);
      return this.#queue.write(() => this.#send({ operations, ...options, time }));
    });
    this.#status.track(reply);
    return reply.then(onReply).then(() => this.#views.settled());
  }

  #operations(writes: readonly Write[], show: Show | undefined, time: number): WriteOperation[] {
    const operations = writes.map((write) => write(show, time));
    for (const operation of operations) this.#edited?.onWrite(operation);
    return operations;
  }

  /** Passes a request to the host at once. */
  #send(request: WriteRequest, isRecorded = request.isUndoable): Promise<WriteReply> {
    const undoStep = isRecorded ? this.history.stepAt(request.time) : undefined;
    const reply = this.#host.call({ call: 'write', ...request, undoStep }).then((outcome) => {
      this.#views.expect(outcome.revision);
      return outcome;
    }, rethrow);
    if (undoStep !== undefined) this.history.record(undoStep, reply);
    return reply;
  }

  /** Sends plain writes that cannot be undone. This is the fast way for many of them. */
  #transact(writes: Commit): Promise<void> {
    if (writes.ttls) {
      return this.#show(this.#toWrites(writes), { ...IN_BATCH, isAtomic: writes.keys.length > 1 || !!writes.contexts });
    }
    const send = () => this.#host.call({ call: 'transact', ...toTransact(writes) });
    if (!writes.keys.some((key) => this.#keyViews.covers(key))) return this.#share(this.#queue.write(send));
    return this.#showPlain((show) => this.#toWrites(writes).map((write) => write(show, 0)), send);
  }

  async #showPlain(showAll: (show: Show) => unknown, send: () => Promise<number>): Promise<void> {
    const reply = this.#views.show((show) => {
      showAll(show);
      return this.#queue.write(send).then((revision) => ({ revision }), rethrow);
    });
    this.#status.track(reply);
    this.#views.expect((await reply).revision);
    await this.#views.settled();
  }

  /** Writes of one turn share one promise, because thousands would take longer than the writes. */
  #share(reply: Promise<number>): Promise<void> {
    if (reply !== this.#lastReply) {
      this.#lastReply = reply;
      this.#written = reply.then(ignore, rethrow);
      this.#status.track(reply);
    }
    return this.#written;
  }
}

function toTransact({
  rows: _rows,
  expectedRows: _expectedRows,
  ...writes
}: Commit): Writes & Pick<Commit, 'expected'> {
  return writes;
}

function throwFirstFailure({ failures: [first] }: WriteReply): void {
  if (first) throw toError(first[1]);
}

function ignore(): void {}
