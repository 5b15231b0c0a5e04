/** A kind of shared document, such as `yjs` of `@gossipstore/core/yjs`. */
export interface DocKind<Content = unknown, Open = unknown> {
  readonly '~types': { readonly content: Content; readonly open: Open };
}

/**
 * A shared document in a row. Reading the row does not load it. It is deleted, copied, restored
 * and expires with its row. Its methods reject with `NoSuchRow` once the row is gone, and with
 * `ValueLost` while this device lacks a part of it.
 */
export interface StoredDoc<Kind extends DocKind = DocKind> {
  /** Changes whenever the stored updates do. Empty while there are none. */
  readonly version: string;
  /** Returns the present content as plain text, with a line for each block. */
  text(): Promise<string>;
  /**
   * Loads the document for an editor. Close the result. The call is not ordered with later ones, so
   * it may reject with `NoSuchRow` if the row is deleted before it resolves.
   */
  open(options?: OpenDocOptions): Promise<Kind['~types']['open']>;
}

export interface OpenDocOptions {
  /**
   * Whether the edits are steps of the store's `undo`, also after `close`. Turn the editor's own
   * undo off then. This tab keeps a copy of the document in memory while it has such a step.
   */
  undoable?: boolean | undefined;
}
