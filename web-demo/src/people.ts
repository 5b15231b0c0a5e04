// The people who have the list open, shown as one chip each. Also publishes this user's name and
// the entry they are editing, as presence.
import type { Presence } from '@gossipstore/core';
import { element } from './dom.js';
import { cleanName, displayName, hueOf, type Person, parsePerson } from './person.js';

const NAME_STORAGE_KEY = 'gossipstore-demo name';

/** More people than this are shown as a number, so that the row stays readable. */
const CHIPS_MAX = 8;

export class People {
  #name = storage()?.getItem(NAME_STORAGE_KEY) ?? '';
  #editing: string | undefined;

  /**
   * @param list the element that shows the chips
   * @param field the input for the user's own name
   * @param onEditorsChange called with the people who are editing, by key of the entry
   */
  constructor(
    private readonly presence: Presence,
    private readonly list: HTMLElement,
    field: HTMLInputElement,
    private readonly onEditorsChange: (editors: Map<string, Person[]>) => void,
  ) {
    field.value = this.#name;
    const commitName = () => {
      this.#name = cleanName(field.value);
      field.value = this.#name;
      saveName(this.#name);
      this.#publish();
    };
    field.addEventListener('blur', commitName);
    field.addEventListener('keydown', ({ key }) => {
      if (key !== 'Enter') return;
      // Call this directly: a window without the focus gets no `blur` event.
      commitName();
      field.blur();
    });
    presence.subscribe(() => this.#show());
    this.#show();
    this.#publish();
  }

  /** Publishes which entry this user is editing; `undefined` means none. */
  setEditing(key: string | undefined): void {
    this.#editing = key;
    this.#publish();
  }

  #publish(): void {
    this.presence.set({ name: this.#name, ...(this.#editing !== undefined && { editing: this.#editing }) });
  }

  #show(): void {
    const others = this.presence.others.map(({ id, value }) => ({ id, ...parsePerson(value) }));
    const chips = others.slice(0, CHIPS_MAX).map((person) => {
      const name = displayName(person);
      const dot = element('span', { class: 'person-dot', 'aria-hidden': 'true' }, name.slice(0, 1).toUpperCase());
      dot.style.setProperty('--hue', String(hueOf(person.id)));
      return element('li', { class: 'person' }, dot, element('span', { class: 'person-name' }, name));
    });
    const more = others.length - chips.length;
    if (more > 0) chips.push(element('li', { class: 'person' }, `and ${more} more`));
    this.list.replaceChildren(...chips);
    const editors = new Map<string, Person[]>();
    for (const person of others) {
      if (person.editing !== undefined) editors.set(person.editing, [...(editors.get(person.editing) ?? []), person]);
    }
    this.onEditorsChange(editors);
  }
}

function saveName(name: string): void {
  try {
    storage()?.setItem(NAME_STORAGE_KEY, name);
  } catch {
    // The storage is full. The user has to enter the name again next time.
  }
}

/**
 * Returns the storage for the name, which is the same for all lists. Browsers that block storage
 * for this page throw already when `localStorage` is read.
 */
function storage(): Storage | undefined {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}
