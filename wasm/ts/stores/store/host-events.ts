import type { Failure } from '../../basics/errors.js';
import { accessErrors, memberErrors } from '../../calls/access.js';
import { toError } from '../../hosts/requests/failure.js';
import { toStatus } from '../../hosts/requests/status.js';
import type { Members } from '../membership/members.js';
import { eventsOf, StoreErrorEvent, type StoreEventTarget } from './events.js';
import type { Internals } from './internals.js';

/** How many past errors an inspector can show. */
const ERRORS_KEPT = 100;

/** Passes the events of an opening's host to its parts, and then to the application. */
export function dispatchHostEvents(target: StoreEventTarget, internals: Internals, members: Members): void {
  const { host, status, views, streams, collections, documents, arrival, errors, environment, reportError } = internals;
  target.addEventListener('error', ({ error }) => {
    if (errors.push({ at: environment.now(), error }) > ERRORS_KEPT) errors.shift();
  });

  /** The messages of the errors about access that still apply, and were reported. */
  let reportedAccess: readonly string[] = [];
  const problems = () => [...accessErrors(status.current), ...memberErrors(members.list)];
  const reportAccess = () => {
    const all = problems();
    const unreported = all.filter(({ message }) => !reportedAccess.includes(message));
    reportedAccess = all.map(({ message }) => message);
    for (const error of unreported) target.dispatchEvent(new StoreErrorEvent(error));
  };

  const end = (failure: Failure) => {
    const { ended, scheduler, files } = internals;
    const error = toError(failure);
    views.end(error);
    documents.end(error);
    // `close` has given the reason already.
    if (ended.signal.aborted) return;
    scheduler.closedFailure = failure;
    files.end(error);
    ended.abort(error);
    target.dispatchEvent(new StoreErrorEvent(error));
  };

  host.subscribe((event) => {
    if (event.event === 'members') {
      members.update(event.list);
      reportAccess();
    }
    if (event.event === 'reopened') collections.onReopened();
    for (const consumer of [views, streams, documents]) {
      try {
        consumer.onHostEvent(event);
      } catch (error) {
        reportError(error);
      }
    }
    if (event.event === 'status') {
      status.report(toStatus(event.status));
      arrival.onStatus(event.status);
      reportAccess();
    }
    if (event.event === 'ended') end(event.failure);
    for (const domEvent of eventsOf(event)) target.dispatchEvent(domEvent);
  });

  // Deferred, so that the caller of `open` can add a listener first.
  if (problems().length > 0) setTimeout(reportAccess);
  const { lost } = status.current.storage;
  if (lost !== undefined)
    setTimeout(() => reportError({ code: 'StorageLost', message: `the stored data was lost: ${lost}` }));
}
