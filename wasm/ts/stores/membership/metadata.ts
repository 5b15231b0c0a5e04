/**
 * The title of a store and the names of its former members. They are rows of hidden collections, so
 * they are synced and encrypted like all data (PROTOCOL.md, "Metadata").
 */

import type { Collection } from '../../collections/collection.js';
import type { Collections } from '../../collections/collections.js';
import { isLabel } from '../../data/values/label.js';
import type { View } from '../../views/view.js';

const TITLES = '\x01title';
const TITLE_ID = 'store';
const FORMER_NAMES = '\x01former';

const NO_STEP = { undoable: false };

/** How many names of former members a tab holds. Any writer can add rows. */
const FORMER_NAMES_MAX = 10_000;

/** A row with a title or a name. Any writer can store any value in it. */
export interface LabelRow {
  readonly id: string;
  readonly updatedAt: number;
  readonly text?: unknown;
}

export class Metadata {
  readonly #collections: Collections;

  constructor(collections: Collections) {
    this.#collections = collections;
  }

  get title(): View<string | undefined> {
    return this.#titles.projectedRow(TITLE_ID, textOf);
  }

  /** The rows with the names of former members, by their ids. */
  get formerNames(): View<readonly LabelRow[]> {
    return this.#collections.raw(FORMER_NAMES).view({ limit: FORMER_NAMES_MAX });
  }

  /** Returns the stored row of the title. One that has yet to arrive counts as absent. */
  readTitle(): Promise<LabelRow | undefined> {
    return this.#titles.get(TITLE_ID).catch(() => undefined);
  }

  async setTitle(text: string): Promise<void> {
    const titles = this.#titles;
    await Promise.all([
      titles.insertMany([{ id: TITLE_ID }], { ...NO_STEP, ifMissing: true }),
      titles.updateMany([[TITLE_ID, { text }]], NO_STEP),
    ]);
  }

  /** Stores the names of removed members. */
  async keepNames(rows: readonly { id: string; text: string | undefined }[]): Promise<void> {
    const names = this.#collections.raw(FORMER_NAMES);
    // A member may have come back under another name.
    await Promise.all([
      names.deleteMany(
        rows.map(({ id }) => id),
        NO_STEP,
      ),
      names.insertMany(rows, { ...NO_STEP, ifMissing: true }),
    ]);
  }

  get #titles(): Collection {
    return this.#collections.raw(TITLES);
  }
}

/** Returns the text of a row, unless it is malformed. */
export function textOf(row: LabelRow | undefined): string | undefined {
  return isLabel(row?.text) ? row.text : undefined;
}
