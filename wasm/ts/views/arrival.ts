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
  /** Set once the data must leave the screen: the account is locked or gone, or the store is. */
  withdrawn: GossipStoreError | undefined;
  #hasEnded = false;

  /** @param catchUp resolves when the views show all that the engine has */
  constructor(status: Status, catchUp: () => Promise<unknown>) {
    this.#catchUp = catchUp;
    this.state = status.arrived ? 'shown' : 'awaited';
    this.onStatus(status);
  }

  /** Resolves when the views show the first sync, or the store cannot arrive. */
  async settled(): Promise<void> {
    while (this.state === 'awaited' || this.state === 'catchingUp') {
      let stop = () => {};
      await new Promise<void>((resolve) => (stop = this.listeners.add(resolve)));
      stop();
    }
  }

  /** Handles the end of the store. */
  end(error: GossipStoreError): void {
    this.#hasEnded = true;
    if (['Locked', 'SignedOut', 'Forgotten', 'StorageLost'].includes(error.code)) this.withdrawn = error;
    this.#set(this.state === 'awaited' ? error : this.state);
  }

  onStatus(status: Status): void {
    if (this.#hasEnded || this.state === 'shown' || this.state === 'catchingUp') return;
    if (status.arrived) {
      // The status may overtake the changes, which wait for the disk.
      this.#set('catchingUp');
      const onShown = () => this.#set('shown');
      Promise.resolve().then(this.#catchUp).then(onShown, onShown);
    } else {
      const next = (isShutOut(status.access) && accessErrors(status)[0]) || 'awaited';
      if (String(next) !== String(this.state)) this.#set(next);
    }
  }

  #set(state: Arrival['state']): void {
    this.state = state;
    this.listeners.notify();
  }
}
