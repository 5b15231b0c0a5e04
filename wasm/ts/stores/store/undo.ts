/** `undo` and `redo`: reverses a step of the history, and says what has stayed. */

import type { GossipStoreError } from '../../basics/errors.js';
import { applyEdit, type Edit } from '../../collections/edit.js';
import { decodeValue } from '../../data/codec/codec.js';
import { areEqual } from '../../data/codec/equal.js';
import type { WriteOperation, WriteRequest } from '../../gossipstore.js';
import { rowKey, targetOf } from '../../hosts/requests/operation.js';
import { rowRequest } from '../../hosts/requests/row-request.js';
import type { Action, Direction, Entry, Outcome, Stayed } from '../../writes/history.js';
import type { Internals } from './internals.js';

/**
 * The most bytes of records that one transaction reverses, unless a single record is longer. An
 * entry in a record takes more than 16 bytes, so these stay below the limit on its writes.
 */
const TRANSACTION_RECORD_BYTES_MAX = 1024 * 1024;

/** The result of `undo` and `redo`. */
export interface UndoResult {
  /**
   * `complete`: the step is reversed. `partial`: it is reversed, except for `kept`. `refused`: all
   * of it is in `kept`. `empty`: there was no step. The next call goes on with the step before.
   */
  readonly outcome: 'complete' | 'partial' | 'refused' | 'empty';
  /** The data of the step that has stayed as it is, to protect later work. */
  readonly kept: readonly Kept[];
}

/** A row, a field or a plain key that `undo` or `redo` has left alone. */
export interface Kept {
  /** `undefined` for a plain key. */
  readonly collection: string | undefined;
  /** The id of the row, or the plain key. */
  readonly id: string;
  /** `undefined` if the whole row has stayed, and for a plain key. */
  readonly field: string | undefined;
  /**
   * `changed`: somebody has written it since, which includes this tab's writes that are no steps.
   * `deleted`: its row is gone, or was inserted anew.
   */
  readonly reason: 'changed' | 'deleted';
}

export async function reverseStep(store: Internals, direction: Direction): Promise<UndoResult> {
  const { pending, scheduler, writer, editors, ranges, views, documents } = store;
  pending.flush();
  editors.supersedeAll();
  ranges.invalidate();
  let kept: Kept[] = [];
  const reversed = writer.history.reverse(
    direction,
    (work) => scheduler.exclusive(work),
    async (entry, onReversed) => {
      kept = toKept(await reverseEntry(entry, direction, onReversed, store), store);
    },
  );
  const hasChanged = await pending.add(reversed.finally(() => Promise.all([views.settled(), documents.refresh()])));
  if (hasChanged === undefined) return { outcome: 'empty', kept };
  return { outcome: kept.length === 0 ? 'complete' : hasChanged ? 'partial' : 'refused', kept };
}

async function reverseEntry(
  { step, actions, rowOperations }: Entry,
  direction: Direction,
  onReversed: (outcome: Outcome) => void,
  store: Internals,
): Promise<Stayed[]> {
  const send = async (request: Pick<WriteRequest, 'operations' | 'expectedRows'>): Promise<Outcome> => {
    const options = { isAtomic: true, isUndoable: !step.isIrreversible, time: store.environment.now() };
    const reply = await store.scheduler.callNow({ call: 'write', ...request, ...options });
    store.views.expect(reply.revision);
    return reply;
  };
  const outcomes: Outcome[] = [];
  for (let last = actions.at(-1); last; last = actions.at(-1)) {
    // The entries of a history take a part of the transaction.
    const undo = lastRecords(
      actions,
      store.scheduler.histories ? TRANSACTION_RECORD_BYTES_MAX / 4 : TRANSACTION_RECORD_BYTES_MAX,
    );
    const outcome = await ('merge' in last ? last.reverse() : send({ operations: [{ undo }] }));
    actions.length -= undo.length || 1;
    onReversed(outcome);
    outcomes.push(outcome);
  }
  const stayed = outcomes.flatMap(({ kept = [] }) => kept);
  if (direction === 'redo' || stayed.length === 0) return stayed;

  // The engine takes an edit to a document and its undo for two changes, and keeps the new row.
  const inserts = new Map<string, WriteOperation | undefined>();
  for (const operation of rowOperations) {
    const target = targetOf(operation);
    if (!inserts.has(target)) inserts.set(target, operation);
    else if (!('upsert' in operation)) inserts.set(target, undefined);
  }
  const remaining: Stayed[] = [];
  for (const one of stayed) {
    const [collection, id, field, reason] = one;
    const insert = collection && !field && reason === 'changed' && inserts.get(rowKey(collection, id));
    const outcome = insert && (await deleteIfAsInserted(insert, send, store).catch(unlessRefused));
    if (outcome) onReversed(outcome);
    else remaining.push(one);
  }
  return remaining;
}

/** Returns the undo records at the end of some actions, as many as one transaction takes. */
function lastRecords(actions: readonly Action[], bytesMax: number): Uint8Array[] {
  const records: Uint8Array[] = [];
  let bytes = 0;
  for (let at = actions.length - 1; at >= 0; at -= 1) {
    const action = actions[at] as Action;
    bytes += action.byteLength;
    if ('merge' in action || (records.length > 0 && bytes > bytesMax)) break;
    records.push(action);
  }
  return records.reverse();
}

/** Deletes a row whose fields and documents read as an insert or an upsert has made them. */
async function deleteIfAsInserted(
  operation: WriteOperation,
  send: (request: Pick<WriteRequest, 'operations' | 'expectedRows'>) => Promise<Outcome>,
  { writer, collections, documents }: Internals,
): Promise<Outcome | undefined> {
  const made = rowMadeBy(operation);
  if (!made) return undefined;
  const { collection, id, fields, initial } = made;
  const { read } = writer.exclusiveAccess();
  const [row] = (await read({ call: 'query', ...rowRequest(collection, id), isExpected: true })).rows;
  if (!row || 'problem' in row || !row.documents || row.conflicts?.length) return undefined;
  if (!areEqual(decodeValue(row.fields), fields)) return undefined;
  for (const [field] of row.documents) {
    const format = collections.documentFormat(collection, field);
    const stored = await documents.read({ collection, id, field }, new Map(), read);
    const inserted = initial.flatMap(([name, update]) => (name === field ? [update] : []));
    if (!format?.isSameContent(inserted, [...stored.values()])) return undefined;
  }
  return send({
    operations: [{ delete: [collection, id, row.version] }],
    expectedRows: [[collection, id, row.version]],
  });
}

/** Returns the row that an operation makes if its id is free. */
function rowMadeBy(operation: WriteOperation) {
  if ('insert' in operation) {
    const [collection, id, fields, , , initial] = operation.insert;
    return { collection, id, fields: decodeValue(fields), initial };
  }
  if (!('upsert' in operation)) return undefined;
  const [collection, id, changes] = operation.upsert;
  const fields = changes.map(({ field: name, kind, value: bytes, fallback }) => {
    const edit = { name, bytes, kind: kind === 'keep' || kind === 'confirm' ? 'set' : kind } as Edit;
    return [name, applyEdit(fallback && decodeValue(fallback), edit)];
  });
  return { collection, id, fields: Object.fromEntries(fields.filter(([, value]) => value !== undefined)), initial: [] };
}

/** A row stays if it changes meanwhile, or has an edit that this device lacks. */
function unlessRefused(error: GossipStoreError): undefined {
  if (!['TransactionConflict', 'NoSuchRow', 'ValueLost'].includes(error.code)) throw error;
}

/** Returns each item once, under the names of the application. */
function toKept(stayed: readonly Stayed[], { collections }: Internals): Kept[] {
  const kept = new Map<string, Kept>();
  for (const [collection, id, stored, reason] of stayed) {
    const field = collection && stored && collections.nameOf(collection, stored);
    // Rows do not show that field.
    if (stored && !field) continue;
    kept.set(JSON.stringify([collection, id, field]), { collection, id, field, reason });
  }
  return [...kept.values()];
}
