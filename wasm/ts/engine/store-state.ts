import type { Calls, HostEvent, Status } from './host.js';
import { PresenceTable } from './presence-table.js';

type Opened = Calls['open']['reply'];

/** The state of an open store, as a host has last reported it. */
export class LastKnown {
  readonly #opened: Opened;
  readonly presences = new PresenceTable();
  status: Status;
  size: number;
  /** The presence host id of the leader. */
  home: string | undefined;

  constructor(opened: Opened, home?: string) {
    this.#opened = opened;
    for (const [id, value] of opened.presences) this.presences.set(id, value);
    this.status = opened.status;
    this.size = opened.size;
    this.home = home;
  }

  /** The reply to `open`, with the current state. */
  get opened(): Opened {
    return { ...this.#opened, status: this.status, size: this.size, presences: [...this.presences] };
  }

  note(event: HostEvent): void {
    if (event.event === 'changed' || event.event === 'size') this.size = event.size;
    else if (event.event === 'status') this.status = event.status;
    else if (event.event === 'presence') {
      this.home = event.home ?? this.home;
      this.presences.update(event.present, event.changed);
    }
  }
}
