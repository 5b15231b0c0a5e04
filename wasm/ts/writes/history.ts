/**
 * The steps that this tab can undo and redo. A step is a list of undo records: opaque bytes that
 * the engine returns for a write, and takes back to reverse it.
 */

import { type Failure, isStorageFailure } from '../basics/errors.js';
import type { WriteReply } from '../hosts/requests/host.js';

/**
 * Changes that follow each other within this time are undone together, such as a word being typed.
 */
const MERGE_WINDOW_MS = 500;

/** The most steps and bytes that are kept. The engine makes no longer record than that. */
export const STEPS_MAX = 100;
const BYTES_MAX = 32 * 1024 * 1024;

/** A step is undone in one transaction, so it takes no more writes than that may have. */
const WRITES_MAX = 65_536;

export interface Step {
  readonly number: number;
  /** The records that reverse it: those of its writes, or of the last undo or redo. */
  records: Uint8Array[];
  bytes: number;
  isUndone: boolean;
  /** One of its writes cannot be reversed. Then none is: a step is undone whole or not at all. */
  isIrreversible?: boolean;
}

/** Tells the maker of a write about it, once it is sent. */
export interface Receipt {
  /** The step whose undo takes it back. If it has changed nothing, an earlier one or none. */
  step?: Step | undefined;
  reply?: Promise<WriteReply>;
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
  #step: Step | undefined;
  #stepWrites = 0;
  #lastChangeAt = Number.NEGATIVE_INFINITY;

  /** How many calls of `undo` and `redo` have not ended. */
  #reversingCount = 0;

  /** Whether an undo or a redo is under way, so that `isUndone` of a step may change. */
  get isReversing(): boolean {
    return this.#reversingCount > 0;
  }

  can(direction: Direction): boolean {
    return this.#pendingCount > 0 ? direction === 'undo' : this.#stacks[direction].length > 0;
  }

  /** Returns the step for a change of so many writes at this time. */
  stepAt(time: number, writes: number): Step {
    this.#stepWrites += writes;
    if (!this.#step || Math.abs(time - this.#lastChangeAt) > MERGE_WINDOW_MS || this.#stepWrites > WRITES_MAX) {
      this.#step = { number: ++lastStepNumber, records: [], bytes: 0, isUndone: false };
      this.#stepWrites = writes;
    }
    this.#lastChangeAt = time;
    return this.#step;
  }

  /** Adds a write to a step, once the engine has said that it changed something. */
  record(step: Step, reply: Promise<WriteReply>, receipt: Receipt): void {
    this.#pendingCount += 1;
    // In the order of the writes, which is not always that of their replies.
    this.#recorded = Promise.allSettled([reply, this.#recorded]).then(([outcome]) => {
      this.#pendingCount -= 1;
      if (outcome.status === 'rejected' && (outcome.reason as Failure | undefined)?.isVisible) this.#abandon(step);
      if (outcome.status === 'rejected') return;
      if (this.#push('undo', step, outcome.value)) this.#stacks.redo.splice(0).forEach(release);
      receipt.step = this.#stacks.undo.at(-1);
    });
  }

  /**
   * Undoes or redoes the last step, if there is one.
   * @param exclusive runs a function after all earlier writes, and before all later ones
   * @param reverse makes the engine reverse these records, and rejects with a `Failure`
   */
  reverse(
    direction: Direction,
    exclusive: (work: () => Promise<void>) => Promise<void>,
    reverse: (records: Uint8Array[]) => Promise<WriteReply>,
  ): Promise<void> {
    this.#reversingCount += 1;
    return exclusive(() => this.#reverse(direction, reverse)).finally(() => (this.#reversingCount -= 1));
  }

  async #reverse(direction: Direction, reverse: (records: Uint8Array[]) => Promise<WriteReply>): Promise<void> {
    await this.#recorded;
    this.#lastChangeAt = Number.NEGATIVE_INFINITY;
    const step = this.#stacks[direction].pop();
    if (!step) return;
    try {
      const reply = await reverse(step.records);
      if (reply.undoRecord || reply.isIrreversible) step.isUndone = direction === 'undo';
      this.#push(direction === 'undo' ? 'redo' : 'undo', step, reply);
    } catch (error) {
      const failure = error as Failure;
      if (failure.isVisible) this.#abandon(step);
      // Such a step can be reversed later.
      else if (isStorageFailure(failure) || failure.code === 'NotAllowed') this.#stacks[direction].push(step);
      throw error;
    }
  }

  /** Forgets all steps, also those of writes that have no reply yet. */
  async forget(): Promise<void> {
    await this.#recorded;
    this.#clear();
  }

  /**
   * Gives up a step of which a write has taken effect but has no undo record: the storage has
   * failed afterwards (`isVisible`), or the record is too large or was lost in a failover. All
   * other steps go too, or the next `undo` would skip that write and reverse an earlier one.
   */
  #abandon(step: Step): void {
    step.isIrreversible = true;
    this.#lastChangeAt = Number.NEGATIVE_INFINITY;
    this.#clear();
  }

  #clear(): void {
    for (const steps of Object.values(this.#stacks)) steps.splice(0).forEach(release);
  }

  /** Returns whether the reply has brought a record. */
  #push(direction: Direction, step: Step, { undoRecord, isIrreversible }: WriteReply): boolean {
    const stack = this.#stacks[direction];
    if (isIrreversible) this.#abandon(step);
    if (!undoRecord || step.isIrreversible) return false;
    if (stack.at(-1) !== step) stack.push(release(step));
    // Writes that were sent together share their record.
    if (step.records.at(-1) === undoRecord) return true;
    step.records.push(undoRecord);
    step.bytes += undoRecord.length;
    const isTooLarge = () => stack.reduce((sum, { bytes }) => sum + bytes, 0) > BYTES_MAX;
    while (stack.length > STEPS_MAX || (stack.length > 1 && isTooLarge())) release(stack.shift() as Step);
    if (step.bytes > BYTES_MAX) this.#abandon(step);
    return true;
  }
}

/** Frees the records of a step, which a form may still refer to. */
function release(step: Step): Step {
  return Object.assign(step, { records: [], bytes: 0 });
}
