// The titles of this browser's boards.
import { OWN_BOARD } from './open.js';
import { load, save } from './saved.js';

/** Returns the titles of this browser's boards by the names of their stores. */
export const loadBoards = () => load<Record<string, string>>('boards', {});

/** Removes the traces of boards that have left this browser. */
export function forgetTitles(names: readonly string[]): void {
  save('boards', Object.fromEntries(Object.entries(loadBoards()).filter(([name]) => !names.includes(name))));
  save('lastBoard', OWN_BOARD);
}
