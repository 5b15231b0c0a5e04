import { invalidOptions } from '../basics/check.js';
import { type StandardSchema, validate } from '../rows/validation.js';
import { loadedView } from '../views/loaded-view.js';
import type { View } from '../views/view.js';
import type { PresenceChannel, Present } from './presence-channel.js';
import type { Presences } from './presences.js';

/**
 * The presences of a store's open tabs. They are never stored. Connected members see a new value
 * almost at once. It disappears when it is replaced, when the tab is closed, or when the tab has
 * not renewed it for 30 seconds. Each is signed by its member, who chooses the value.
 *
 * Each tab repeats its value every ten seconds, which repairs a value that a congested link has
 * dropped. A withdrawal is sent once: if it is dropped, the value expires, as that of a removed
 * member does. In a large group, a tab that has just connected or reconnected may not see everybody
 * until the next repetition.
 */
export interface Presence<P = unknown> extends Pick<PresenceChannel<P>, 'value' | 'others'> {
  /** This tab's id, as others see it. */
  readonly id: string;
  /**
   * Publishes this tab's value; `undefined` withdraws it. Throws `InvalidOptions` if it does not
   * fit the schema, and `TooLarge` if the values of all channels take more than 4 KiB.
   */
  set(value: P | undefined): void;
  /** Returns another value of each tab: for libraries, and for values with a pace of their own. */
  channel<C>(name: string): PresenceChannel<C>;
}

/** Returns the presence of one opening. */
export function presenceOf(presences: Presences, validator: StandardSchema | undefined, ended?: AbortSignal): Presence {
  const main = presences.channel('');
  const others = validator ? validOnly(main.others, validator) : main.others;
  return Object.freeze({
    id: presences.id,
    // Openings share the channel, and each has its own signal for `useView`.
    others: Object.freeze(Object.create(others, { ended: { value: ended } })),
    get value() {
      return main.value;
    },
    set(value: unknown) {
      const result = validator && value !== undefined && validate(validator, value);
      if (result && 'problem' in result)
        throw invalidOptions('presence.set', `the value does not fit the schema: ${result.problem}`);
      main.set(value);
    },
    channel: <C>(name: string) => presences.channel<C>(name),
  });
}

function validOnly(all: View<readonly Present[]>, validator: StandardSchema): View<readonly Present[]> {
  const outputs = new WeakMap<Present, Present[]>();
  const outputOf = (other: Present): Present[] => {
    try {
      const result = validate(validator, other.value);
      return 'value' in result ? [{ ...other, value: result.value }] : [];
    } catch {
      // Other members may send anything, and a refinement may not expect it.
      return [];
    }
  };
  let current = all.initial;
  const read = () => {
    const valid = all.current.flatMap(
      (other) => outputs.get(other) ?? outputs.set(other, outputOf(other)).get(other) ?? [],
    );
    if (valid.length !== current.length || valid.some((other, i) => other !== current[i])) current = valid;
    return current;
  };
  return loadedView(all.initial, read, (listener) => {
    let last = read();
    return all.subscribe(() => {
      if (last === read()) return;
      last = current;
      listener();
    });
  });
}
