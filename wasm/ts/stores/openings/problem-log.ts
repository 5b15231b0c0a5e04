/** Warns in the console once about each problem of a store that lasts, with its remedy. */

import { setRealTimeout } from '../../basics/platform/timers.js';
import { printable } from '../../basics/printable.js';
import { accessErrors, isShutOut } from '../../calls/access.js';
import type { Status } from '../../gossipstore.js';

/** How long a problem must last, in milliseconds. Most end with the next attempt. */
const WARNING_DELAY_MS = 5_000;

export class ProblemLog {
  readonly #store: string;
  readonly #expectsStorage: boolean;
  /** The present problems by their places. One whose text changes is still the same problem. */
  readonly #problems = new Map<string, { text: string }>();

  /** @param expectsStorage whether it is a problem if the store is in memory only */
  constructor(store: string, expectsStorage: boolean) {
    this.#store = store;
    this.#expectsStorage = expectsStorage;
  }

  /** Takes a new status. `undefined`: the store is closed. */
  update(status: Status | undefined): void {
    const present = new Map(status && problemsOf(status));
    if (!this.#expectsStorage) present.delete('storage');
    for (const place of this.#problems.keys()) if (!present.has(place)) this.#problems.delete(place);
    for (const [place, text] of present) {
      const known = this.#problems.get(place);
      if (known) known.text = text;
      else this.#add(place, { text });
    }
  }

  #add(place: string, problem: { text: string }): void {
    this.#problems.set(place, problem);
    setRealTimeout(() => {
      if (this.#problems.get(place) !== problem) return;
      // As an argument, because the console interprets `%` in the first one.
      console.warn('%s', printable(`GossipStore ${JSON.stringify(this.#store)}: ${problem.text}`));
    }, WARNING_DELAY_MS);
  }
}

function* problemsOf(status: Status): Generator<[place: string, text: string]> {
  const { access, storage, relays, mailboxes, files, disconnected } = status;
  for (const { code, message } of accessErrors(status)) yield [code, message];
  if (storage.problem) yield ['storage', `writes are not stored on this device: ${storage.problem}`];
  if (storage.lost) yield ['lost', `the stored data was lost: ${storage.lost}`];
  const { nearLimit } = status;
  if (nearLimit) yield ['limit', `it has over half of the ${nearLimit} that it can ever have; see the manual's limits`];
  // To be offline is no problem.
  if (disconnected || isShutOut(access) || globalThis.navigator?.onLine === false) return;
  if (files.problem) yield ['files', `${files.pending} files exist only on this device: ${files.problem}`];
  for (const { address, error, refused: isRefused, clockAheadMs } of relays) {
    const mailbox = mailboxes.find(({ relay }) => relay === address);
    if (error && status.network === 'mailbox' && mailbox && !mailbox.error) {
      const remedy = 'Changes take some seconds meanwhile, and nobody is seen as present. A proxy may be in the way.';
      yield [`relay ${address}`, `the relay ${address} takes no WebSocket: ${error}. ${remedy}`];
    } else if (error) {
      // A refusal names its own remedy, and so does a missing token.
      const advice = isRefused || error.includes('`token`') ? '' : ' Check the address, and that the relay runs.';
      const hasOther =
        status.network === 'mailbox' || relays.some((other) => other.state === 'connected' && !other.error);
      const remedy = `${hasOther ? 'Another relay is used' : 'Writes stay on this device'} meanwhile.${advice}`;
      yield [`relay ${address}`, `the relay ${address} cannot be used: ${error}. ${remedy}`];
    } else if (mailbox?.error) {
      const remedy =
        access === 'joining'
          ? 'Writes stay on this device meanwhile.'
          : 'Members who are online still get all writes. If this lasts, tell the operator of the relay.';
      yield [`mailbox ${address}`, `the mailbox at ${address} is not up to date: ${mailbox.error}. ${remedy}`];
    }
    if (mailbox?.hasStrandedWrites) {
      const remedy = 'Wait for a member that has them, or let an admin call `members.acceptStrandedWrites()`.';
      yield [`stranded ${address}`, `${address} has some writes only from a removed member or a former key. ${remedy}`];
    }
    if (clockAheadMs) {
      const minutes = Math.round(Math.abs(clockAheadMs) / 60_000);
      yield [
        `clock ${address}`,
        `the clocks of this device and of ${address} differ by ${minutes} minutes. Correct the wrong one.`,
      ];
    }
  }
}
