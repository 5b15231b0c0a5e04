import type { WriteOperation } from '../gossipstore.js';

/** The field of a row that an editor is bound to. */
export class EditedField {
  readonly #collection: string;
  readonly #id: string;
  readonly #field: string;
  /** Whether this tab has changed the field in another way. */
  isSuperseded = false;

  constructor(collection: string, id: string, field: string) {
    this.#collection = collection;
    this.#id = id;
    this.#field = field;
  }

  /** Notes a write that the editor has not made. */
  onWrite(operation: WriteOperation): void {
    const update = 'update' in operation ? operation.update : 'upsert' in operation ? operation.upsert : undefined;
    const [collection, id] = update ?? ('delete' in operation ? operation.delete : []);
    if (collection !== this.#collection || id !== this.#id) return;
    this.isSuperseded ||= update?.[2].some(({ field }) => field === this.#field) ?? true;
  }
}
