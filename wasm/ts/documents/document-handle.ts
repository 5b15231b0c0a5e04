import { checkFlag, checkOptions, invalidOptions } from '../basics/check.js';
import type { OpenDocOptions, StoredDoc } from '../data/values/stored-doc.js';
import type { Access } from '../writes/writer.js';
import type { DocumentFormat, DocumentPlace } from './document-format.js';
import type { Documents } from './documents.js';

type Target = DocumentPlace & { readonly format: DocumentFormat | undefined };

/** The content of a document, for an insert. */
export class DocumentCopy {
  readonly updates: Uint8Array[] | Promise<Uint8Array[]>;

  constructor(updates: DocumentCopy['updates']) {
    this.updates = updates;
    // The insert may fail before it awaits them.
    Promise.resolve(updates).catch(() => {});
  }

  get [Symbol.toStringTag](): string {
    return 'DocumentCopy';
  }
}

export class DocumentHandle implements StoredDoc {
  readonly version: string;
  readonly #documents: Documents;
  readonly #target: Target;

  constructor(documents: Documents, target: Target, version: string) {
    this.version = version;
    this.#documents = documents;
    this.#target = target;
    Object.freeze(this);
  }

  async text(): Promise<string> {
    return this.#documents.text(this.#target, this.#format('text'));
  }

  async open(options?: OpenDocOptions): Promise<unknown> {
    const isUndoable = checkFlag('open', 'undoable', checkOptions('open', options, ['undoable']).undoable);
    return this.#format('open').open(this.#documents.sourceOf({ ...this.#target, isDeleted: false }, isUndoable));
  }

  /** The same for all versions of this document in one opening of its store. */
  get key(): string {
    return this.#documents.keyOf(this.#target);
  }

  get replica(): string | object {
    return this.#documents.replica;
  }

  isAt(replica: string | object, place: DocumentPlace): boolean {
    return replica === this.replica && this.#documents.keyOf(place) === this.key;
  }

  /** Reads the document after all earlier calls. */
  copy(format = this.#target.format, read?: Access['read']): DocumentCopy {
    const stored = this.#documents.read(this.#target, new Map(), read).then((updates) => [...updates.values()]);
    return new DocumentCopy(stored.then((updates) => format?.compact(updates) ?? updates));
  }

  /** Keeps Vue from wrapping this in a proxy, which could not reach private fields. */
  get [Symbol.toStringTag](): string {
    return 'StoredDoc';
  }

  #format(method: string): DocumentFormat {
    const { format, field } = this.#target;
    if (format) return format;
    throw invalidOptions(method, `the schema does not declare the document \`${field}\`; add it to \`docs\``);
  }
}
