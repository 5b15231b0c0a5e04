import type { Board } from '../data/board.js';
import { showToast } from '../page/toasts.js';
import { describeKept } from '../page/words.js';

export type Direction = 'undo' | 'redo';

/** Undoes or redoes the person's last step, and says if something has stayed. */
export async function reverse(board: Board, direction: Direction): Promise<void> {
  const text = describeKept(await board.store[direction]());
  board.events.dispatchEvent(new Event('reversed'));
  if (text) showToast({ text });
}

/** Returns the direction of Ctrl+Z, Ctrl+Shift+Z and Ctrl+Y. */
export function directionOf({ key, ctrlKey, metaKey, shiftKey, altKey }: KeyboardEvent): Direction | undefined {
  // AltGr is reported as Ctrl and Alt, and types letters.
  if (altKey) return undefined;
  if (key.toLowerCase() === 'y' && ctrlKey) return 'redo';
  if (key.toLowerCase() === 'z' && (ctrlKey || metaKey)) return shiftKey ? 'redo' : 'undo';
}
