/**
 * The options that all tabs of a browser share, because only the leader opens the store. The latest
 * setting of each option wins. Tabs share only values that an engine has accepted, so that a
 * mistake in one tab cannot end the store in the others.
 */
import { SHARED_OPTIONS, type SharedOptions } from '../../data/options.js';

export interface Settings extends SharedOptions {
  /** When a tab last set one of them, in milliseconds since 1970. */
  readonly updatedAt: number;
}

/** The settings of a tab that has neither opened the store nor heard of a leader. */
export const NO_SETTINGS: Settings = { updatedAt: 0 };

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
