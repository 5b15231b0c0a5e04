import type { MemberList, Status } from '../../gossipstore.js';
import type { Calls, HostEvent } from './host.js';
import { PresenceTable } from './presence-table.js';

type OpenReply = Calls['open']['reply'];

/** The state of an open store, as its host has last reported it. All openings of a page read it. */
export class StoreState {
  readonly #opened: OpenReply;
  readonly presences = new PresenceTable();
  status: Status;
  size: number;
  members: MemberList;
  /** The revision of the last `changed` event. */
  revision: number;
  /** The presence host id of the leader. */
  presenceHost: string | undefined;

  constructor(opened: OpenReply) {
    this.#opened = opened;
    for (const [id, value] of opened.presences) this.presences.set(id, value);
    this.status = opened.status;
    this.size = opened.size;
    this.members = opened.members;
    this.revision = opened.revision;
  }

  /** The reply to `open`, with the current state. */
  get opened(): OpenReply {
    const { status, size, revision, members } = this;
    return { ...this.#opened, status, size, revision, members, presences: [...this.presences] };
  }

  apply(event: HostEvent): void {
    if (event.event === 'reopened') this.revision = event.revision;
    else if (event.event === 'changed') this.revision = Math.max(this.revision, event.revision);
    if (event.event === 'changed' || event.event === 'size') this.size = event.size;
    else if (event.event === 'status') this.status = event.status;
    else if (event.event === 'members') this.members = event.list;
    else if (event.event === 'presence') {
      this.presenceHost = event.host ?? this.presenceHost;
      this.presences.update(event.present, event.changed);
    }
  }
}
