/**
 * Visits the mailboxes of all listed stores once a week, so that relays keep the stores that nobody
 * opens. The hint `visited/<slot>` has the time of each store's last visit.
 */
import { unlessAborted } from '../../basics/abort.js';
import { setTimeout } from '../../basics/platform/timers.js';
import type { GossipStore } from '../../replicated-store.js';
import { call, forEach, withStore } from './calls.js';
import type { Listed } from './store-list.js';

const VISITED = 'visited/';

const HOUR_MS = 60 * 60_000;

/** A store is due this long after its last visit. A full relay keeps an unused one for 90 days. */
const INTERVAL_MS = 7 * 24 * HOUR_MS;

/** How long `close` and `signOut` wait for a round. */
const COMPLETION_TIMEOUT_MS = 5_000;

/** So many visits are recorded at once. The next page continues a round that was interrupted. */
const BATCH_STORES = 24;

/** The parts of an open account that visits need. */
interface Visitor {
  readonly store: GossipStore;
  readonly entries: readonly Listed[];
  readonly hints: ReadonlyMap<string, string>;
  refresh(): Promise<void>;
  setHints(...hints: [string, string][]): Promise<void>;
  openLog(entry: Listed, relays: readonly string[]): Promise<GossipStore>;
}

export class Visits {
  readonly #account: Visitor;
  readonly #ended: AbortSignal;
  #round: Promise<void> = Promise.resolve();
  #startedAt = Number.NEGATIVE_INFINITY;

  constructor(account: Visitor, ended: AbortSignal) {
    this.#account = account;
    this.#ended = ended;
    this.#repeat();
  }

  /** Visits the stores that are due, at most once in an hour. A later round repeats failed ones. */
  start(): void {
    if (Math.abs(Date.now() - this.#startedAt) < HOUR_MS) return;
    this.#startedAt = Date.now();
    this.#round = this.#visitDue().catch(() => {});
  }

  /** Waits briefly for a round, so that a short use of the account counts, too. */
  async complete(): Promise<void> {
    this.start();
    await unlessAborted(this.#round, AbortSignal.timeout(COMPLETION_TIMEOUT_MS)).catch(() => {});
  }

  /** Notes that stores were just visited or added. */
  async record(slots: readonly string[]): Promise<void> {
    await this.#account.setHints(...slots.map((slot): [string, string] => [VISITED + slot, `${Date.now()}`]));
  }

  /** A process may keep the account open for months. */
  #repeat(): void {
    const timer = setTimeout(() => {
      this.#ended.removeEventListener('abort', stop);
      this.start();
      this.#repeat();
    }, 24 * HOUR_MS);
    const stop = () => clearTimeout(timer as number);
    this.#ended.addEventListener('abort', stop);
  }

  async #visitDue(): Promise<void> {
    const account = this.#account;
    await account.refresh();
    const { entries, hints, store } = account;
    // A time far in the future would stop the visits until the relay deletes the mailbox. A thief
    // or a wrong clock can write one, so it counts as due.
    const isRecent = (time: number) => time < Date.now() + HOUR_MS && Date.now() < time + INTERVAL_MS;
    const due = entries.filter(({ slot }) => !isRecent(Number(hints.get(VISITED + slot))));
    const ownVisit = due.length > 0 && call(store, 'visit').catch(() => {});
    for (let at = 0; at < due.length; at += BATCH_STORES) {
      const batch = due.slice(at, at + BATCH_STORES);
      const errors = await forEach(batch, { signal: this.#ended }, (entry) =>
        withStore(account.openLog(entry, entry.relays), (opened) => call(opened, 'visit')),
      );
      await this.record(batch.filter((entry) => !errors.has(entry)).map(({ slot }) => slot));
    }
    await ownVisit;
  }
}
