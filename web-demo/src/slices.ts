// Time slices for long work, one for each frame, so that the page stays responsive. Drawing a list
// of 10,000 entries at once would block it for seconds.

/** Half of a frame at 60 frames a second. The browser needs the other half for layout. */
const SLICE_MS = 8;
/**
 * Longer slices in a hidden page, where nobody waits for an answer and frames are far apart. Still
 * below 50 ms, so it is not a long task.
 */
const HIDDEN_SLICE_MS = 40;
/**
 * The longest time to wait for a frame. Hidden pages have no frames, so a timer replaces them. The
 * browser may throttle it.
 */
const FRAME_WAIT_MS = 100;

export interface Clock {
  now(): number;
  /** Waits for the next slice and returns how long it may be. */
  nextFrame(): Promise<{ sliceMs: number }>;
}

export class Slices {
  #deadline = 0;
  /** One promise for all callers, since they share the slice. */
  #next: Promise<void> | undefined;

  constructor(private readonly clock: Clock = pageClock) {}

  /** Whether the slice is used up, so that callers must wait for the next one. */
  get isExpired(): boolean {
    return this.clock.now() >= this.#deadline;
  }

  next(): Promise<void> {
    this.#next ??= this.clock.nextFrame().then(({ sliceMs }) => {
      this.#next = undefined;
      this.#deadline = this.clock.now() + sliceMs;
    });
    return this.#next;
  }
}

const pageClock: Clock = {
  now: () => performance.now(),
  nextFrame: () =>
    new Promise((resolve) => {
      const done = () => {
        cancelAnimationFrame(frame);
        clearTimeout(timer);
        resolve({ sliceMs: document.hidden ? HIDDEN_SLICE_MS : SLICE_MS });
      };
      const frame = requestAnimationFrame(done);
      const timer = setTimeout(done, FRAME_WAIT_MS);
    }),
};
