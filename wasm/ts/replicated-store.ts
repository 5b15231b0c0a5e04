/**
 * The replicated store: all exports of `@gossipstore/core` except the cache. The build bundles this
 * module and its imports into one file. So a bundler can leave the store out of an app that uses
 * only the cache, without having to analyse its side effects.
 */

export { type ErrorCode, GossipStoreError } from './basics/errors.js';
export type { Collection, RowsView } from './collections/collection.js';
export type { Form } from './collections/form.js';
export { type CollectionSchema, defineCollection, defineSchema, typed } from './collections/schema.js';
export { UnreadableValue } from './data/codec/payload.js';
export type { OpenOptions } from './data/options.js';
export type { Schema } from './data/values/schema-types.js';
export type { DocKind, OpenDocOptions, StoredDoc } from './data/values/stored-doc.js';
export { StoredFile } from './data/values/stored-file.js';
export type { ExportOptions, Restored, RestoreOptions } from './files/backup.js';
export type { Access, MemberRole, SyncState } from './gossipstore.js';
export type { Status } from './hosts/requests/status.js';
export type { Change } from './keys/changes.js';
export type { Range } from './keys/range.js';
export type { Sibling } from './keys/siblings.js';
export type { Presence } from './presence/presence.js';
export type { PresenceChannel, Present } from './presence/presence-channel.js';
export { between } from './queries/between.js';
export type { Query } from './queries/query.js';
export type { HistoryEntry } from './queries/row-history.js';
export { add, assign, confirmed, increment, remove } from './rows/operators.js';
export type { InsertOptions, NewRow, Row, RowChanges, RowConflict } from './rows/row.js';
export type { Invitation, JoinOptions } from './stores/membership/invitation.js';
export type { LinkOptions, OpenLinkOptions } from './stores/membership/link.js';
export type { LinkPreview } from './stores/membership/link-preview.js';
export type { InvitationReport, Member, Members, OpenInvitation, WaitingMember } from './stores/membership/members.js';
export type { StoreEventMap } from './stores/store/events.js';
export type { LeaveOptions } from './stores/store/leave.js';
export { GossipStore } from './stores/store/store.js';
export type { Kept, UndoResult } from './stores/store/undo.js';
export type { ListView, View } from './views/view.js';
export type { Transaction } from './writes/transaction.js';
