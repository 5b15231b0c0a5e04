/**
 * The rights of one round. The calls of different tabs commute under them, so one model gives the
 * result of every interleaving.
 */
import type { Dice } from '../../../scripts/random.mjs';
import type { Model } from './model.js';
import { FRAME } from './world.js';

export const FIELDS = ['title', 'group', 'rank', 'likes', 'tags', 'style', 'any'];
export const TABS = [0, 1, 2, 3];

/** The most rows of a schedule. A view of a few must refill and trim its window with so many. */
export const IDS = Array.from({ length: 56 }, (_, n) => `r${n}`);

/** Rows that all tabs change at once. */
export interface SharedRow {
  readonly id: string;
  /** The tab that may set each of these fields. All tabs merge into `likes`, `tags` and `style`. */
  readonly owners: Readonly<Record<string, number>>;
}

export class Plan {
  /** For each tab, the rows that only it changes. The first ones are used most. */
  readonly ownRows: string[][] = TABS.map(() => []);
  readonly sharedRows: SharedRow[] = [];
  /** For each tab, the plain key that only it changes. */
  readonly ownKeys: string[];
  /** A row whose `title` all members set while they are apart, and a row that one deletes then. */
  readonly contestedRow: string | undefined;
  readonly doomedRow: string | undefined;

  constructor(dice: Dice, model: Model, areApart: boolean) {
    const ids = IDS.map((id) => ({ id, order: dice.fraction() })).sort((a, b) => a.order - b.order);
    const existing = ids.map(({ id }) => id).filter((id) => model.rows.has(id));
    this.contestedRow = areApart && dice.chance(0.3) ? existing.pop() : undefined;
    this.doomedRow = areApart && dice.chance(0.3) ? existing.pop() : undefined;
    for (const id of existing.slice(0, 2)) {
      this.sharedRows.push({
        id,
        owners: Object.fromEntries(['title', 'group', 'rank', 'any'].map((field) => [field, dice.pick(TABS)])),
      });
    }
    const taken = [this.contestedRow, this.doomedRow, ...this.sharedRows.map(({ id }) => id)];
    // One tab gets most rows, for its batches.
    const largest = dice.pick(TABS);
    for (const [n, { id }] of ids.filter(({ id }) => !taken.includes(id)).entries())
      this.ownRows[n < 12 ? n % 4 : largest]?.push(id);
    const shift = dice.below(TABS.length);
    this.ownKeys = TABS.map((tab) => `k${(tab + shift) % TABS.length}`);
  }

  /** Returns the fields of a row that only this tab changes. */
  fieldsOf(tab: number, id: string): string[] {
    if (this.ownRows[tab]?.includes(id)) return FIELDS;
    const { owners = {} } = this.sharedRows.find((row) => row.id === id) ?? {};
    return Object.keys(owners).filter((field) => owners[field] === tab);
  }

  /**
   * The tabs of one member see each other's writes, so only one of them takes part in conflicts.
   */
  isContestant(tab: number): boolean {
    return tab !== FRAME;
  }
}
