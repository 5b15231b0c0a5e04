/** Puts back the values of plain keys and counters, for undo and redo. */
import { areEqualBytes } from '../codec/equal.js';
import { fromBytes, toBytes } from '../codec/payload.js';
import type { ValueBytes } from '../gossipstore.js';
import type { Restorer, Reversal } from './history.js';
import type { Transactions } from './transaction.js';

/** Restores the encoded values of keys, in one transaction. `undefined` stands for no value. */
export class KeyRestorer implements Restorer {
  readonly #transactions: Transactions<unknown>;

  /** @param transactions commits without recording */
  constructor(transactions: Transactions<unknown>) {
    this.#transactions = transactions;
  }

  async restore(reversals: readonly Reversal[]): Promise<void> {
    await this.#transactions.run(async (tx) => {
      for (const { target, from, to } of reversals) {
        const key = target as string;
        const current = await tx.get(key);
        if (!areEqualBytes(current === undefined ? undefined : toBytes(current), from as ValueBytes | undefined))
          continue;
        if (to === undefined) tx.delete(key);
        else tx.set(key, fromBytes(to as ValueBytes));
      }
    });
  }
}

/**
 * Takes additions to counters back. The target is an object with the key, the values are amounts.
 */
export class CounterRestorer implements Restorer {
  readonly #add: (key: string, amount: number) => Promise<unknown>;

  /** @param add adds without recording */
  constructor(add: (key: string, amount: number) => Promise<unknown>) {
    this.#add = add;
  }

  async restore(reversals: readonly Reversal[]): Promise<void> {
    for (const { target, from, to } of reversals) {
      await this.#add((target as { readonly key: string }).key, (to as number) - (from as number));
    }
  }
}
