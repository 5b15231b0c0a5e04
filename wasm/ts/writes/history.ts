/**
 * The steps that this tab can undo and redo. No undo skips a write: if one cannot be reversed, the
 * steps before it go, too.
 */

import { type Failure, isStorageFailure } from '../basics/errors.js';
import type { WriteOperation } from '../gossipstore.js';
import type { WriteReply } from '../hosts/requests/host.js';
import { sizeOf } from '../hosts/requests/operation.js';

/**
 * Changes that follow each other within this time are undone together, such as a word being typed.
 */
const MERGE_WINDOW_MS = 500;

/** The most steps and bytes that are kept. The engine makes no longer record than that. */
export const STEPS_MAX = 100;
const BYTES_MAX = 32 * 1024 * 1024;

/** After so many writes a new step begins, so that writing without a pause stays reversible. */
const WRITES_MAX = 65_536;

export interface Step {
  readonly number: number;
  isUndone: boolean;
  /** One of its writes cannot be reversed. Then none is, and the others need no records. */
  isIrreversible?: boolean;
}

/** Whether a write is recorded. `true`: in one step with the writes shortly before it. */
export type Undoable = boolean | Step;

/** An undo record, which is opaque and goes back to the engine, or an edit to a document. */
export type Action = Uint8Array | DocumentEdit;

export interface DocumentEdit {
  readonly byteLength: number;
  /** Includes a later edit, unless that is of another document. Returns whether it has. */
  merge(later: DocumentEdit): boolean;
  /** Stores the opposite edit. The caller must have its turn. */
  reverse(): Promise<Outcome>;
}

/** Data that an undo has left alone, by its stored names. A plain key has no collection. */
export type Stayed = readonly [
  collection: string | undefined,
  id: string,
  field: string | undefined,
  reason: 'changed' | 'deleted',
];

/** The effect of a write or a reversal on the history. */
export interface Outcome {
  readonly undoRecord?: Action | undefined;
  readonly isIrreversible?: boolean;
  readonly kept?: readonly Stayed[];
  /** Its inserts, upserts and deletes of rows that have documents. */
  readonly rowOperations?: readonly WriteOperation[];
}

/** A step on one of the stacks. */
export interface Entry {
  readonly step: Step;
  /** The oldest comes first, and is reversed last. */
  readonly actions: Action[];
  readonly rowOperations: WriteOperation[];
  bytes: number;
}

/** Tells the maker of a write about it, once it is sent. */
export interface Receipt {
  /** The step whose undo takes it back. If it has changed nothing, an earlier one or none. */
  step?: Step | undefined;
  reply?: Promise<WriteReply>;
}

interface PendingWrite {
  readonly step: Step;
  readonly receipt: Receipt;
  readonly settled: Promise<void>;
  outcome?: Outcome;
}

export type Direction = 'undo' | 'redo';

/**
 * One counter for the whole page. All openings of a store share a `WriteGroup`, which merges writes
 * with the same step number. So two openings must never use the same number.
 */
let lastStepNumber = 0;

export function newStep(): Step {
  return { number: ++lastStepNumber, isUndone: false };
}

export class History {
  readonly #stacks: Record<Direction, Entry[]> = { undo: [], redo: [] };
  /** The writes that are not in a step yet, in their order. Their replies may have another. */
  readonly #pending = new Set<PendingWrite>();
  /** The step that the next change may join. */
  #step: Step | undefined;
  #stepWrites = 0;
  #lastChangeAt = 0;

  /** How many calls of `undo` and `redo` have not ended. */
  #reversingCount = 0;

  /** Whether an undo or a redo is under way, so that `isUndone` of a step may change. */
  get isReversing(): boolean {
    return this.#reversingCount > 0;
  }

  can(direction: Direction): boolean {
    return this.#pending.size > 0 ? direction === 'undo' : this.#stacks[direction].length > 0;
  }

  /** Returns the step for a change of so many writes at this time. */
  stepAt(time: number, writes: number): Step {
    this.#stepWrites += writes;
    const isOver = Math.abs(time - this.#lastChangeAt) > MERGE_WINDOW_MS || this.#stepWrites > WRITES_MAX;
    if (!this.#step || this.#step.isIrreversible || isOver) {
      this.#step = newStep();
      this.#stepWrites = writes;
    }
    this.#lastChangeAt = time;
    return this.#step;
  }

  /** Adds a write to a step, once its outcome says that it has changed something. */
  record(step: Step, outcome: Promise<Outcome>, receipt: Receipt = {}): void {
    if (step !== this.#step) this.#step = undefined;
    const onSettled = (outcome: Outcome) => {
      write.outcome = outcome;
      for (const first of this.#pending) {
        if (!first.outcome) return;
        this.#pending.delete(first);
        if (this.#push('undo', first.step, first.outcome)) this.#stacks.redo.length = 0;
        first.receipt.step = this.#stacks.undo.at(-1)?.step;
      }
    };
    const settled = outcome.then(onSettled, (failure) => onSettled({ isIrreversible: mayHaveWritten(failure) }));
    const write: PendingWrite = { step, receipt, settled };
    this.#pending.add(write);
  }

  /** Empties the history after a call that has no undo record, unless that was refused. */
  forgetAfter<T>(call: Promise<T>): Promise<T> {
    // After any other failure, it may have written a part.
    const onError = ({ code }: Failure) => ({ isIrreversible: code !== 'InvalidFile' && code !== 'NotAllowed' });
    this.record(
      newStep(),
      call.then(() => ({ isIrreversible: true }), onError),
    );
    return call;
  }

  /**
   * Undoes or redoes the last step. Resolves with whether that has changed something, or with
   * `undefined` if there is no step.
   * @param exclusive runs a function after all earlier writes, and before all later ones
   * @param reverse reverses the actions of an entry. It removes each, and reports its outcome
   */
  reverse(
    direction: Direction,
    exclusive: <T>(work: () => Promise<T>) => Promise<T>,
    reverse: (entry: Entry, onReversed: (outcome: Outcome) => void) => Promise<void>,
  ): Promise<boolean | undefined> {
    this.#reversingCount += 1;
    return exclusive(() => this.#reverse(direction, reverse)).finally(() => (this.#reversingCount -= 1));
  }

  async #reverse(direction: Direction, reverse: Parameters<History['reverse']>[2]): Promise<boolean | undefined> {
    await Promise.all(Array.from(this.#pending, ({ settled }) => settled));
    this.#step = undefined;
    const stack = this.#stacks[direction];
    const entry = stack.at(-1);
    if (!entry) return undefined;
    const { step } = entry;
    let hasChanged = false;
    const onReversed = (outcome: Outcome) => {
      const rowOperations = hasChanged ? [] : entry.rowOperations;
      if (!this.#push(direction === 'undo' ? 'redo' : 'undo', step, { ...outcome, rowOperations })) return;
      hasChanged = true;
      step.isUndone = true;
    };
    try {
      await reverse(entry, onReversed);
    } catch (error) {
      const failure = error as Failure;
      if (mayHaveWritten(failure)) onReversed({ isIrreversible: true });
      // The rest of the step can be reversed later.
      const isTransient = !mayHaveWritten(failure) && (isStorageFailure(failure) || failure.code === 'NotAllowed');
      if (!isTransient) stack.length = 0;
      throw error;
    }
    stack.pop();
    if (hasChanged) step.isUndone = direction === 'undo';
    return hasChanged;
  }

  /**
   * Returns whether the outcome is that of a change. One without a record empties the stack: the
   * storage has failed afterwards, or the record is too large or was lost in a failover.
   */
  #push(
    direction: Direction,
    step: Step,
    { undoRecord: action, isIrreversible, rowOperations = [] }: Outcome,
  ): boolean {
    if (!action && !isIrreversible) return false;
    const stack = this.#stacks[direction];
    if (action && !step.isIrreversible) {
      if (stack.at(-1)?.step !== step) stack.push({ step, actions: [], rowOperations: [], bytes: 0 });
      add(stack.at(-1) as Entry, action, rowOperations);
    }
    step.isIrreversible ||= !action || (stack.at(-1) as Entry).bytes > BYTES_MAX;
    if (step.isIrreversible) stack.length = 0;
    const isTooLarge = () => stack.reduce((sum, { bytes }) => sum + bytes, 0) > BYTES_MAX;
    while (stack.length > STEPS_MAX || isTooLarge()) stack.shift();
    return true;
  }
}

function add(entry: Entry, action: Action, rowOperations: readonly WriteOperation[]): void {
  for (const operation of rowOperations) {
    entry.rowOperations.push(operation);
    entry.bytes += sizeOf(operation);
  }
  const last = entry.actions.at(-1);
  // Writes that were sent together share their record.
  if (last === action) return;
  entry.bytes += action.byteLength;
  if (!(last && 'merge' in last && 'merge' in action && last.merge(action))) entry.actions.push(action);
}

/** Returns whether a failed write has taken effect, or may have in a tab that has gone. */
function mayHaveWritten(failure: Failure | undefined): boolean {
  return failure?.isVisible === true || failure?.code === 'Superseded';
}
