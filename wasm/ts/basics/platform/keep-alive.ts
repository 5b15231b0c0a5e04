/** Keeps a Node process running while the engine has something to do. A page needs none of this. */
import { isServer } from './server.js';

/** A timer of Node. Those of jsdom are numbers, and a test runner decides when to end. */
interface Timer {
  ref?(): void;
  unref?(): void;
}

/** The longest delay of a timer. */
const TIMER_DELAY_MAX_MS = 2 ** 31 - 1;

let timer: Timer | undefined;
let refCount = 0;

/** Keeps the process running until the returned function is called. */
export function keepAlive(): () => void {
  if (!isServer()) return () => {};
  timer ??= setInterval(() => {}, TIMER_DELAY_MAX_MS) as unknown as Timer;
  if (refCount === 0) timer.ref?.();
  refCount += 1;
  let isReleased = false;
  return () => {
    if (isReleased) return;
    isReleased = true;
    refCount -= 1;
    if (refCount === 0) timer?.unref?.();
  };
}
