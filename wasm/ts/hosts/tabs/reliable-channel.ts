/**
 * A reliable channel between two tabs: each message is delivered once and in order, although some
 * may be lost. Chromium, for example, drops messages to and from a tab that a debugger has paused.
 *
 * Each message has a number and is kept until the other side acknowledges it. Pings and pongs carry
 * the number of messages sent and received. They arrive after all messages that were sent before
 * them. So a side that has received fewer messages than the other has sent knows that some are
 * lost, and asks for them again. Messages that are only slow are never sent twice, and no timeout
 * is needed.
 */
export interface Numbered {
  /** The message's number, from 1. */
  readonly number: number;
}

/** The acknowledgement state of one side, sent with pings and pongs. */
export interface AckState {
  /** The number of messages that it has sent. */
  readonly sent: number;
  /** The number of the other side's messages that it has received. */
  readonly received: number;
  /** Whether later messages were lost and must be sent again. */
  readonly resend: boolean;
}

export class ReliableChannel<Message extends object> {
  readonly #post: (message: Message & Numbered) => void;
  /** Sent messages that are not acknowledged, in order. */
  readonly #unacknowledged: (Message & Numbered)[] = [];
  #sent = 0;
  #received = 0;
  /**
   * The number of messages that the other side has sent, as far as known. If it is higher than
   * `#received`, some are lost.
   */
  #remoteSent = 0;

  constructor(post: (message: Message & Numbered) => void) {
    this.#post = post;
  }

  /** The number of sent messages that are not acknowledged. */
  get unacknowledged(): number {
    return this.#unacknowledged.length;
  }

  /** Sends a message. */
  send(message: Message): void {
    const numbered = { ...message, number: this.#sent + 1 };
    // Posted first: if posting throws, the message does not count as sent.
    this.#post(numbered);
    this.#sent = numbered.number;
    this.#unacknowledged.push(numbered);
  }

  /**
   * Returns whether a received message is the next one. Otherwise it is ignored: it is a duplicate,
   * or it will be sent again after the lost messages before it.
   */
  receive({ number }: Numbered): boolean {
    this.#remoteSent = Math.max(this.#remoteSent, number);
    if (number !== this.#received + 1) return false;
    this.#received = number;
    return true;
  }

  /** Returns the acknowledgement state to send with a ping or pong. */
  ackState(): AckState {
    const resend = this.#remoteSent > this.#received;
    // The lost messages are requested once. If that request is lost too, the other side's next
    // state shows that messages are missing, and they are requested again.
    this.#remoteSent = this.#received;
    return { sent: this.#sent, received: this.#received, resend };
  }

  /** Processes the other side's acknowledgement state. */
  acknowledge({ sent, received, resend }: AckState): void {
    this.#remoteSent = Math.max(this.#remoteSent, sent);
    const first = this.#sent - this.#unacknowledged.length + 1;
    this.#unacknowledged.splice(0, Math.max(0, received + 1 - first));
    // The acknowledged messages were removed above, so these are the lost ones.
    if (resend) for (const message of this.#unacknowledged) this.#post(message);
  }
}
