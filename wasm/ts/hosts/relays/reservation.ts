/**
 * Limits the connections that wait for hints. A browser opens six to a host for all tabs together,
 * and such a request occupies one for 25 seconds. A tab without a reservation polls.
 */

import { isServer } from '../../basics/platform/server.js';

/** This leaves three connections to all other requests. */
const RESERVATIONS_MAX = 3;

export interface Reservation {
  /** Whether the request may wait. */
  answer: Promise<boolean>;
  /** Releases the reservation. It may be called before the answer. */
  abort(): void;
}

/** Reserves a connection to the host of a URL, if one is free at present. */
export function reserveConnection(url: string): Reservation {
  let abort = () => {};
  const released = new Promise<void>((resolve) => (abort = resolve));
  // A process has no such limit. Without locks, a page knows of no other tab.
  const locks = isServer() ? undefined : globalThis.navigator?.locks;
  return { answer: locks ? takeFreeLock(locks, new URL(url).origin, released) : Promise.resolve(true), abort };
}

async function takeFreeLock(locks: LockManager, origin: string, released: Promise<void>): Promise<boolean> {
  for (let number = 0; number < RESERVATIONS_MAX; number += 1) {
    const isGranted = await new Promise<boolean>((resolve) => {
      const hold = (lock: Lock | null) => {
        resolve(lock !== null);
        return lock && released;
      };
      // A browser that blocks storage refuses locks, too.
      locks.request(`gossipstore:hints:${number}/${origin}`, { ifAvailable: true }, hold).catch(() => resolve(true));
    });
    if (isGranted) return true;
  }
  return false;
}
