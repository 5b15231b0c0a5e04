/** Keeps a Node process running while the engine has something to do. A page needs none of this. */
import { isServer } from './server.js';

/** A timer of Node. Those of jsdom are numbers, and a test runner decides when to end. */
interface Timer {
  ref?(): void;
  unref?(): void;
}

/** The longest delay of a timer. */
const FOREVER_MS = 2 ** 31 - 1;

let timer: Timer | undefined;
let reasons = 0;

/** Keeps the process running until the returned function is called. */
export function keepRunning(): () => void {
  if (!isServer()) return () => {};
  timer ??= setInterval(() => {}, FOREVER_MS) as unknown as Timer;
  if (reasons === 0) timer.ref?.();
  reasons += 1;
  let isOver = false;
  return () => {
    if (isOver) return;
    isOver = true;
    reasons -= 1;
    if (reasons === 0) timer?.unref?.();
  };
}
