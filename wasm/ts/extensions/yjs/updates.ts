/** Applies and merges sets of Yjs updates, which may have gaps or be malformed. */
import {
  applyUpdate,
  Doc,
  decodeStateVector,
  diffUpdate,
  encodeStateAsUpdate,
  encodeStateVector,
  type Transaction,
  transact,
} from 'yjs';
import { Coverage } from './coverage.js';
import { dropRepeatedCopies } from './restored-copies.js';

/** Bounds the time for hostile updates. Honest ones need a second round only behind a gap. */
const ROUNDS_MAX = 16;

/** Retry limit. A valid update can throw twice: for itself, and for a pending update in Yjs. */
const ATTEMPTS_MAX = 3;

export interface Applied {
  /** The updates that build on a missing one. Apply them again with the next. */
  readonly waiting: Uint8Array[];
  readonly malformed: Uint8Array[];
}

/** Applies updates in one transaction. The result does not depend on their order. */
export function applyAll(doc: Doc, updates: readonly Uint8Array[], origin: unknown = null): Applied {
  const malformed = updates.filter((update) => !Coverage.of(update));
  let waiting = updates.filter((update) => Coverage.of(update));
  const tryToApply = (update: Uint8Array) => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      try {
        applyUpdate(doc, attempt === 0 ? update : diffUpdate(update, encodeStateVector(doc)));
        return true;
      } catch {
        // Retry with the diff: Yjs throws if an update overlaps garbage-collected text.
      }
    }
    malformed.push(update);
    return false;
  };
  // Behind a gap, Yjs may keep holding back an update whose base has arrived since.
  const applyUntilStable = () => {
    for (let round = 0, last = ''; round < ROUNDS_MAX && waiting.length > 0; round += 1) {
      const applied = waiting.filter(tryToApply);
      const vector = encodeStateVector(doc);
      const state = decodeStateVector(vector);
      waiting = applied.filter((update) => !Coverage.of(update)?.isWithin(state));
      if (String(vector) === last) return;
      last = String(vector);
    }
  };
  const apply = (transaction: Transaction) => {
    applyUntilStable();
    dropRepeatedCopies(transaction);
  };
  if (waiting.length > 0) transact(doc, apply, origin, false);
  return { waiting, malformed };
}

/** A temporary document gets no `guid`, because drawing one takes as long as reading a note. */
export function load(updates: readonly Uint8Array[], doc = new Doc({ guid: '' })): Doc {
  applyAll(doc, updates);
  return doc;
}

/** Returns one update without deleted content, and then those of the given ones that it lacks. */
export function compact(updates: readonly Uint8Array[]): Uint8Array[] {
  if (updates.length === 0) return [];
  const merged = encodeStateAsUpdate(load(updates));
  const isMerged = Coverage.union([merged]);
  return [merged, ...updates.filter((update) => !isMerged(update))];
}
