// The entries on the screen, newest first. A change updates only its own row, however long the list
// is.
import { element } from './dom.js';
import type { Item } from './item.js';
import type { Person } from './person.js';
import { Row, type RowActions } from './row.js';

/** How long a row is highlighted after a remote change. The style sheet has the same duration. */
const FLASH_MS = 1_600;
/**
 * How many rows are highlighted at a time. More changes mean that a whole list arrives, and each
 * highlight is an animation.
 */
const FLASHES_MAX = 20;

/**
 * Rows are in groups of this size, and of at most twice this size. The browser lays out only groups
 * near the screen (`content-visibility` in the style sheet), but must observe each of them. If it
 * observed every row instead, a frame with 10,000 rows would take half a second.
 */
const GROUP_ROWS = 50;

export interface Counts {
  total: number;
  open: number;
  conflicts: number;
}

export class List {
  readonly #rows = new Map<string, Row>();
  /** Sorted ascending. The screen shows them in reverse. */
  readonly #keys: string[] = [];
  readonly #actions: RowActions;
  #flashes = 0;
  /** The people who are editing an entry elsewhere, by key. */
  #editors: ReadonlyMap<string, readonly Person[]> = new Map();

  /**
   * @param root the element with the role `list`
   * @param fallbackFocus receives the focus when the last row is removed
   * @param onChange called after each change, to update the counts
   */
  constructor(
    private readonly root: HTMLElement,
    actions: Omit<RowActions, 'onDropped'>,
    private readonly fallbackFocus: HTMLElement,
    private readonly onChange: () => void,
  ) {
    this.#actions = { ...actions, onDropped: (key) => this.#drop(key) };
  }

  /** Adds or updates the row of `key`. */
  put(key: string, item: Item, options: { conflict: boolean; remote: boolean }): void {
    let row = this.#rows.get(key);
    if (row === undefined) {
      row = new Row(key, item, this.#actions);
      const index = this.#position(key);
      this.#insert(row, this.#elementAt(index), this.#elementAt(index - 1));
      this.#keys.splice(index, 0, key);
      this.#rows.set(key, row);
      row.showEditors(this.#editors.get(key) ?? []);
    }
    row.update(item, options.conflict);
    if (options.remote) this.#flash(row);
    this.onChange();
  }

  /** Removes the row of `key`, or marks it as deleted if it is being edited here. */
  remove(key: string): void {
    if (this.#rows.get(key)?.markDeleted() === true) this.#drop(key);
    else this.onChange();
  }

  /** Shows which entries are being edited elsewhere, and by whom. */
  showEditors(editors: ReadonlyMap<string, readonly Person[]>): void {
    const before = this.#editors;
    this.#editors = editors;
    for (const key of new Set([...before.keys(), ...editors.keys()])) {
      this.#rows.get(key)?.showEditors(editors.get(key) ?? []);
    }
  }

  /** The number of rows on the screen. */
  get size(): number {
    return this.#rows.size;
  }

  get(key: string): Item | undefined {
    return this.#rows.get(key)?.item;
  }

  /**
   * Returns the keys of ticked entries. Entries in conflict are left out, because the user must
   * resolve them first.
   */
  ticked(): string[] {
    return this.#keys.filter((key) => {
      const row = this.#rows.get(key);
      return row?.item.done === true && !row.conflict && !row.isDeleted;
    });
  }

  counts(): Counts {
    const counts: Counts = { total: 0, open: 0, conflicts: 0 };
    for (const row of this.#rows.values()) {
      if (row.isDeleted) continue;
      counts.total += 1;
      if (!row.item.done) counts.open += 1;
      if (row.conflict) counts.conflicts += 1;
    }
    return counts;
  }

  #drop(key: string): void {
    const row = this.#rows.get(key);
    if (row === undefined) return;
    const index = this.#position(key);
    const hadFocus = row.element.contains(document.activeElement);
    this.#rows.delete(key);
    this.#keys.splice(index, 1);
    const group = row.element.parentElement;
    row.element.remove();
    if (group?.childElementCount === 0) group.remove();
    if (hadFocus) {
      const neighbour = this.#keys[index - 1] ?? this.#keys[index];
      (neighbour === undefined ? this.fallbackFocus : this.#rows.get(neighbour))?.focus();
    }
    this.onChange();
  }

  #flash(row: Row): void {
    if (this.#flashes === FLASHES_MAX) return;
    this.#flashes += 1;
    setTimeout(() => {
      this.#flashes -= 1;
    }, FLASH_MS);
    row.flash();
  }

  #elementAt(index: number): HTMLElement | undefined {
    return this.#rows.get(this.#keys[index] ?? '')?.element;
  }

  /** Inserts a row between its neighbours. */
  #insert({ element: row }: Row, above: HTMLElement | undefined, below: HTMLElement | undefined): void {
    const [upper, lower] = [above?.parentElement, below?.parentElement];
    if (lower && (lower === upper || lower.childElementCount < GROUP_ROWS)) {
      lower.insertBefore(row, below ?? null);
      if (lower.childElementCount > 2 * GROUP_ROWS) this.#split(lower);
    } else if (upper && upper.childElementCount < GROUP_ROWS) {
      upper.append(row);
    } else {
      this.root.insertBefore(element('div', { class: 'group', role: 'presentation' }, row), lower ?? null);
    }
  }

  #split(group: Element): void {
    const other = element('div', { class: 'group', role: 'presentation' });
    const rows = [...group.children];
    const focusedIndex = rows.findIndex((row) => row.contains(document.activeElement));
    // Moving an element takes its focus, which would close the editor. So the half with the focus
    // stays where it is.
    if (focusedIndex < GROUP_ROWS) {
      other.append(...rows.slice(GROUP_ROWS));
      group.after(other);
    } else {
      other.append(...rows.slice(0, GROUP_ROWS));
      group.before(other);
    }
  }

  /** Returns the index of `key` in `#keys`, or the index where it would be inserted. */
  #position(key: string): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#keys[middle] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
