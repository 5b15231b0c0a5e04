/**
 * The parts of one opening of a store. `/inspect`, `/testing` and the adapters are bundled apart,
 * so they reach the store's code only through these objects.
 */

import type { GossipStoreError } from '../../basics/errors.js';
import { SYSTEM } from '../../basics/platform/environment.js';
import { PendingWrites } from '../../calls/pending-writes.js';
import type { StatusSource } from '../../calls/synced.js';
import type { Collection } from '../../collections/collection.js';
import { Collections } from '../../collections/collections.js';
import type { SchemaDefinition } from '../../collections/schema.js';
import type { AccountOption } from '../../data/options.js';
import type { Schema } from '../../data/values/schema-types.js';
import { Documents } from '../../documents/documents.js';
import { Files } from '../../files/files.js';
import type { RecordedFields } from '../../gossipstore.js';
import { toError, toFailure } from '../../hosts/requests/failure.js';
import type { Simulation } from '../../hosts/requests/host.js';
import { toStatus } from '../../hosts/requests/status.js';
import { StatusTracker } from '../../hosts/requests/status-tracker.js';
import { ChangeStreams } from '../../keys/changes.js';
import { RangeReader } from '../../keys/range.js';
import { WatchedPrefixes } from '../../keys/watched-prefixes.js';
import { presenceOf } from '../../presence/presence.js';
import { Arrival } from '../../views/arrival.js';
import { KeyViews } from '../../views/key-views.js';
import { Views } from '../../views/views.js';
import { Editors } from '../../writes/editors.js';
import { Transactions } from '../../writes/transactions.js';
import { Updates } from '../../writes/updates.js';
import { type Access, Writer } from '../../writes/writer.js';
import type { Members } from '../membership/members.js';
import { Metadata } from '../membership/metadata.js';
import type { AcquiredStore } from '../openings/open-stores.js';
import { StatusEvent, StoreErrorEvent } from './events.js';

export type Internals = Readonly<ReturnType<typeof assemble>>;

/** Creates the parts. `target` gets the events `status` and `error`. */
export function assemble(
  name: string,
  schema: Schema | undefined,
  acquired: AcquiredStore,
  simulation: Simulation | undefined,
  target: EventTarget & { readonly members: Members },
) {
  const { host, shared, state, place, unstoredEdits } = acquired;
  const { scheduler } = host;
  const definition = (schema ?? {}) as SchemaDefinition;
  const histories = [...(definition.collections ?? [])].flatMap(([name, { history }]): RecordedFields[] =>
    history ? [[name, history.fields, history.ttl]] : [],
  );
  if (histories.length > 0) scheduler.histories = histories;
  const { limits, me } = state.opened;
  const environment = simulation?.environment ?? SYSTEM;
  const reportError = (error: unknown) => void target.dispatchEvent(new StoreErrorEvent(toError(toFailure(error))));
  const files = new Files(host, acquired.replica, simulation);
  const status = new StatusTracker(toStatus(state.status), (status) => target.dispatchEvent(new StatusEvent(status)));
  /** Aborts when this opening ends, with the reason. All that waits follows it. */
  const ended = new AbortController();
  const presence = presenceOf(acquired.presence, definition.presence, ended.signal);
  const pending = new PendingWrites(status, ended.signal);
  const watched = new WatchedPrefixes((prefixes) => host.watch(prefixes));
  const arrival: Arrival = new Arrival(
    state.status,
    ended.signal,
    async () => views.isEmpty || writer.commit({ writes: [], reads: {} }),
  );
  const views = new Views(state.revision, watched, arrival, reportError);
  const keyViews = new KeyViews(views, scheduler, files);
  const ranges = new RangeReader((request) => scheduler.call(request));
  const collection = (name: string): Collection => collections.get(name);
  const base = {
    collection,
    me,
    limits,
    environment,
    scheduler,
    files,
    status,
    pending,
    views,
    keyViews,
    ranges,
    editors: new Editors(),
    reportError,
  };

  const hasDocuments = (name: string) => Boolean(definition.collections?.get(name)?.docs.size);
  const writer = new Writer({ ...base, hasDocuments });
  const updates = new Updates({ ...base, writer });
  const exclusive = (done: Promise<void>) =>
    new Promise<Access>((resolve) => {
      const hold = () => {
        resolve(writer.exclusiveAccess());
        return done;
      };
      ranges.invalidate();
      void pending.add(scheduler.exclusive(hold));
    });
  const access: Access = { read: (request) => scheduler.call(request), commit: (commit) => writer.commit(commit) };
  const transactions = new Transactions(base, access, exclusive);
  const documents = new Documents({
    ...base,
    writer,
    watched,
    unstoredEdits,
    presences: acquired.presence,
    nameOf: (member) => target.members.get(member)?.name,
  });
  const collections = new Collections(
    {
      ...base,
      writer,
      updates,
      documents,
      transactions,
      watched,
      onHostEvent: (listener) => void host.subscribe(listener),
    },
    definition,
  );
  const isShared = state.status.storage.kind === 'indexeddb';
  const streams = new ChangeStreams(
    watched,
    isShared ? (request) => scheduler.call({ call: 'catchUp', ...request }) : undefined,
  );
  /** The errors of the last `error` events, the oldest first. */
  const errors: { readonly at: number; readonly error: GossipStoreError }[] = [];
  /** The account that has opened the store. It enters itself, for `/inspect`. */
  const openedBy: { account?: AccountOption } = {};
  /** Reads the status after all earlier calls of the application, and reports its changes. */
  const statusSource: StatusSource = {
    call: (request) => scheduler.call(request),
    subscribe: (listener) => host.subscribe(listener),
  };
  ended.signal.addEventListener('abort', () => streams.end(ended.signal.reason));
  const opening = { name, schema, presence, host, shared, state, place, simulation };
  return {
    ...base,
    ...opening,
    watched,
    writer,
    updates,
    transactions,
    collections,
    metadata: new Metadata(collections),
    documents,
    arrival,
    streams,
    errors,
    statusSource,
    unstoredEdits,
    ended,
    openedBy,
  };
}
