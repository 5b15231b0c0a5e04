import type { GossipStoreError } from '../basics/errors.js';
import { Listeners } from '../basics/platform/listeners.js';
import { accessErrors, isShutOut } from '../calls/access.js';
import type { Status } from '../hosts/requests/status.js';

/** A view of rows or keys. */
export interface Arriving {
  readonly arrival: Arrival;
}

/** Tells hooks whether an empty view is a result: whether the views show the first sync. */
export class Arrival {
  readonly listeners = new Listeners();
  readonly #catchUp: () => Promise<unknown>;
  /** An error says why the store cannot arrive. */
  state: 'awaited' | 'catchingUp' | 'shown' | GossipStoreError;
  /** The signal of the store. */
  readonly ended: AbortSignal;

  /** @param catchUp resolves when the views show all that the engine has */
  constructor(status: Status, ended: AbortSignal, catchUp: () => Promise<unknown>) {
    this.ended = ended;
    this.#catchUp = catchUp;
    this.state = status.arrived ? 'shown' : 'awaited';
    this.onStatus(status);
    ended.addEventListener('abort', () => this.#set(this.#isAwaited ? ended.reason : this.state));
  }

  /** Resolves when the views show the first sync, or the store cannot arrive. */
  async settled(): Promise<void> {
    while (this.#isAwaited) {
      let stop = () => {};
      await new Promise<void>((resolve) => (stop = this.listeners.add(resolve)));
      stop();
    }
  }

  onStatus(status: Status): void {
    if (this.ended.aborted || this.state === 'shown' || this.state === 'catchingUp') return;
    if (status.arrived) {
      // The status may overtake the changes, which wait for the disk.
      this.#set('catchingUp');
      const onSettled = (state: Arrival['state']) => this.ended.aborted || this.#set(state);
      Promise.resolve()
        .then(this.#catchUp)
        .then(() => onSettled('shown'), onSettled);
    } else {
      const next = (isShutOut(status.access) && accessErrors(status)[0]) || 'awaited';
      if (String(next) !== String(this.state)) this.#set(next);
    }
  }

  get #isAwaited(): boolean {
    return this.state === 'awaited' || this.state === 'catchingUp';
  }

  #set(state: Arrival['state']): void {
    this.state = state;
    this.listeners.notify();
  }
}
