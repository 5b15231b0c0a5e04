// Compares the final states with the expected result of the logged operations. An operation that
// has failed or has no end may or may not have taken effect.
import { isDeepStrictEqual } from 'node:util';
import type { Contents, Entry, Invocation, OperationKind, State, Violation } from './history.ts';

type Operation = Invocation & { isAcknowledged: boolean };

/** The only errors that faults may cause: a leader that was replaced, and a broken connection. */
const EXPECTED_REJECTION = 'Superseded';
const EXPECTED_ERROR = 'SyncFailed';

export function check(history: readonly Entry[], states: readonly State[]): Violation[] {
  const [first] = states as [State];
  const acknowledged = new Set(history.flatMap((entry) => (entry.type === 'ok' ? [entry.id] : [])));
  const operations = history.flatMap((entry) =>
    entry.type === 'invoke' ? [{ ...entry, isAcknowledged: acknowledged.has(entry.id) }] : [],
  );
  return [
    ...checkLog(history),
    ...states.flatMap((state) => [...checkAgreement(state, first)]),
    ...checkEffects(operations, first),
    ...checkOrigins(operations, first),
  ];
}

/** Returns the violations that one state shows in itself or beside another. */
export function* checkAgreement(state: State, other: State): Generator<Violation> {
  const { actor, stored, size, views, mirror, rows, latestRows, tokens } = state;
  const compare = (kind: string, contents: Contents, prefix = '') => {
    const keys = Object.keys({ ...stored, ...contents }).filter((key) => key.startsWith(prefix));
    const differing = keys.filter((key) => !isDeepStrictEqual(stored[key], contents[key]));
    return differing.slice(0, 3).map((key) => ({ kind, about: `${actor}: ${key}, one of ${differing.length}` }));
  };
  yield* compare('members-differ', other.stored);
  yield* compare('change-missed', mirror);
  for (const [prefix, view] of Object.entries(views)) yield* compare('view-differs', view, prefix);
  if (size !== Object.keys(stored).length) yield { kind: 'size-differs', about: actor };
  if (!isDeepStrictEqual(rows, other.rows)) yield { kind: 'members-differ', about: `${actor}: rows` };
  if (!isDeepStrictEqual(latestRows.shown, latestRows.sorted)) yield { kind: 'view-differs', about: `${actor}: rows` };
  if (!isDeepStrictEqual(tokens, other.tokens)) yield { kind: 'documents-differ', about: actor };
}

function* checkLog(history: readonly Entry[]): Generator<Violation> {
  const actorsWithFailure = new Set(history.filter(({ type }) => type === 'failed').map(({ actor }) => actor));
  // An edit of a document has no promise, so its rejection is an `error` event. That is expected
  // only from a tab whose `type` operation is under way.
  const typing = new Map<string, string>();
  for (const entry of history) {
    const { type, actor } = entry;
    if (type === 'invoke' && entry.kind === 'type') typing.set(entry.id, actor);
    if (type === 'ok' || type === 'failed') typing.delete(entry.id);
    if (type === 'error' && entry.code === EXPECTED_REJECTION && [...typing.values()].includes(actor)) continue;
    // A view rightly takes back a write of its own tab that has failed.
    if (type === 'anomaly' && !(entry.kind === 'view-goes-back' && actorsWithFailure.has(actor))) {
      yield { kind: entry.kind, about: `${actor}: ${entry.about}` };
    }
    if (
      (type === 'failed' && entry.code !== EXPECTED_REJECTION) ||
      (type === 'error' && entry.code !== EXPECTED_ERROR)
    ) {
      yield { kind: 'unexpected-error', about: `${actor}: ${entry.code}: ${entry.message}` };
    }
  }
}

/** Each operation has its effect at most once, and exactly once if it was acknowledged. */
function* checkEffects(operations: readonly Operation[], { stored, rows, tokens }: State): Generator<Violation> {
  const removed = new Set(operations.filter(({ kind }) => kind === 'remove').map(({ key }) => key));
  const occurrences = (list: unknown, id: string) => ((list ?? []) as string[]).filter((it) => it === id).length;
  const countEffects: Record<Exclude<OperationKind, 'remove' | 'discard'>, (operation: Operation) => number> = {
    append: ({ id }) => Number(`append/${id}` in stored || removed.has(`append/${id}`)),
    add: ({ key = '', digit }) => digitOf(stored[key], digit),
    transact: ({ id }) => [0, 1, 2].filter((part) => `part/${id}/${part}` in stored).length / 3,
    reply: ({ id }) => Number(`thread/${id}` in stored),
    push: ({ id, key = '' }) => occurrences(stored[key], id),
    overwrite: ({ id }) => Number(stored[`order/${id}`] === 'second'),
    type: ({ id }) => occurrences(tokens, id),
    edit: ({ id, key = '' }) => {
      const { [id]: field, tags, style = {} } = rows[key] ?? {};
      return Number(field === true && occurrences(tags, id) === 1 && id in (style as object));
    },
    like: ({ key = '', digit }) => digitOf(rows[key]?.sum, digit),
    insert: ({ id }) => Number(rows[`inserted/${id}`]?.n ?? 1) - 1,
    attach: ({ id }) => Number(`file/${id}` in stored),
    expire: ({ id }) => Number(`lasting/${id}` in stored),
    restore: ({ id }) => Number(`restored/${id}` in stored),
  };
  for (const operation of operations) {
    const { kind, id, key = '', isAcknowledged } = operation;
    const about = `${kind} ${id}`;
    if (kind === 'remove' || kind === 'discard') {
      if (isAcknowledged && (key in stored || key in rows))
        yield { kind: 'delete-undone', about: `${about} of ${key}` };
      continue;
    }
    const effects = countEffects[kind](operation);
    if (effects > 1) yield { kind: 'applied-twice', about };
    else if (!Number.isInteger(effects)) yield { kind: 'transaction-in-part', about };
    else if (effects === 0 && isAcknowledged) yield { kind: 'write-lost', about };
  }
  if (stored['left/'] !== stored['right/']) yield { kind: 'transaction-in-part', about: 'left and right' };
}

/** Everything in the store comes from an operation, is intact, and has its cause. */
function* checkOrigins(operations: readonly Operation[], { stored, tokens }: State): Generator<Violation> {
  const ids = new Set(operations.map(({ id }) => id));
  const sums = new Map<string, number>();
  for (const operation of operations.filter(({ kind }) => kind === 'add')) {
    const { key = '', digit = 0 } = operation;
    sums.set(key, (sums.get(key) ?? 0) + digitOf(stored[key], digit) * 4 ** digit);
  }
  for (const [key, value] of Object.entries(stored)) {
    const [prefix = '', id = ''] = key.split('/');
    const isInvented =
      (['append', 'part', 'thread', 'order', 'file', 'lasting', 'restored'].includes(prefix) && !ids.has(id)) ||
      (prefix === 'counter' && value !== sums.get(key)) ||
      (prefix === 'list' && !(value as string[]).every((id) => ids.has(id)));
    if (isInvented) yield { kind: 'invented', about: key };
    if (prefix === 'append' && !isDeepStrictEqual(value, { id, isIntact: true })) yield { kind: 'damaged', about: key };
    if (prefix === 'brief') yield { kind: 'not-expired', about: key };
    const { to } = value as { to?: string };
    if (to && !(to in stored)) yield { kind: 'effect-without-cause', about: key };
  }
  for (const token of tokens) if (!ids.has(token)) yield { kind: 'invented', about: token };
}

/** Returns how often an addition counts. */
function digitOf(sum: unknown, digit = 0): number {
  return Math.floor(Number(sum ?? 0) / 4 ** digit) % 4;
}
