/** Records this tab's writes to keys, so that they can be undone. */
import type { Writes } from '../engine/host.js';
import type { LiveRanges } from '../views/live-ranges.js';
import { History, type OwnChange } from './history.js';
import { CounterRestorer, KeyRestorer } from './restorers.js';
import type { Transactions } from './transaction.js';

export class UndoRecorder {
  /** Collections record their rows here. */
  readonly history = new History();
  /** Takes additions to counters back. */
  readonly counterRestorer: CounterRestorer;
  readonly #keyRestorer: KeyRestorer;
  readonly #liveRanges: LiveRanges;

  /**
   * @param liveRanges has the values before a write
   * @param transactions commits without recording
   * @param add adds to a counter without recording
   */
  constructor(
    liveRanges: LiveRanges,
    transactions: Transactions<unknown>,
    add: (key: string, amount: number) => Promise<unknown>,
  ) {
    this.#liveRanges = liveRanges;
    this.#keyRestorer = new KeyRestorer(transactions);
    this.counterRestorer = new CounterRestorer(add);
  }

  /** Makes writes, and records those to keys that a view covers. */
  record({ keys, values }: Writes, write: () => Promise<void>): Promise<void> {
    if (this.#liveRanges.isEmpty) return write();
    const changes = keys.flatMap<OwnChange>((key, i) => {
      const range = this.#liveRanges.covering(key);
      if (!range || 'bytes' in values) return [];
      const value = values[i] ?? undefined;
      return typeof value === 'number'
        ? [{ restorer: this.counterRestorer, target: { key }, before: 0, after: value }]
        : [{ restorer: this.#keyRestorer, target: key, before: range.bytes(key), after: value }];
    });
    const done = write();
    for (const change of changes) this.history.record(change, done);
    return done;
  }
}
