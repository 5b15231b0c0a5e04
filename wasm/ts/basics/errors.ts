/// <reference lib="es2022.error" preserve="true" />

/**
 * The package's error type, with stable error codes. `docs/errors.md` lists the codes and their
 * remedies.
 */

import { printable } from './printable.js';

/**
 * The stable codes of `GossipStoreError`. `docs/errors.md` says for each when it occurs and how to
 * fix it.
 */
export type ErrorCode =
  | 'AwaitingApproval'
  | 'Closed'
  | 'EngineUnavailable'
  | 'FileUnavailable'
  | 'Forgotten'
  | 'Forked'
  | 'Internal'
  | 'InvalidFile'
  | 'InvalidInvitation'
  | 'InvalidKey'
  | 'InvalidOptions'
  | 'InvalidRow'
  | 'InvitationEnded'
  | 'LimitReached'
  | 'Locked'
  | 'LockedOut'
  | 'MailboxUnreachable'
  | 'NameTaken'
  | 'NoSuchAccount'
  | 'NoSuchMember'
  | 'NoSuchRow'
  | 'NoSuchStore'
  | 'NotACounter'
  | 'NotAllowed'
  | 'NotDurable'
  | 'Outdated'
  | 'OwnerConflict'
  | 'PasskeyUnsupported'
  | 'QuotaExceeded'
  | 'RemovalUndone'
  | 'Removed'
  | 'RowExists'
  | 'SignedOut'
  | 'StorageLost'
  | 'StorageUnavailable'
  | 'StorageUnreadable'
  | 'StorePartial'
  | 'Superseded'
  | 'SyncFailed'
  | 'TooLarge'
  | 'TransactionConflict'
  | 'UnsavedWrites'
  | 'ValueCorrupt'
  | 'ValueLost'
  | 'ValueNotStorable'
  | 'WritesRejected'
  | 'WrongClock';

/**
 * Every error that this package throws, except `RangeError` from `LRUCache`. Tell errors apart by
 * `code`. The message names the remedy and may change between versions.
 */
export class GossipStoreError extends Error {
  override readonly name = 'GossipStoreError';
  readonly code: ErrorCode;
  /**
   * Whether a write has taken effect although it has failed: it is visible, but not stored yet. It
   * is stored when the storage works again, and lost if the leading tab closes or gives up the
   * lead before that. Only `NotDurable` and `QuotaExceeded` can have it.
   */
  readonly isVisible: boolean;

  constructor(code: ErrorCode, message: string, options?: ErrorOptions & { isVisible?: boolean | undefined }) {
    super(printable(message), options);
    this.code = code;
    this.isVisible = options?.isVisible ?? false;
  }
}

/** Returns whether a read has failed because it needs rows that have not arrived yet. */
export function isStorePartial(error: unknown): boolean {
  return (error as { code?: ErrorCode } | undefined)?.code === 'StorePartial';
}

/**
 * An error on its way from the engine. A plain object, because an `Error` loses its `code` in
 * structured clone.
 */
export interface Failure {
  /**
   * `StorageRefused`: the browser forbids this page to store anything. `open` keeps the store in
   * memory instead, so the application never gets this code.
   */
  readonly code: ErrorCode | 'StorageRefused';
  readonly message: string;
  readonly cause?: unknown;
  /** Whether a write was executed, and has then failed in the storage. */
  readonly isVisible?: boolean;
}

/** Returns whether a call has failed because the storage does not work at present. It may later. */
export function isStorageFailure({ code }: Pick<Failure, 'code'>): boolean {
  return code === 'QuotaExceeded' || code === 'NotDurable' || code === 'StorageUnavailable';
}
