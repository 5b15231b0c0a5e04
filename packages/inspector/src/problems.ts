// The problems of a store, and their remedies.
import type { Status } from '@gossipstore/core';
import { accountOf, pastErrors, problemOf, refusals, storedRows } from '@gossipstore/core/inspect';
import { hostOf } from './format.js';
import type { Store } from './store.js';

export interface Problem {
  readonly title: string;
  readonly text: string;
  /** A page of the docs. */
  readonly page: string;
  /** The row that it is about. */
  readonly row?: { readonly collection: string; readonly id: string } | undefined;
}

const RECHECKED_ROWS_MAX = 10_000;

export const DOCS = 'https://github.com/gossipstore/gossipstore/blob/main/docs/';

/** Returns the lasting problems of the status, and the errors after a time. */
export function problemsOf(store: Store, since: number): Problem[] {
  const errors = new Map(
    pastErrors(store)
      .filter(({ at }) => at > since)
      .map(({ error }) => [error.code, error]),
  );
  // The status says these, for as long as they last.
  for (const code of ['SyncFailed', 'MailboxUnreachable', 'QuotaExceeded', 'NotDurable'] as const) errors.delete(code);
  // These errors outlast a new sign-in. After `signOut`, the second one is the only sign.
  errors.delete('LockedOut');
  if (accountOf(store)?.status !== 'closed') errors.delete('SignedOut');
  return [
    ...(errors.has('Forgotten') ? [] : lastingProblems(store.status)),
    ...Array.from(errors.values(), ({ code, message }) => {
      const [, id, collection] = /^the row (.+?) of (.+?) is not shown/.exec(message) ?? [];
      const row = id && collection ? { id, collection } : undefined;
      return { title: row ? 'A row does not fit its schema' : code, text: message, page: 'errors.md', row };
    }),
  ];
}

/**
 * Returns the problem of a row as it is now. If that row was repaired or deleted, it returns that
 * of the next row which does not fit, among the first 10,000.
 */
export async function recheck(store: Store, problem: Problem): Promise<Problem | undefined> {
  if (!problem.row) return problem;
  const { collection, id } = problem.row;
  const rows = storedRows(store, collection);
  const named = await rows.get(id);
  if (named && problemOf(store, collection, named)) return problem;
  for (const row of await rows.find({ limit: RECHECKED_ROWS_MAX })) {
    const reason = problemOf(store, collection, row);
    const text = `the row ${row.id} of ${collection} is not shown, because ${reason}`;
    if (reason) return { ...problem, text, row: { collection, id: row.id } };
  }
  return undefined;
}

function* lastingProblems(status: Status): Iterable<Problem> {
  const { access, relays, mailboxes, storage, files, disconnected } = status;
  if (access === 'signed-out') {
    const text = 'it keeps its data, but does not sync. Call `account.unlock` with the phrase, passkey or secret';
    yield { title: 'Another device has signed this one out', text, page: 'guides/accounts.md' };
  }
  if (storage.problem)
    yield { title: 'Writes are not stored on this device', text: storage.problem, page: 'guides/offline.md' };
  if (access === 'removed' || access === 'left') {
    const text = 'it keeps its data, and nobody takes its writes. It needs a new link';
    yield { title: `This member ${access === 'left' ? 'has left' : 'was removed'}`, text, page: 'guides/members.md' };
  }
  if (disconnected || ['signed-out', 'removed', 'left'].includes(access)) return;
  if (files.problem) yield { title: 'Files get no copy', text: files.problem, page: 'guides/files.md' };
  for (const { address, state, error, refused, clockAheadMs } of relays) {
    const host = hostOf(address);
    if (error && (refused || error.includes('`token`'))) {
      yield { title: `The relay ${host} does not admit this device`, text: error, page: 'go-live.md' };
    } else if (
      error &&
      status.network === 'mailbox' &&
      mailboxes.some(({ relay, error }) => relay === address && !error)
    ) {
      const text =
        'its mailbox answers, so changes take some seconds, and nobody is seen as present. Let the proxy pass WebSockets';
      yield { title: `The relay ${host} takes no WebSocket`, text, page: 'networks.md' };
    } else if (error && state !== 'connected') {
      const text = `${error.replace('it cannot be reached: ', '')}. Start it with \`npx @gossipstore/relay\`, or correct \`relays\`. Writes are sent when it is back`;
      yield { title: `The relay ${host} cannot be reached`, text: text.replaceAll(address, host), page: 'deploy.md' };
    } else if (error) yield { title: `The relay ${host} refuses this device`, text: error, page: 'relay.md' };
    if (clockAheadMs !== undefined) {
      const text = `it is ${Math.round(-clockAheadMs / 60_000)} minutes ahead of ${host}. Correct one of the two`;
      yield { title: 'The clock of this device may be wrong', text, page: 'how-it-works.md#why-not-clocks' };
    }
    const refusal = mailboxes.find(({ relay }) => relay === address)?.error;
    if (refusal && state === 'connected') {
      const isFull = refusal.includes('mailbox is full');
      const remedy = isFull ? ' Delete data, or start the relay with a higher `--max-mailbox-mib`.' : '';
      const text = `${refusal.replace('the mailbox is full: ', '')}.${remedy} Until it takes writes again, only members who are online get them`;
      yield {
        title: `The mailbox at ${host} is ${isFull ? 'full' : 'not up to date'}`,
        text,
        page: 'relay.md#mailboxes',
      };
    }
  }
}

/** Returns a report for a bug tracker. It has only numbers, flags and fixed words. */
export function report(store: Store): string {
  const { sync, arrived, tab, network, disconnected, pending, storage, files, peers, relays, mailboxes } = store.status;
  const { problem, lost, ...numbers } = storage;
  const facts = {
    browser: navigator.userAgent,
    status: { sync, arrived, tab, network, disconnected, pending, refused: refusals(store) },
    keys: store.size,
    storage: { ...numbers, hasProblem: problem !== undefined, wasLost: lost !== undefined },
    files: { ...files, problem: undefined, hasProblem: files.problem !== undefined },
    peers: peers.map(({ path, rttMs, inSync, unresponsive, bytesIn, bytesOut }) => ({
      path,
      rttMs,
      inSync,
      unresponsive,
      bytesIn,
      bytesOut,
    })),
    relays: relays.map(({ state, error, clockAheadMs }) => ({ state, hasError: error !== undefined, clockAheadMs })),
    mailboxes: mailboxes.map(({ state, error }) => ({ state, hasError: error !== undefined })),
    errors: pastErrors(store).map(({ at, error }) => `${new Date(at).toISOString()} ${error.code}`),
  };
  return JSON.stringify(facts, undefined, 2);
}
