/** Records this tab's writes to keys, so that they can be undone. */
import type { Writes } from '../engine/host.js';
import type { LiveRanges } from '../views/live-ranges.js';
import { History, type OwnChange } from './history.js';
import { CounterRestorer, KeyRestorer } from './restorers.js';
import type { Transactions } from './transaction.js';

export class Undo {
  /** Collections record their rows here. */
  readonly history = new History();
  /** Takes additions to counters back. */
  readonly counters: CounterRestorer;
  readonly #keys: KeyRestorer;
  readonly #live: LiveRanges;

  /**
   * @param live has the values before a write
   * @param transactions commits without recording
   * @param add adds to a counter without recording
   */
  constructor(
    live: LiveRanges,
    transactions: Transactions<unknown>,
    add: (key: string, amount: number) => Promise<unknown>,
  ) {
    this.#live = live;
    this.#keys = new KeyRestorer(transactions);
    this.counters = new CounterRestorer(add);
  }

  /** Makes writes, and records those to keys that a view covers. */
  record({ keys, values }: Writes, write: () => Promise<void>): Promise<void> {
    if (this.#live.isEmpty) return write();
    const changes = keys.flatMap<OwnChange>((key, at) => {
      const range = this.#live.covering(key);
      if (!range || 'bytes' in values) return [];
      const value = values[at] ?? undefined;
      return typeof value === 'number'
        ? [{ by: this.counters, target: { key }, before: 0, after: value }]
        : [{ by: this.#keys, target: key, before: range.bytes(key), after: value }];
    });
    const done = write();
    for (const change of changes) this.history.record(change, done);
    return done;
  }
}
