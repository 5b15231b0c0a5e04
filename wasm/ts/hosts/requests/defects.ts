/**
 * Notices a defect of the engine, in any call. A panic of the published engine is a
 * trap without a message. The engine belongs to the whole page, so a defect ends all its stores.
 */
import type { Failure } from '../../basics/errors.js';

/** How many functions of the stack trace a report names. */
const FRAMES_REPORTED = 6;
/** Chromium's default of 10 frames would show only the functions that handle a panic. */
const PANIC_FRAMES_MAX = 50;

/** The reason why the engine must not be called. */
let defect: Failure | undefined;
const listeners = new Set<(failure: Failure) => void>();

/** Returns the defect that has stopped the engine, if there is one. */
export function knownDefect(): Failure | undefined {
  return defect;
}

/**
 * Calls `listener` if the engine stops because of a defect, or at once if it already has. Returns a
 * function that removes the listener.
 */
export function onDefect(listener: (failure: Failure) => void): () => void {
  if (defect) listener(defect);
  else listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Waits for a promise of the engine. Rejects if the engine stops without settling it. */
export function unlessDefect<T>(promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => void promise.then(resolve, reject).finally(onDefect(reject)));
}

/**
 * Marks the engine as unusable. Its memory may be in an inconsistent state, and its promises may
 * never settle.
 */
export function reportDefect(reason: string): Failure {
  if (!defect) {
    const message = `the engine stopped because of a defect in GossipStore; reload the page, and please report this: ${reason.replaceAll('\n', ' ')}`;
    defect = { code: 'Internal', message };
    for (const listener of listeners) listener(defect);
    listeners.clear();
  }
  return defect;
}

/** Reports a panic of the debug engine, and writes it to the console with its stack trace. */
export function reportPanic(message: string): void {
  const settings = Error as { stackTraceLimit?: number };
  const limit = settings.stackTraceLimit ?? 0;
  settings.stackTraceLimit = PANIC_FRAMES_MAX;
  console.error(`GossipStore ${message}\n${new Error('stack trace').stack}`);
  settings.stackTraceLimit = limit;
  reportDefect(message);
}

/** Reports and returns a defect if the error is a trap, or a stack overflow inside wasm. */
export function reportTrap(error: unknown): Failure | undefined {
  if (!(error instanceof WebAssembly.RuntimeError || error instanceof RangeError)) return undefined;
  // All browsers number the functions in this way. `gossipstore.symbols` has their names.
  const frames = error.stack?.match(/(?<=wasm-function\[)\d+/g)?.slice(0, FRAMES_REPORTED);
  return reportDefect(frames ? `${error.message} in the functions ${frames.join(', ')}` : error.message);
}

/**
 * Returns the engine's exports, with functions that report traps. The bindings call the engine only
 * through them, also from timers and events, where no caller would see the trap.
 */
export function guardExports(exports: WebAssembly.Exports): WebAssembly.Exports {
  const guard =
    (call: (...args: unknown[]) => unknown) =>
    (...args: unknown[]) => {
      try {
        return call(...args);
      } catch (error) {
        reportTrap(error);
        throw error;
      }
    };
  const entries = Object.entries(exports);
  return Object.fromEntries(entries.map(([name, it]) => [name, typeof it === 'function' ? guard(it as never) : it]));
}
