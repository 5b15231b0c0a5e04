/**
 * The steps that this tab can undo and redo. A step is a list of undo records: opaque bytes that
 * the engine returns for a write, and takes back to reverse it.
 */

import type { Failure } from '../errors.js';
import type { WriteReply } from '../requests/host.js';

/**
 * Changes that follow each other within this time are undone together, such as a word being typed.
 */
const MERGE_WINDOW_MS = 500;

/** The most steps and bytes that are kept. The latest step is kept regardless of its size. */
const STEPS_MAX = 100;
const BYTES_MAX = 32 * 1024 * 1024;

/** A step is undone in one transaction, so it takes no more writes than that may have. */
const WRITES_MAX = 65_536;

/** A step that is refused with one of these codes can be reversed later. */
const TRANSIENT_CODES = ['QuotaExceeded', 'NotDurable', 'NotAllowed'];

interface Step {
  readonly number: number;
  readonly records: Uint8Array[];
  bytes: number;
}

export type Direction = 'undo' | 'redo';

/**
 * One counter for the whole page. All openings of a store share a `WriteGroup`, which merges writes
 * with the same step number. So two openings must never use the same number.
 */
let lastStepNumber = 0;

export class History {
  readonly #stacks: Record<Direction, Step[]> = { undo: [], redo: [] };
  /** How many recorded writes are not in a step yet, and a promise that resolves when all are. */
  #pendingCount = 0;
  #recorded = Promise.resolve();
  #stepNumber = 0;
  #stepWrites = 0;
  #lastChangeAt = Number.NEGATIVE_INFINITY;

  can(direction: Direction): boolean {
    return this.#pendingCount > 0 ? direction === 'undo' : this.#stacks[direction].length > 0;
  }

  /** Returns the number of the step for a change of so many writes at this time. */
  stepAt(time: number, writes: number): number {
    this.#stepWrites += writes;
    if (Math.abs(time - this.#lastChangeAt) > MERGE_WINDOW_MS || this.#stepWrites > WRITES_MAX) {
      this.#stepNumber = ++lastStepNumber;
      this.#stepWrites = writes;
    }
    this.#lastChangeAt = time;
    return this.#stepNumber;
  }

  /** Adds a write to a step, once the engine has said that it changed something. */
  record(number: number, reply: Promise<WriteReply>): void {
    this.#pendingCount += 1;
    // In the order of the writes, which is not always that of their replies.
    this.#recorded = Promise.allSettled([reply, this.#recorded]).then(([outcome]) => {
      this.#pendingCount -= 1;
      if (outcome.status === 'rejected' && (outcome.reason as Failure | undefined)?.isVisible) this.#clear();
      if (outcome.status === 'fulfilled' && this.#push('undo', number, outcome.value)) this.#stacks.redo.length = 0;
    });
  }

  /**
   * Undoes or redoes the last step, if there is one. No other write may be sent meanwhile.
   * @param reverse makes the engine reverse these records, and rejects with a `Failure`
   */
  async reverse(direction: Direction, reverse: (records: Uint8Array[]) => Promise<WriteReply>): Promise<void> {
    await this.#recorded;
    this.#lastChangeAt = Number.NEGATIVE_INFINITY;
    const step = this.#stacks[direction].pop();
    if (!step) return;
    try {
      this.#push(direction === 'undo' ? 'redo' : 'undo', ++lastStepNumber, await reverse(step.records));
    } catch (error) {
      if ((error as Failure).isVisible) this.#clear();
      else if (TRANSIENT_CODES.includes((error as Failure).code)) this.#stacks[direction].push(step);
      throw error;
    }
  }

  /** Forgets all steps, also those of writes that have no reply yet. */
  async forget(): Promise<void> {
    await this.#recorded;
    this.#clear();
  }

  /**
   * Forgets all steps. It is also called when a write has taken effect but its undo record is
   * missing: the storage has failed afterwards (`isVisible`), or the record was lost in a failover
   * (`isPartial`). Otherwise the next `undo` would skip that write, and reverse an earlier one.
   */
  #clear(): void {
    for (const steps of Object.values(this.#stacks)) steps.length = 0;
  }

  /** Returns whether the reply has brought a record. */
  #push(direction: Direction, number: number, { undoRecord, isPartial }: WriteReply): boolean {
    const stack = this.#stacks[direction];
    if (isPartial) this.#clear();
    if (!undoRecord) return false;
    if (stack.at(-1)?.number !== number) stack.push({ number, records: [], bytes: 0 });
    const step = stack.at(-1) as Step;
    // Writes that were sent together share their record.
    if (step.records.at(-1) === undoRecord) return true;
    step.records.push(undoRecord);
    step.bytes += undoRecord.length;
    const isTooLarge = () => stack.reduce((sum, { bytes }) => sum + bytes, 0) > BYTES_MAX;
    while (stack.length > STEPS_MAX || (stack.length > 1 && isTooLarge())) stack.shift();
    return true;
  }
}
