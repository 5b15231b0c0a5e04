/**
 * Finds the changes that a stream misses when another tab becomes the leader. It keeps the keys
 * under the stream's prefix with a hash of their state, and asks the new leader for the
 * differences.
 */
import type { Calls, ChangedEvent } from '../hosts/requests/host.js';

/** Asks the engine for a snapshot of keys, and for the changes since an earlier one. */
export type CatchUp = (request: Calls['catchUp']['request']) => Promise<Calls['catchUp']['reply']>;

/** The stream, as this class uses it. */
interface Sink {
  readonly prefix: string;
  push(event: ChangedEvent): void;
  fail(reason: unknown): void;
}

export class GapFiller {
  readonly #sink: Sink;
  readonly #catchUp: CatchUp;
  /** Opaque; `undefined` until the engine has answered for the first time. */
  #snapshot: Uint8Array | undefined;
  /** The versions of the keys that have changed since the snapshot. */
  readonly #versions = new Map<string, number>();
  /** Those of them that the snapshot lacks, and that can be forgotten when they are deleted. */
  readonly #added = new Set<string>();
  /** The events that arrive while the new leader is asked. */
  #held: ChangedEvent[] | undefined;
  /** Events up to this revision are covered by its answer. */
  #revision = -1;

  constructor(sink: Sink, catchUp: CatchUp) {
    this.#sink = sink;
    this.#catchUp = catchUp;
    catchUp({ prefix: sink.prefix, keys: [], versions: [] }).then(
      ({ snapshot }) => (this.#snapshot = snapshot),
      (error) => sink.fail(error),
    );
  }

  onChanged(event: ChangedEvent): void {
    if (this.#held) this.#held.push(event);
    else if (event.revision > this.#revision) this.#deliver(event);
  }

  /** Handles a new leader. Without a snapshot, the stream begins with that leader. */
  onReopened(): void {
    if (this.#snapshot) this.#fill(this.#snapshot).catch((error) => this.#sink.fail(error));
  }

  async #fill(before: Uint8Array): Promise<void> {
    const held: ChangedEvent[] = [];
    this.#held = held;
    const seen = { keys: [...this.#versions.keys()], versions: [...this.#versions.values()] };
    const { changes, snapshot } = await this.#catchUp({ prefix: this.#sink.prefix, snapshot: before, ...seen });
    // The leader has changed again, and the later request covers everything.
    if (this.#held !== held) return;
    this.#held = undefined;
    this.#snapshot = snapshot;
    this.#revision = changes.revision;
    this.#versions.clear();
    this.#added.clear();
    this.#sink.push({ ...changes, event: 'changed' });
    for (const event of held) this.onChanged(event);
  }

  #deliver(event: ChangedEvent): void {
    for (const [i, key] of event.keys.entries()) {
      if (!key.startsWith(this.#sink.prefix)) continue;
      // An event may be older than the first snapshot, which then has the key.
      if (this.#snapshot && event.previous[i] === undefined && !this.#versions.has(key)) this.#added.add(key);
      if (event.values[i] === undefined && this.#added.delete(key)) this.#versions.delete(key);
      else this.#versions.set(key, event.versions[i] ?? 0);
    }
    this.#sink.push(event);
  }
}
