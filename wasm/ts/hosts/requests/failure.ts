/**
 * Converts failures on their way from the engine to the application: from the engine's exception to
 * plain objects that structured clone can copy, and from those to errors.
 */

import type { Failure } from '../../basics/errors.js';
import { type ErrorCode, GossipStoreError } from '../../basics/errors.js';
import { isForbidden, nameOf } from '../../basics/platform/databases.js';
import { engineChoice } from '../../basics/platform/engine-choice.js';
import { knownDefect, reportTrap } from './defects.js';

export const NOT_OPEN: Failure = { code: 'Closed', message: 'the store is not open; open it first' };
export const CLOSED: Failure = { code: 'Closed', message: 'the store is closed; open it again' };
/** The failure in tabs that had the store open when it was deleted. */
export const FORGOTTEN: Failure = {
  code: 'Forgotten',
  message:
    'the store was deleted from this device; open it again to create a new one, or join its members with an invitation',
};
/** The failure in tabs whose database was deleted by something else than `forget`. */
export const STORAGE_LOST: Failure = {
  code: 'StorageLost',
  message:
    'the stored data was deleted while the store was open; open it again, and it fetches the data of other members',
};
export const SUPERSEDED: Failure = { code: 'Superseded', message: 'another tab has taken the store over' };

const DEBUG_HINT = "For details, add the line `import '@gossipstore/core/debug';` to your app and look at the console.";

/** Converts an error of IndexedDB, of Web Locks or of LevelDB. */
export function toStorageFailure(error: unknown): Failure {
  const detail = `${nameOf(error)}: ${(error as Error | undefined)?.message}`;
  if (isForbidden(error)) {
    const message = `the browser refuses to store anything for this page; allow cookies and site data for it (${detail})`;
    return { code: 'StorageRefused', message, cause: error };
  }
  if (nameOf(error) === 'QuotaExceededError' || (error as { code?: string } | undefined)?.code === 'ENOSPC') {
    return { code: 'QuotaExceeded', message: 'the storage is full; free disk space', cause: error };
  }
  return { ...storageUnavailable(detail), cause: error };
}

/** Makes the failure of a call that has not reached the stored data. */
export function storageUnavailable(reason: string): Failure {
  const remedy = 'it is all still there, so try again; if another tab of this site is suspended, show or close it';
  return { code: 'StorageUnavailable', message: `the stored data cannot be reached at present (${reason}); ${remedy}` };
}

/** Converts an error that the engine threw to a plain `Failure`. */
export function toFailure(error: unknown): Failure {
  // Any code may throw a `RangeError`. `guardExports` has reported one that has passed the engine.
  const defect = error instanceof RangeError ? knownDefect() : reportTrap(error);
  if (defect) return defect;
  if (isFailure(error)) {
    const { code, message, cause, isVisible } = error;
    return { code, message, ...(cause !== undefined && { cause }), ...(isVisible && { isVisible }) };
  }
  return { code: 'Internal', message: `a defect in GossipStore, please report it: ${error}`, cause: error };
}

/** Converts a `Failure` to the error that the application gets. */
export function toError({ code, message, cause, isVisible }: Failure): GossipStoreError {
  const options = { ...(cause !== undefined && { cause }), isVisible };
  if (code === 'StorageRefused') return new GossipStoreError('StorageUnavailable', message, options);
  if (code !== 'Internal') return new GossipStoreError(code, message, options);
  return new GossipStoreError('Internal', engineChoice().debug ? message : `${message}. ${DEBUG_HINT}`, options);
}

/** Throws an exception or a rejection of the engine as the application's error. */
export function rethrow(error: unknown): never {
  throw toError(toFailure(error));
}

function isFailure(error: unknown): error is Failure {
  return typeof error === 'object' && error !== null && typeof (error as { code?: ErrorCode }).code === 'string';
}
