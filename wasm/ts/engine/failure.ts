/**
 * Converts failures on their way from the engine to the application: from what the engine throws to
 * plain objects that structured clone can copy, and from those to errors.
 */

import { type ErrorCode, GossipStoreError } from '../errors.js';
import { reportTrap } from './defects.js';
import type { Failure } from './host.js';

/** Converts an error that the engine threw to a plain `Failure`. */
export function toFailure(error: unknown): Failure {
  const defect = reportTrap(error);
  if (defect) return defect;
  if (isFailure(error)) {
    const { code, message, cause } = error;
    return cause === undefined ? { code, message } : { code, message, cause };
  }
  return { code: 'Internal', message: `a defect in GossipStore, please report it: ${error}`, cause: error };
}

/** Converts a `Failure` to the error that the application gets. */
export function toError({ code, message, cause }: Failure): GossipStoreError {
  return new GossipStoreError(
    code === 'StorageRefused' ? 'Internal' : code,
    message,
    cause === undefined ? undefined : { cause },
  );
}

function isFailure(error: unknown): error is Failure {
  return typeof error === 'object' && error !== null && typeof (error as { code?: ErrorCode }).code === 'string';
}
