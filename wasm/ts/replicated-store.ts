/**
 * The replicated store: all exports of `@gossipstore/core` except the cache. The build bundles this
 * module and its imports into one file. So a bundler can leave the store out of an app that uses
 * only the cache, without having to analyse its side effects.
 */

export { UnreadableValue } from './codec/payload.js';
export { between } from './collections/between.js';
export type { Collection, RowsView } from './collections/collection.js';
export type { Form } from './collections/form.js';
export type { Query } from './collections/query.js';
export { type CollectionSchema, defineCollection, defineSchema, typed } from './collections/schema.js';
export { type ErrorCode, GossipStoreError } from './errors.js';
export type { ExportOptions, Restored, RestoreOptions } from './files/backup.js';
export type { Access, MemberRole, SyncState } from './gossipstore.js';
export type { Invitation, JoinOptions } from './membership/invitation.js';
export type { LinkOptions, OpenLinkOptions } from './membership/link.js';
export type { LinkPreview } from './membership/link-preview.js';
export type { Member, Members, OpenInvitation, WaitingMember } from './membership/members.js';
export type { Change } from './operations/changes.js';
export type { Range } from './operations/range.js';
export type { Sibling } from './operations/siblings.js';
export type { OpenOptions } from './options.js';
export type { Presence } from './presence/presence.js';
export type { PresenceChannel, Present } from './presence/presence-channel.js';
export type { Status } from './requests/status.js';
export { add, assign, confirmed, increment, remove } from './rows/operators.js';
export type { InsertOptions, NewRow, Row, RowChanges, RowConflict } from './rows/row.js';
export type { StoreEventMap } from './store/events.js';
export type { LeaveOptions } from './store/leave.js';
export { GossipStore } from './store/store.js';
export type { Schema } from './values/schema-types.js';
export type { DocKind, StoredDoc } from './values/stored-doc.js';
export { StoredFile } from './values/stored-file.js';
export type { ListView, View } from './views/view.js';
export type { Transaction } from './writes/transaction.js';
