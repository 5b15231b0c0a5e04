import { isShutOut } from '../../calls/access.js';
import type { TracedMessage } from '../../gossipstore.js';
import type { Member, Store } from './member.js';

/** A message between two members that has not arrived yet. Times are those of `Network.now`. */
export interface MessageInFlight extends Pick<TracedMessage, 'kind' | 'bytes' | 'dots'> {
  readonly from: Store;
  readonly to: Store;
  readonly sentAt: number;
  readonly arrivesAt: number;
  /** Whether it will vanish instead of arriving. */
  readonly isLost: boolean;
}

interface Packet {
  readonly message: MessageInFlight;
  readonly payload: Uint8Array;
}

/** Decides the fate of a message. */
export interface Conditions {
  readonly now: number;
  delayOf(link: Link): number;
  isLost(link: Link): boolean;
}

const GOSSIP = ['TXN', 'ANNOUNCE', 'PRESENCE'];

/** A connection of two members. Like a real one, it delivers in order, or is cut. */
export class Link {
  readonly ends: readonly [Member, Member];
  /** Its own conditions, if they differ from the network's. */
  delay: number | readonly [number, number] | undefined;
  loss: number | undefined;
  /** Whether the test has cut it. It is also down while one of its ends is offline. */
  isCut = false;
  #isUp = false;
  /** The packets from each end, in order. */
  readonly #packets: readonly [Packet[], Packet[]] = [[], []];

  constructor(one: Member, other: Member) {
    this.ends = [one, other];
  }

  get messages(): MessageInFlight[] {
    return this.#packets.flat().map(({ message }) => message);
  }

  /** When the next message arrives. */
  get nextArrival(): number {
    return Math.min(...this.#packets.map(([first]) => first?.message.arrivesAt ?? Infinity));
  }

  /** Whether it is down, or has nothing to carry and both ends know that they are in sync. */
  get isSettled(): boolean {
    const isInSync = ({ from, to }: Direction) => from.engine?.isInSync(to.number);
    // A member that has left or was removed never gets in sync.
    const hasOutsider = this.ends.some(({ store }) => isShutOut(store.status.access));
    return !this.#isUp || (this.nextArrival === Infinity && (hasOutsider || this.#directions().every(isInSync)));
  }

  /** Goes up or down, as `isCut` and its ends require. */
  update(): void {
    const isUp = !this.isCut && this.ends.every(({ isOnline }) => isOnline);
    if (isUp === this.#isUp) return;
    this.#isUp = isUp;
    for (const { from, to, packets } of this.#directions()) {
      packets.length = 0;
      if (isUp && to.engine) from.engine?.link(to.number, to.engine);
      else from.engine?.unlink(to.number);
    }
  }

  /** Takes the messages that its ends have to send. Returns whether there were any. */
  collect(conditions: Conditions): boolean {
    let hasSent = false;
    for (const { from, to, packets } of this.#isUp ? this.#directions() : []) {
      for (let next = from.engine?.send(to.number); next; next = from.engine?.send(to.number)) {
        const [{ kind, bytes, dots }, payload] = next;
        const sentAt = conditions.now;
        const arrivesAt = Math.max(sentAt + conditions.delayOf(this), packets.at(-1)?.message.arrivesAt ?? 0);
        // A link repeats the frames of a session, but drops gossip when it is congested.
        const isLost = GOSSIP.includes(kind) && conditions.isLost(this);
        packets.push({
          message: { from: from.store, to: to.store, kind, bytes, dots, sentAt, arrivesAt, isLost },
          payload,
        });
        hasSent = true;
      }
    }
    return hasSent;
  }

  /** Delivers the next message. */
  deliver(): void {
    const at = this.nextArrival;
    const { from, to, packets } = this.#directions().find(
      ({ packets }) => packets[0]?.message.arrivesAt === at,
    ) as Direction;
    const { message, payload } = packets.shift() as Packet;
    if (!message.isLost) to.engine?.receive(from.number, payload);
  }

  #directions(): Direction[] {
    const [one, other] = this.ends;
    return [
      { from: one, to: other, packets: this.#packets[0] },
      { from: other, to: one, packets: this.#packets[1] },
    ];
  }
}

interface Direction {
  readonly from: Member;
  readonly to: Member;
  readonly packets: Packet[];
}
