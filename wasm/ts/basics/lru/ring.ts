/** The order of a cache's entries. Each entry has a slot, which is a small integer. */

/** Stands for no slot. */
export const NONE = -1;

/**
 * A circular doubly linked list of slots: the oldest follows the newest. So an eviction only turns
 * the ring. Links are numbers, because the garbage collector has to track each change of a pointer.
 */
export class Ring {
  /** The oldest slot, or {@link NONE}. */
  oldest = NONE;
  /** The number of slots in use. */
  size = 0;
  /** The older neighbour of each slot at `2 * slot`, followed by its newer neighbour. */
  #links: Int32Array;
  /** The number of slots that were ever in use. */
  #allocated = 0;
  /** The slot that was removed last. Its first link leads to the next free one. */
  #free = NONE;

  /** Reserves memory for `capacity` slots, at least 1. The ring grows beyond that. */
  constructor(capacity: number) {
    this.#links = new Int32Array(2 * capacity);
  }

  /** The slot that {@link add} takes next. */
  get nextFree(): number {
    return this.#free === NONE ? this.#allocated : this.#free;
  }

  /** Adds {@link nextFree} as the newest slot. */
  add(): void {
    const slot = this.nextFree;
    if (slot === this.#free) this.#free = this.#links[2 * slot] as number;
    else if (2 * this.#allocated++ === this.#links.length) this.#grow();
    if (this.size++ === 0) {
      this.oldest = slot;
      this.#links[2 * slot] = slot;
    }
    linkBefore(this.#links, slot, this.oldest);
  }

  /** Frees a slot. */
  remove(slot: number): void {
    if (slot === this.oldest) this.oldest = this.after(slot);
    unlink(this.#links, slot);
    this.#links[2 * slot] = this.#free;
    this.#free = slot;
    this.size -= 1;
  }

  makeNewest(slot: number): void {
    const links = this.#links;
    const oldest = this.oldest;
    if (slot === oldest) {
      this.oldest = links[2 * slot + 1] as number;
    } else {
      unlink(links, slot);
      linkBefore(links, slot, oldest);
    }
  }

  /** Returns the next newer slot, or {@link NONE} after the newest. */
  after(slot: number): number {
    const newer = this.#links[2 * slot + 1] as number;
    return newer === this.oldest ? NONE : newer;
  }

  #grow(): void {
    const links = new Int32Array(this.#links.length * 2);
    links.set(this.#links);
    this.#links = links;
  }
}

function unlink(links: Int32Array, slot: number): void {
  const older = links[2 * slot] as number;
  const newer = links[2 * slot + 1] as number;
  links[2 * older + 1] = newer;
  links[2 * newer] = older;
}

function linkBefore(links: Int32Array, slot: number, newer: number): void {
  const older = links[2 * newer] as number;
  links[2 * slot] = older;
  links[2 * slot + 1] = newer;
  links[2 * older + 1] = slot;
  links[2 * newer] = slot;
}
