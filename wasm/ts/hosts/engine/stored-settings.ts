/**
 * The settings that a store remembers, so that they also hold when the package opens it. The engine
 * stores the relays itself.
 *
 * They are a JSON object in the store's own database, which has only the values that differ from
 * the defaults. Unknown fields are kept. Earlier versions wrote no such record.
 */
import type { Failure } from '../../basics/errors.js';
import type { RequestOf } from '../requests/host.js';

export interface StoredSettings {
  readonly mailbox?: false | undefined;
  readonly connection?: 'own' | undefined;
  /** Whether the application has passed the member's `secret`, and so has a copy of its key. */
  readonly hasAppSecret?: true | undefined;
}

/** The place of the record. */
export interface SettingsRecord {
  readSettings(): Promise<string | undefined>;
  /** Resolves when the record is durable. */
  writeSettings(text: string): Promise<void>;
  /** Returns whether the engine has a record from the key `first` up to, but without, `end`. */
  hasRecords(first: Uint8Array, end: Uint8Array): Promise<boolean>;
}

/** The record of a store with the defaults. */
export const DEFAULT_SETTINGS = '{}';

/** The keys under which the engine keeps the packs that a mailbox has listed (`core/src/disk`). */
const MAILBOX_LISTS = [Uint8Array.of(6), Uint8Array.of(7)] as const;

const DAMAGED: Failure = {
  code: 'StorageUnreadable',
  message: "the record of the store's settings is damaged; save the data with `rescue`",
};

/**
 * Returns the stored settings, changed by the options that a request sets.
 * @param copies the record and its copy. Either may have missed a write, so a value of each counts
 */
export function applyOptions(
  copies: readonly (string | undefined)[],
  { mailbox, connection, secret }: Pick<RequestOf<'open'>, 'mailbox' | 'connection' | 'secret'>,
): StoredSettings {
  return {
    ...Object.assign({}, ...copies.map((text) => parse(text ?? DEFAULT_SETTINGS))),
    ...(mailbox !== undefined && { mailbox: mailbox ? undefined : false }),
    ...(connection !== undefined && { connection: connection === 'own' ? 'own' : undefined }),
    ...(secret !== undefined && { hasAppSecret: true }),
  };
}

/**
 * Returns whether the package may take a stored store online by itself. Without a record of the
 * settings, only the list of a mailbox shows that the application has not passed `mailbox: false`.
 */
export async function areSettingsKnown(record: SettingsRecord): Promise<boolean> {
  return (await record.readSettings()) !== undefined || record.hasRecords(...MAILBOX_LISTS);
}

function parse(text: string): StoredSettings {
  try {
    return JSON.parse(text);
  } catch {
    throw DAMAGED;
  }
}
