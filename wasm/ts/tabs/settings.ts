/**
 * The options that all tabs of a browser share, because only the leader opens the store. The latest
 * setting of each option wins.
 */
import type { CheckedOptions } from '../options.js';

/** Options of one tab; `undefined`: the tab has not set this one. */
export type SharedOptions = Partial<Pick<CheckedOptions, 'relays' | 'ice' | 'cache' | 'mailbox' | 'referrals'>>;

export interface Settings extends SharedOptions {
  /** When a tab last set one of them, in milliseconds since 1970. */
  readonly updatedAt: number;
}

export function toSettings({ relays, ice, cache, mailbox, referrals }: SharedOptions): Settings {
  return { updatedAt: Date.now(), relays, ice, cache, mailbox, referrals };
}

/** Takes the latest value of each option. */
export function mergeSettings(a: Settings, b: Settings): Settings {
  const [older, newer] = a.updatedAt <= b.updatedAt ? [a, b] : [b, a];
  const { relays = older.relays, ice = older.ice, cache = older.cache, mailbox = older.mailbox } = newer;
  const { referrals = older.referrals } = newer;
  return { updatedAt: newer.updatedAt, relays, ice, cache, mailbox, referrals };
}

/** Returns whether two settings are equal. If not, the store has to be reopened. */
export function areEqual(a: Settings, b: Settings): boolean {
  return serialize(a) === serialize(b);
}

function serialize({ relays, ice, cache, mailbox, referrals }: Settings): string {
  return JSON.stringify([relays, ice, cache, mailbox, referrals]);
}
