/**
 * The options that all tabs of a browser share, because only the leader opens the store. The latest
 * setting of each option wins.
 */
import { SHARED_OPTIONS, type SharedOptions } from '../../data/options.js';

export interface Settings extends SharedOptions {
  /** When a tab last set one of them, in milliseconds since 1970. */
  readonly updatedAt: number;
}

export function toSettings(options: SharedOptions): Settings {
  return { updatedAt: Date.now(), ...Object.fromEntries(SHARED_OPTIONS.map((name) => [name, options[name]])) };
}

/** Takes the latest value of each option. */
export function mergeSettings(a: Settings, b: Settings): Settings {
  const [older, newer] = a.updatedAt <= b.updatedAt ? [a, b] : [b, a];
  return {
    updatedAt: newer.updatedAt,
    ...Object.fromEntries(SHARED_OPTIONS.map((name) => [name, newer[name] ?? older[name]])),
  };
}

/** Returns whether two settings are equal. If not, the store has to be reopened. */
export function areEqual(a: Settings, b: Settings): boolean {
  return SHARED_OPTIONS.every((name) => JSON.stringify(a[name]) === JSON.stringify(b[name]));
}
