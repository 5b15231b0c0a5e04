/** The fields that editors are bound to. Each learns when this tab writes it in another way. */

export interface EditedField {
  /** The stored name. */
  readonly field: string;
  isSuperseded: boolean;
}

export class Editors {
  /** The fields that are not superseded yet, by the keys of their rows. */
  readonly #byRow = new Map<string, Set<EditedField>>();
  readonly #finalizer = new FinalizationRegistry<[string, EditedField]>(([row, edited]) =>
    this.supersede(row, (other) => other === edited),
  );

  /** Follows a field until it is superseded, or its editor is garbage-collected. */
  add(row: string, edited: EditedField, editor: object): void {
    this.#byRow.set(row, (this.#byRow.get(row) ?? new Set()).add(edited));
    this.#finalizer.register(editor, [row, edited]);
  }

  /** Supersedes the fields of a row that pass a test. */
  supersede(row: string, isWritten: (edited: EditedField) => boolean = () => true): void {
    const fields = this.#byRow.get(row);
    for (const edited of fields ?? []) {
      edited.isSuperseded = isWritten(edited);
      if (edited.isSuperseded) fields?.delete(edited);
    }
    if (fields?.size === 0) this.#byRow.delete(row);
  }

  supersedeAll(): void {
    for (const row of this.#byRow.keys()) this.supersede(row);
  }
}
