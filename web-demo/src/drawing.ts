// Draws changes of the store without blocking the page. Changes are taken from the store in
// batches, deduplicated by key, and drawn in short time slices.
import { Queue } from './queue.js';
import { Slices } from './slices.js';

/**
 * How many changes are taken from the store before the page gets a turn. Decoding each takes some
 * microseconds.
 */
const BATCH_CHANGES_MAX = 1_000;
/**
 * How many keys are drawn at a time, each with one read of the store. The reads run concurrently,
 * because the store may be in another tab. There are few enough of them to finish within the slice.
 */
const CONCURRENT_DRAWS_MAX = 32;

export interface DrawRequest {
  key: string;
  /** Whether another member changed it. */
  remote: boolean;
}

export class Drawing {
  readonly #queue = new Queue();
  /** How many keys were taken since the list was opened. */
  #taken = 0;
  #isDrawing = false;

  /**
   * @param draw shows the current value of a key; must not reject
   * @param onProgress called when more keys wait than can be drawn in one slice
   */
  constructor(
    private readonly draw: (entry: DrawRequest) => Promise<void>,
    private readonly onProgress: () => void,
    private readonly slices: Slices = new Slices(),
  ) {}

  /** How many keys wait to be drawn. */
  get waiting(): number {
    return this.#queue.size;
  }

  /**
   * Draws all keys from a source, until the source ends. Changes that were not taken yet wait in
   * the store.
   */
  async take<T>(source: AsyncIterable<T>, toEntry: (item: T) => DrawRequest): Promise<void> {
    for await (const item of source) {
      const { key, remote } = toEntry(item);
      this.#queue.add(key, remote);
      this.#taken += 1;
      void this.#drawAll();
      if (this.#taken % BATCH_CHANGES_MAX === 0) await this.slices.next();
    }
  }

  /** Draws the waiting keys, beginning with the next frame. */
  async #drawAll(): Promise<void> {
    if (this.#isDrawing) return;
    this.#isDrawing = true;
    let lastTaken = this.#taken - 1;
    while (this.#queue.size > 0) {
      await this.slices.next();
      // While full batches still arrive, newer keys may follow. Drawing waits, so that the newest
      // entry is drawn first.
      const isBatchFull = this.#taken - lastTaken >= BATCH_CHANGES_MAX;
      lastTaken = this.#taken;
      if (isBatchFull) continue;
      while (this.#queue.size > 0 && !this.slices.isExpired) await this.#drawSome();
      if (this.#queue.size > 0) this.onProgress();
    }
    this.#isDrawing = false;
  }

  async #drawSome(): Promise<void> {
    const drawn: Promise<void>[] = [];
    while (drawn.length < CONCURRENT_DRAWS_MAX && !this.slices.isExpired) {
      const next = this.#queue.take();
      if (next === undefined) break;
      drawn.push(this.draw(next));
    }
    await Promise.all(drawn);
  }
}
