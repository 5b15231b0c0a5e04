/**
 * Updates that read before they write. Each is a transaction with one read, and later calls wait
 * until it is committed. Updates that follow each other share a transaction.
 */

import { GossipStoreError } from '../basics/errors.js';
import type { Environment } from '../basics/platform/environment.js';
import type { Scheduler } from '../calls/scheduler.js';
import type { Views } from '../views/views.js';
import type { Undoable } from './history.js';
import type { Transaction, TransactionStore } from './transaction.js';
import { Transactions } from './transactions.js';
import type { Writer } from './writer.js';

/**
 * How many updates in a row share one transaction. Each transaction waits for the disk, and a
 * longer one is more likely to be repeated.
 */
const UPDATES_MAX = 256;

interface Update {
  /** Reads and writes through the transaction. If it rejects, it has written nothing. */
  readonly apply: (tx: Transaction) => Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

interface Group {
  readonly updates: Update[];
  /** When the calls were made. */
  readonly time: number;
  readonly undoable: Undoable;
  /**
   * `Scheduler.count` after the group was queued. If that has grown, another call has come since. A
   * new update must not join the group then, because it would overtake that call.
   */
  count: number;
}

/** The parts of a store that updates use. */
interface UpdatesStore extends TransactionStore {
  readonly scheduler: Scheduler;
  readonly writer: Writer;
  readonly views: Views;
  readonly environment: Environment;
}

export class Updates {
  readonly #store: UpdatesStore;
  /** The last group, until it has its turn. */
  #waiting: Group | undefined;

  constructor(store: UpdatesStore) {
    this.#store = store;
  }

  /** Resolves when the update is durable, and shown in all views. */
  async add(apply: Update['apply'], undoable: Undoable = true): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      const update = { apply, resolve, reject };
      const time = this.#store.environment.turnTime();
      const last = this.#waiting;
      const canJoin = last?.count === this.#store.scheduler.count && last.time === time && last.undoable === undoable;
      if (canJoin && last.updates.length < UPDATES_MAX) last.updates.push(update);
      else this.#enqueue({ updates: [update], time, undoable, count: 0 });
    });
    await this.#store.views.settled();
  }

  #enqueue(group: Group): void {
    this.#waiting = group;
    void this.#store.scheduler.exclusive(async () => {
      // The further updates of this turn join the group.
      await undefined;
      if (this.#waiting === group) this.#waiting = undefined;
      await this.#commit(group);
    });
    group.count = this.#store.scheduler.count;
  }

  async #commit(group: Group): Promise<void> {
    const { updates, time, undoable } = group;
    const transactions = new Transactions(this.#store, this.#store.writer.exclusiveAccess(time, undoable));
    try {
      const results = await transactions.run((tx) => Promise.allSettled(updates.map(({ apply }) => apply(tx))));
      for (const [i, { resolve, reject }] of updates.entries()) {
        const result = results[i];
        if (result?.status === 'rejected') reject(result.reason);
        else resolve();
      }
    } catch (error) {
      // The error may belong to one update, so each is repeated in a transaction of its own. Not if
      // the writes have taken effect, or may still do so when the storage answers again.
      const mayBeWritten =
        error instanceof GossipStoreError && (error.isVisible || error.code === 'StorageUnavailable');
      for (const update of updates) {
        if (updates.length > 1 && !mayBeWritten) await this.#commit({ ...group, updates: [update] });
        else update.reject(error);
      }
    }
  }
}
