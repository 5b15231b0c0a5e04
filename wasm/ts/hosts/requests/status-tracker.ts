/**
 * The status as the application sees it. The engine's status may be older than this tab's last
 * write, so it must not say "saved" while a write is on its way to the engine.
 */
import type { Status } from './status.js';

export class StatusTracker {
  readonly #onChange: (status: Status) => void;
  #reported: Status;
  /** The number of writes that the engine has not answered. */
  #writes = 0;
  #isBlocked = false;
  #notified: Status;
  current: Status;

  constructor(status: Status, onChange: (status: Status) => void) {
    this.#reported = status;
    this.#notified = status;
    this.current = status;
    this.#onChange = onChange;
  }

  /** Takes a status of the engine. */
  report(status: Status): void {
    this.#reported = this.#reported.outdated ? { ...status, outdated: true } : status;
    this.#update();
    this.#notify();
  }

  /** Notes that a row shows a newer schema than that of this opening. */
  markOutdated(): void {
    if (this.#reported.outdated) return;
    this.#reported = { ...this.#reported, outdated: true };
    this.#update();
    queueMicrotask(() => this.#notify());
  }

  /** Notes whether this tab holds edits that the engine has refused. */
  setBlocked(isBlocked: boolean): void {
    this.#isBlocked = isBlocked;
    this.#update();
    queueMicrotask(() => this.#notify());
  }

  /** Counts a write until it settles. The engine reports a status that includes it before that. */
  track(write: Promise<unknown>): void {
    this.#count(1);
    write.then(this.#onSettled, this.#onSettled);
  }

  readonly #onSettled = (): void => this.#count(-1);

  #count(delta: 1 | -1): void {
    this.#writes += delta;
    const isFirstOrLast = this.#writes === (delta === 1 ? 1 : 0);
    if (!isFirstOrLast) return;
    this.#update();
    // Not inside the call that writes.
    if (this.current !== this.#notified) queueMicrotask(() => this.#notify());
  }

  /**
   * Computes `current`. If the engine has unconfirmed writes too, its `sync` state also fits this
   * tab's writes. Otherwise that state ignores them, and is replaced by `offline` or `saving`.
   */
  #update(): void {
    const status = this.#reported;
    if (this.#isBlocked) this.current = withUnsavedWrite(status, 'blocked');
    else if (this.#writes === 0) this.current = status;
    else if (status.sync !== 'saved' && status.pending > 0) this.current = withUnsavedWrite(status, status.sync);
    else this.current = withUnsavedWrite(status, status.network === 'offline' ? 'offline' : 'saving');
  }

  #notify(): void {
    if (this.current === this.#notified) return;
    this.#notified = this.current;
    this.#onChange(this.current);
  }
}

/**
 * Raises `pending` and `storage.unsaved` to at least 1. Adding this tab's writes could count them
 * twice, because the engine may have counted them already.
 */
function withUnsavedWrite(status: Status, sync: Status['sync']): Status {
  const storage = { ...status.storage, unsaved: status.storage.unsaved ?? 1 };
  return { ...status, sync, pending: Math.max(status.pending, 1), storage };
}
