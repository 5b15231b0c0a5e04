/**
 * The log of a run, and the state of a member at its end.
 *
 * | operation | writes |
 * |---|---|
 * | `append`, `remove` | `append/ID`; `remove` deletes one that a view shows |
 * | `add` | a power of 4 to `counter/N` |
 * | `transact` | `part/ID/0` to `part/ID/2`, `left/` and `right/` together |
 * | `reply` | `thread/ID`, which names an entry of another member that a view shows |
 * | `push` | its id into `list/NAME`, by `update` |
 * | `overwrite` | `order/ID` by `update` and then by `set`, without waiting in between |
 * | `type` | its id into a Yjs document |
 * | `edit` | its id as a field, an element and a property of the row `shared/N`, in three calls |
 * | `like` | a power of 4 to the field `sum` of the row `counter/N` |
 * | `insert` | the row `inserted/ID`, and then changes it by a function, without waiting in between |
 * | `discard` | inserts, updates and deletes the row `discarded/ID`, without waiting in between |
 * | `attach` | a file as `file/ID` |
 * | `expire` | `brief/ID` for a millisecond and `lasting/ID` for a year, together |
 * | `restore` | restores another store's backup, which has a file as `restored/ID`, and keeps new keys |
 */
export type OperationKind =
  | 'append'
  | 'remove'
  | 'add'
  | 'transact'
  | 'reply'
  | 'push'
  | 'overwrite'
  | 'type'
  | 'edit'
  | 'like'
  | 'insert'
  | 'discard'
  | 'attach'
  | 'expire'
  | 'restore';

export interface Invocation {
  type: 'invoke';
  kind: OperationKind;
  id: string;
  key?: string;
  /** The exponent of an addition. */
  digit?: number;
}

/** `actor` names one start of a member or tab. */
export type Entry = { actor: string } & (
  | Invocation
  | { type: 'ok'; id: string }
  | { type: 'failed'; id: string; code: string; message: string }
  | { type: 'error'; code: string; message: string }
  | ({ type: 'anomaly' } & Violation)
);

export interface Violation {
  kind: string;
  about: string;
}

export type Contents = Record<string, unknown>;

export interface State {
  actor: string;
  stored: Contents;
  size: number;
  /** By their prefixes. */
  views: Record<string, Contents>;
  /** The store as `changes()` has described it. */
  mirror: Contents;
  /** The fields of each row, with sets as arrays. */
  rows: Record<string, Contents>;
  /** The ids of the rows that were changed last, by a view with a limit and by sorting all rows. */
  latestRows: { shown: string[]; sorted: string[] };
  /** The keys of each further store. */
  neighbours: string[][];
  /** The Yjs document. */
  tokens: string[];
}

export interface WorkloadSettings {
  actor: string;
  /** The place of a member or tab, 0 to 5. Its later starts have the same. */
  slot: number;
  /** The list to push to. Only one replica writes to it, so it has no conflicts. */
  list: string;
  /** The number of the first addition: higher than all that the slot has used. */
  firstAddition: number;
  seed: number;
}

/** More additions than one start makes. */
export const ADDITIONS_PER_START = 4_000;

/** When a store claims that its device may be destroyed: `synced()`, `pending` or `sync`. */
export const SAFE_SIGNALS = ['synced', 'pending', 'saved'] as const;
