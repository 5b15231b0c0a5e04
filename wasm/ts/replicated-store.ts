/**
 * The replicated store: all exports of `@gossipstore/core` except the cache. The build bundles this
 * module and its imports into one file. So a bundler can leave the store out of an app that uses
 * only the cache, without having to analyse its side effects.
 */

export { UnreadableValue } from './codec/payload.js';
export { between } from './collections/between.js';
export type { Collection, RowsView, ViewQuery } from './collections/collection.js';
export type { FieldEditor } from './collections/field-editor.js';
export type { InsertOptions } from './collections/id.js';
export { add, assign, type FieldOperator, increment, remove } from './collections/operators.js';
export type { RowQuery, ValueRange } from './collections/query.js';
export type { FieldSibling, NewRow, Row, RowChanges, RowConflict, RowFields, RowInfo } from './collections/row.js';
export type { CollectionOptions } from './collections/row-format.js';
export type { StandardSchema } from './collections/schema.js';
export type { TransactionCollection } from './collections/transaction-collection.js';
export type { Context } from './engine/host.js';
export type { WasmSource } from './engine/wasm-source.js';
export { type ErrorCode, GossipStoreError } from './errors.js';
export { ConflictEvent, StatusEvent, StoreErrorEvent, type StoreEventMap, SyncProgressEvent } from './events.js';
export type { ExportOptions, RestoreOptions } from './files/backup.js';
export { type BlobOptions, type ReadOptions, type Storable, StoredFile } from './files/stored-file.js';
export type {
  Access,
  FilesStatus,
  MailboxStatus,
  MemberRole,
  PeerStatus,
  Refusals,
  RelayStatus,
  Restored,
  Status,
  StorageStatus,
  SyncProgress,
  SyncState,
} from './gossipstore.js';
export type { Invitation, InviteOptions, JoinOptions } from './membership/invitation.js';
export type { LinkOptions, OpenLinkOptions } from './membership/link.js';
export type {
  ChangeMemberOptions,
  Member,
  Members,
  OpenInvitation,
  RemoveOptions,
  RevokeOptions,
  WaitingMember,
} from './membership/members.js';
export type { BatchOptions, ExpiringBatchOptions } from './operations/batch.js';
export type { Change, ChangesOptions } from './operations/changes.js';
export type { Counter } from './operations/counter.js';
export type { Presence } from './operations/presence.js';
export type { PresenceChannel, Present } from './operations/presence-channel.js';
export type { Range } from './operations/range.js';
export type { ExpiryOptions, SetOptions, Sibling, Siblings, WriteOptions } from './operations/siblings.js';
export type { SyncedOptions } from './operations/synced.js';
export type { Transaction } from './operations/transaction.js';
export type {
  CacheOptions,
  EngineOptions,
  ForgetOptions,
  IceServer,
  OpenOptions,
  StorageOption,
  TokenProvider,
} from './options.js';
export type { ListedStore, ListOptions } from './storage/list.js';
export type { Rescued } from './storage/rescue.js';
export type { UploadOptions, UploadResult } from './storage/upload.js';
export { GossipStore } from './store.js';
export type { KeyQuery } from './views/key-views.js';
export type { ListView, View, ViewChanges } from './views/view.js';
