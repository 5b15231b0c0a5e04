/** Timers that do not keep a process running. */

/** The function as it was when the package was imported. A test may replace the global one. */
const realSetTimeout = globalThis.setTimeout;

/** As `setTimeout` below, for the facade's own pauses, which fake timers must not stop. */
export function setRealTimeout(callback: () => void, delay: number): void {
  (realSetTimeout(callback, delay) as { unref?(): void }).unref?.();
}

/** As the global function, but the timer does not keep a process running. */
export function setTimeout(callback: () => void, delay: number): unknown {
  const timer: unknown = globalThis.setTimeout(callback, delay);
  (timer as { unref?(): void }).unref?.();
  return timer;
}
