// A row of the list. Its element is created once and then updated in place, so that remote changes
// do not disturb the focus, the selection or the text that the user is typing.
import type { Siblings } from '@gossipstore/core';
import { element, setText } from './dom.js';
import { cleanText, type Item, parseItem, TEXT_CHARS_MAX } from './item.js';
import { describeEditors, type Person } from './person.js';

/**
 * The actions that a row needs from the page. The page shows an error message if one fails. Only
 * `siblings` rejects.
 */
export interface RowActions {
  /** Returns the siblings of an entry, and the context that supersedes exactly those. */
  siblings(key: string): Promise<Siblings>;
  /**
   * Writes an entry and returns whether it was saved. With a context, the write supersedes only the
   * siblings of that context. Later writes stay beside it, as a conflict.
   */
  save(key: string, item: Item, context?: Siblings['context']): Promise<boolean>;
  /**
   * Keeps one sibling under the entry's key and creates new entries for the others, in one
   * transaction.
   */
  keepAll(key: string): Promise<void>;
  remove(key: string, item: Item): Promise<void>;
  /**
   * Called with the key of the entry that is being edited, or with `undefined` when editing ends.
   */
  onEditing(key: string | undefined): void;
  /** Called when editing ends and the entry was deleted elsewhere in the meantime. */
  onDropped(key: string): void;
}

export class Row {
  readonly element: HTMLElement;
  #item: Item;
  #conflict = false;
  /** Deleted elsewhere, but still on the screen because it is being edited here. */
  #isDeleted = false;
  #editor: HTMLInputElement | undefined;
  #choice: HTMLElement | undefined;

  readonly #tick = element('input', { type: 'checkbox', class: 'tick' });
  readonly #text = element('button', { type: 'button', class: 'text' });
  readonly #mark = element('button', { type: 'button', class: 'mark', 'aria-expanded': 'false', hidden: true });
  readonly #editors = element('span', { class: 'editing', hidden: true });
  readonly #remove = element('button', { type: 'button', class: 'remove' }, '×');
  readonly #hint = element('p', { class: 'row-hint', role: 'status', hidden: true });

  constructor(
    readonly key: string,
    item: Item,
    private readonly actions: RowActions,
  ) {
    this.#item = item;
    const parts = [this.#tick, this.#text, this.#editors, this.#mark, this.#remove, this.#hint];
    this.element = element('div', { class: 'row', role: 'listitem', 'data-key': key }, ...parts);
    this.#tick.addEventListener('change', () => {
      void this.#save({ ...this.#item, done: this.#tick.checked });
    });
    this.#text.addEventListener('click', () => (this.#conflict ? this.#toggleChoice() : this.#edit()));
    this.#mark.addEventListener('click', () => this.#toggleChoice());
    this.#remove.addEventListener('click', () => void this.actions.remove(this.key, this.#item));
    this.#show();
  }

  get item(): Item {
    return this.#item;
  }

  get conflict(): boolean {
    return this.#conflict;
  }

  get isDeleted(): boolean {
    return this.#isDeleted;
  }

  /**
   * Shows the current value of the entry. Does not touch the text that the user is typing: a hint
   * below it reports the change.
   */
  update(item: Item, conflict: boolean): void {
    const before = this.#item;
    this.#item = item;
    this.#conflict = conflict;
    this.#isDeleted = false;
    this.#show();
    if (this.#editor !== undefined && item.text !== before.text) this.#showHint(`Changed elsewhere to “${item.text}”`);
    if (this.#choice !== undefined) {
      if (conflict) void this.#fillChoice();
      else this.#closeChoice();
    }
  }

  /** Handles the deletion of the entry. Returns whether the row can be removed at once. */
  markDeleted(): boolean {
    if (this.#editor === undefined) return true;
    this.#isDeleted = true;
    this.#showHint('Deleted elsewhere. Press Enter to keep your version, or Escape to discard it.');
    return false;
  }

  /** Shows the people who are editing this entry elsewhere. */
  showEditors(people: readonly Person[]): void {
    this.#editors.hidden = people.length === 0;
    setText(this.#editors, people.length === 0 ? '' : describeEditors(people));
  }

  focus(): void {
    this.#text.focus();
  }

  /** Highlights the row for a moment after a remote change. */
  flash(): void {
    this.element.classList.remove('arrived');
    // Reading the layout would restart the animation at once, but it forces a reflow.
    requestAnimationFrame(() => this.element.classList.add('arrived'));
  }

  #show(): void {
    const { text, done } = this.#item;
    setText(this.#text, text);
    this.#text.setAttribute('aria-label', this.#conflict ? `Choose a version of ${text}` : `Edit ${text}`);
    this.#tick.checked = done;
    this.#tick.setAttribute('aria-label', `Tick ${text}`);
    // A tick would supersede all siblings before the user has chosen one of them.
    this.#tick.disabled = this.#conflict;
    this.#remove.setAttribute('aria-label', `Delete ${text}`);
    this.#mark.hidden = !this.#conflict;
    setText(this.#mark, this.#conflict ? 'Conflict' : '');
    this.element.classList.toggle('done', done);
    this.element.classList.toggle('conflict', this.#conflict);
  }

  #showHint(hint: string | undefined): void {
    this.#hint.hidden = hint === undefined;
    setText(this.#hint, hint ?? '');
  }

  #edit(): void {
    if (this.#editor !== undefined) return;
    // The edit supersedes the siblings that exist now. If others write before it is saved, their
    // writes stay beside it.
    const baseSiblings = this.actions.siblings(this.key);
    baseSiblings.catch(() => {}); // Handled when the edit is saved.
    const before = this.#item.text;
    const editor = element('input', {
      type: 'text',
      class: 'editor',
      maxlength: String(TEXT_CHARS_MAX),
      'aria-label': `Text of ${before}`,
      enterkeyhint: 'done',
    });
    editor.value = before;
    this.#editor = editor;
    this.#text.replaceWith(editor);
    editor.focus();
    editor.select();
    this.actions.onEditing(this.key);

    // Removing the editor from the page triggers `blur`, which would call `end` again.
    let ended = false;
    const end = (trigger: 'enter' | 'blur' | 'escape') => {
      if (ended) return;
      ended = true;
      const text = cleanText(editor.value);
      // If the entry was deleted elsewhere, Enter saves it again, even if the text is the same.
      const shouldSave =
        trigger !== 'escape' && text !== '' && (text !== before || (this.#isDeleted && trigger === 'enter'));
      this.#editor = undefined;
      this.actions.onEditing(undefined);
      editor.replaceWith(this.#text);
      this.#showHint(undefined);
      if (trigger !== 'blur') this.#text.focus();
      if (shouldSave) void this.#saveEdit(text, baseSiblings);
      else if (this.#isDeleted) this.actions.onDropped(this.key);
    };
    editor.addEventListener('keydown', (event) => {
      if (event.isComposing) return;
      if (event.key !== 'Enter' && event.key !== 'Escape') return;
      // The focus moves to a button, which the same key press would activate.
      event.preventDefault();
      end(event.key === 'Enter' ? 'enter' : 'escape');
    });
    editor.addEventListener('blur', () => end('blur'));
  }

  async #saveEdit(text: string, baseSiblings: Promise<Siblings>): Promise<void> {
    const context = await baseSiblings.then(
      ({ context }) => context,
      () => undefined,
    );
    await this.#save({ ...this.#item, text }, context);
  }

  /**
   * Saves an entry. If that fails, shows the stored value again, because the screen may already
   * show the new one.
   */
  async #save(item: Item, context?: Siblings['context']): Promise<void> {
    if (await this.actions.save(this.key, item, context)) return;
    if (this.#isDeleted) this.actions.onDropped(this.key);
    else this.#show();
  }

  #toggleChoice(): void {
    if (this.#choice !== undefined) {
      this.#closeChoice();
      return;
    }
    this.#choice = element('div', { class: 'choice', role: 'group', 'aria-label': 'Versions of this entry' });
    this.element.append(this.#choice);
    this.#mark.setAttribute('aria-expanded', 'true');
    void this.#fillChoice().then(() => this.#choice?.querySelector('button')?.focus());
  }

  #closeChoice(): void {
    const hadFocus = this.#choice?.contains(document.activeElement) === true;
    this.#choice?.remove();
    this.#choice = undefined;
    this.#mark.setAttribute('aria-expanded', 'false');
    if (hadFocus) this.#text.focus();
  }

  /** Lists the siblings. The user's choice supersedes exactly the siblings in the list. */
  async #fillChoice(): Promise<void> {
    let siblings: Siblings;
    try {
      siblings = await this.actions.siblings(this.key);
    } catch {
      // The store is closed, so there are no siblings to choose from.
      this.#closeChoice();
      return;
    }
    const choice = this.#choice;
    if (choice === undefined) return;
    const focused = choice.contains(document.activeElement)
      ? document.activeElement?.getAttribute('data-version')
      : null;

    const versions = siblings.values.flatMap((sibling) => {
      const item = parseItem(sibling.value);
      return item === undefined ? [] : [{ item, by: sibling.by, at: sibling.at }];
    });
    const options = versions.map(({ item, by, at }) => {
      const keep = element('button', { type: 'button', class: 'keep', 'data-version': `${by}@${at}` }, 'Keep this');
      keep.setAttribute('aria-label', `Keep ${item.text}`);
      keep.addEventListener('click', () => void this.#save(item, siblings.context));
      return element(
        'li',
        { class: item.done ? 'version done' : 'version' },
        element('span', { class: 'version-text' }, item.text),
        element('span', { class: 'version-origin' }, origin(item, by, at)),
        keep,
      );
    });
    const all = element(
      'button',
      { type: 'button', class: 'quiet', 'data-version': 'all' },
      'Keep all as separate entries',
    );
    all.addEventListener('click', () => void this.actions.keepAll(this.key));
    choice.replaceChildren(
      element(
        'p',
        { class: 'hint' },
        'This entry was changed in several places at the same time. Which version do you want to keep?',
      ),
      element('ul', { class: 'versions' }, ...options),
      all,
    );
    if (focused !== null && focused !== undefined) {
      choice.querySelector<HTMLElement>(`[data-version="${CSS.escape(focused)}"]`)?.focus();
    }
  }
}

/** Returns a description such as `ticked · 14:05:09 · device 3f9a`. */
function origin(item: Item, by: string, at: number): string {
  const time = new Date(at).toLocaleString(undefined, { timeStyle: 'medium', dateStyle: 'medium' });
  return [item.done ? 'ticked' : 'open', time, `device ${by.slice(0, 4)}`].join(' · ');
}
