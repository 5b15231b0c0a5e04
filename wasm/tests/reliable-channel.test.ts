/** The reliable channel between two tabs, while messages are lost. */
import { describe, expect, it } from 'vitest';
import { type AckState, type Numbered, ReliableChannel } from '../ts/hosts/tabs/reliable-channel.js';
import { seeds, withSeed } from './random.js';

type Posted = (Numbered & { readonly payload: string }) | { readonly ping: AckState } | { readonly pong: AckState };

/** One end of the channel. */
class Side {
  /** Messages on their way to this end. */
  readonly inbox: Posted[] = [];
  readonly received: string[] = [];
  readonly sent: string[] = [];
  readonly #channel: ReliableChannel<{ payload: string }>;
  readonly #post: (message: Posted) => void;

  constructor(post: (message: Posted) => void) {
    this.#post = post;
    this.#channel = new ReliableChannel<{ payload: string }>(post);
  }

  get unacknowledged(): number {
    return this.#channel.unacknowledged;
  }

  send(payload: string): void {
    this.sent.push(payload);
    this.#channel.send({ payload });
  }

  ping(): void {
    this.#post({ ping: this.#channel.ackState() });
  }

  /** Receives the next message. */
  take(): void {
    const message = this.inbox.shift();
    if (!message) return;
    if ('number' in message) {
      if (this.#channel.receive(message)) this.received.push(message.payload);
    } else if ('ping' in message) {
      this.#channel.acknowledge(message.ping);
      this.#post({ pong: this.#channel.ackState() });
    } else {
      this.#channel.acknowledge(message.pong);
    }
  }

  /** Loses the next message. */
  lose(): void {
    this.inbox.shift();
  }
}

/** Returns two connected ends. The first one sends the pings. */
function two(): [Side, Side] {
  const one: Side = new Side((message) => other.inbox.push(message));
  const other: Side = new Side((message) => one.inbox.push(message));
  return [one, other];
}

/** Sends a ping and processes all messages that follow from it. */
function exchange(one: Side, other: Side): void {
  one.ping();
  while (one.inbox.length + other.inbox.length > 0) {
    other.take();
    one.take();
  }
}

describe('a message', () => {
  it('is kept until it is acknowledged, and sent only once if nothing is lost', () => {
    const [one, other] = two();
    for (const payload of ['a', 'b']) one.send(payload);
    one.ping();
    one.send('c');
    one.ping();
    other.send('d');
    expect(other.inbox).toHaveLength(5);
    expect(one.unacknowledged).toBe(3);
    exchange(one, other);
    expect(other.received).toEqual(['a', 'b', 'c']);
    expect(one.received).toEqual(['d']);
    exchange(one, other);
    expect([one.unacknowledged, other.unacknowledged]).toEqual([0, 0]);
  });

  it('is sent again if it was lost, with all later messages', () => {
    const [one, other] = two();
    for (const payload of ['a', 'b', 'c']) one.send(payload);
    other.take();
    other.lose();
    exchange(one, other);
    expect(other.received).toEqual(['a', 'b', 'c']);
    // Lose the last message, so that no later message shows that it is missing.
    one.send('d');
    other.lose();
    exchange(one, other);
    expect(other.received).toEqual(['a', 'b', 'c', 'd']);
    other.send('e');
    one.lose();
    // The first exchange shows that a message is missing, the second requests it.
    exchange(one, other);
    exchange(one, other);
    expect(one.received).toEqual(['e']);
  });

  it('is requested again only once, not with every ping that waits for the answer', () => {
    const [one, other] = two();
    other.send('a');
    one.lose();
    exchange(one, other);
    for (let n = 0; n < 5; n += 1) one.ping();
    while (other.inbox.length > 0) other.take();
    expect(one.inbox.filter((message) => 'number' in message)).toHaveLength(1);
  });

  it('is received once and in order, whichever messages are lost', () => {
    for (const seed of seeds(300)) {
      withSeed(seed, (random) => {
        const [one, other] = two();
        for (let n = 0; n < 500; n += 1) {
          const side = random() < 0.5 ? one : other;
          const chance = random();
          if (chance < 0.3) side.send(`${n}`);
          else if (chance < 0.5) one.ping();
          else if (chance < 0.6) side.lose();
          else side.take();
        }
        // The first exchange delivers pending messages, the next ones detect lost messages, send
        // them again and acknowledge them.
        for (let n = 0; n < 4; n += 1) exchange(one, other);
        expect(one.received).toEqual(other.sent);
        expect(other.received).toEqual(one.sent);
        expect([one.unacknowledged, other.unacknowledged]).toEqual([0, 0]);
      });
    }
  });
});
