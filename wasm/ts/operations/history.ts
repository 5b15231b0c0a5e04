/**
 * Undo and redo of this tab's own changes. Later changes by others stay as they are.
 */

/** One thing that was changed, such as a key or a field, and its value before and after. */
export interface Reversal {
  readonly target: unknown;
  /** The value that is replaced. If it has changed meanwhile, the restorer leaves it alone. */
  readonly from: unknown;
  readonly to: unknown;
}

/** Puts earlier values back, without recording that. */
export interface Restorer {
  restore(reversals: readonly Reversal[]): Promise<void>;
}

/** One change of this tab, and the restorer that can undo it. */
export interface OwnChange {
  readonly restorer: Restorer;
  readonly target: unknown;
  readonly before: unknown;
  readonly after: unknown;
}

type RecordedChange = OwnChange & { after: unknown };

/**
 * Changes that follow each other within this time are undone together, such as a word being typed.
 */
const MERGE_WINDOW_MS = 500;

const STEPS_MAX = 100;

export class History {
  /** Each item is one step: the changes that are undone or redone together. */
  readonly #undoStack: RecordedChange[][] = [];
  readonly #redoStack: RecordedChange[][] = [];
  #lastChangeAt = Number.NEGATIVE_INFINITY;
  /** Resolves when the last `undo` or `redo` is written. */
  #restoring: Promise<void> = Promise.resolve();

  get canUndo(): boolean {
    return this.#undoStack.length > 0;
  }

  get canRedo(): boolean {
    return this.#redoStack.length > 0;
  }

  /** Records a change. It is removed again if `done` rejects, because then nothing was changed. */
  record(change: OwnChange, done: Promise<unknown>, now = Date.now()): void {
    this.#redoStack.length = 0;
    if (now - this.#lastChangeAt > MERGE_WINDOW_MS || this.#undoStack.length === 0) this.#undoStack.push([]);
    if (this.#undoStack.length > STEPS_MAX) this.#undoStack.shift();
    this.#lastChangeAt = now;
    const step = this.#undoStack.at(-1) as RecordedChange[];
    const last = step.at(-1);
    if (last?.restorer === change.restorer && last.target === change.target) {
      const previous = last.after;
      last.after = change.after;
      done.catch(() => {
        last.after = previous;
      });
      return;
    }
    const recorded = { ...change };
    step.push(recorded);
    done.catch(() => {
      step.splice(step.indexOf(recorded), 1);
      if (step.length === 0 && this.#undoStack.includes(step)) this.#undoStack.splice(this.#undoStack.indexOf(step), 1);
    });
  }

  /** Undoes the last step. Does nothing if there is none. */
  undo(): Promise<void> {
    const step = this.#undoStack.pop();
    if (step) this.#redoStack.push(step);
    const changes = (step ?? []).map(({ restorer, target, before, after }) => ({
      restorer,
      target,
      from: after,
      to: before,
    }));
    return this.#restore(changes.reverse());
  }

  /** Repeats the last step that was undone. Does nothing if there is none. */
  redo(): Promise<void> {
    const step = this.#redoStack.pop();
    if (step) this.#undoStack.push(step);
    return this.#restore(
      (step ?? []).map(({ restorer, target, before, after }) => ({ restorer, target, from: before, to: after })),
    );
  }

  /** Restores changes in this order, those of one restorer that follow each other together. */
  #restore(changes: readonly (Reversal & { restorer: Restorer })[]): Promise<void> {
    // The next change begins a new step.
    this.#lastChangeAt = Number.NEGATIVE_INFINITY;
    const groups: { restorer: Restorer; reversals: Reversal[] }[] = [];
    for (const { restorer, ...reversal } of changes) {
      const last = groups.at(-1);
      if (last?.restorer === restorer) last.reversals.push(reversal);
      else groups.push({ restorer, reversals: [reversal] });
    }
    const restored = this.#restoring.then(async () => {
      for (const { restorer, reversals } of groups) await restorer.restore(reversals);
    });
    this.#restoring = restored.catch(() => {});
    return restored;
  }
}
