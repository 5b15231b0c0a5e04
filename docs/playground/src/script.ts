// A script: everything that was done in the playground, and when. With its seed it gives the same
// result again, so a copied link contains it.
import { FIVE, type Layout, NAMES, type Person, THREE } from './layout.js';

export const TEXT_KEYS = ['lunch', 'room'] as const;
export type TextKey = (typeof TEXT_KEYS)[number];

export type Action =
  /** Replaces all values that the person sees. The empty text deletes them. */
  | readonly ['write', Person, TextKey, string]
  | readonly ['like', Person]
  | readonly ['cut' | 'mend', link: string]
  | readonly ['delay', ms: number]
  | readonly ['loss', percent: number]
  /** Writes so many of the keys `item/0`, `item/1` and so on. */
  | readonly ['fill', Person, count: number];

export interface Script {
  readonly scene: string;
  readonly seed: number;
  readonly layout: Layout;
  /** The number of steps that were taken. */
  readonly step: number;
  readonly actions: readonly (readonly [at: number, action: Action])[];
  /** The virtual time at its end, in milliseconds. */
  readonly now: number;
}

export const VALUE_CHARS_MAX = 12;

/** A link of a stranger must not keep the page busy. */
const ACTIONS_MAX = 1_000;
const TIME_MS_MAX = 60 * 60_000;
const FILLED_KEYS_MAX = 30_000;

export function toFragment({ layout, ...script }: Script): string {
  return `#script=${encodeURIComponent(JSON.stringify({ ...script, isSmall: layout === THREE }))}`;
}

/** Returns `undefined` for text that `toFragment` has not made. */
export function parseScript(text: string): Script | undefined {
  try {
    const { scene, seed, step, now, isSmall, actions } = JSON.parse(text);
    const script: Script = { scene, seed, step, now, actions, layout: isSmall ? THREE : FIVE };
    const filled = script.actions.reduce((sum, [, action]) => sum + (action[0] === 'fill' ? action[2] : 0), 0);
    const isValid =
      [
        isUpTo(seed, 2 ** 32),
        isUpTo(step, 9),
        isUpTo(now, TIME_MS_MAX),
        isUpTo(actions.length, ACTIONS_MAX),
        isUpTo(filled, FILLED_KEYS_MAX),
      ].every(Boolean) && script.actions.every(([at, action]) => isUpTo(at, now) && isAction(action, script.layout));
    return isValid ? script : undefined;
  } catch {
    return undefined;
  }
}

const isUpTo = (value: unknown, max: number) =>
  Number.isInteger(value) && (value as number) >= 0 && (value as number) <= max;

function isAction(action: Action, { places, links }: Layout): boolean {
  const isPerson = (person: string) => Object.hasOwn(places, person) && person in NAMES;
  switch (action[0]) {
    case 'write':
      return (
        isPerson(action[1]) &&
        TEXT_KEYS.includes(action[2]) &&
        typeof action[3] === 'string' &&
        action[3].length <= VALUE_CHARS_MAX
      );
    case 'like':
      return isPerson(action[1]);
    case 'cut':
    case 'mend':
      return typeof action[1] === 'string' && Object.hasOwn(links, action[1]);
    case 'delay':
      return isUpTo(action[1], 3_000);
    case 'loss':
      return isUpTo(action[1], 100);
    case 'fill':
      return isPerson(action[1]) && isUpTo(action[2], FILLED_KEYS_MAX);
    default:
      return false;
  }
}
