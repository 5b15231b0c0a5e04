/** Editing one field of a row by typing. */

/** The text of an input that is bound to a field; see `Collection.edit`. */
export class FieldEditor<V> {
  readonly #write: (value: V) => void;
  readonly #isSuperseded: () => boolean;

  /** @internal */
  constructor(write: (value: V) => void, isSuperseded: () => boolean) {
    this.#write = write;
    this.#isSuperseded = isSuperseded;
  }

  /**
   * Whether this tab has changed the field in another way since the editor was made, or has called
   * `clear`, `undo` or `redo`. An input should then show the row again, and take a new editor.
   */
  get isSuperseded(): boolean {
    return this.#isSuperseded();
  }

  /**
   * Changes the value. Views show it as they show an `update`. If it cannot be stored or does not
   * fit the schema, the store reports that by an `error` event.
   */
  set(value: V): void {
    this.#write(value);
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'FieldEditor';
  }
}
