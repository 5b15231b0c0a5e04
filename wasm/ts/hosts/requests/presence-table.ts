import type { Published } from '../../gossipstore.js';

/** The presences of a store's tabs by id, kept up to date by `presence` events. */
export class PresenceTable<T = Published> extends Map<string, T> {
  /**
   * Stores the changed presences and removes those that are not present. Returns whether anything
   * changed.
   */
  update(present: readonly string[], changed: readonly (readonly [id: string, value: T])[]): boolean {
    let hasChanged = changed.length > 0;
    for (const [id, value] of changed) this.set(id, value);
    const ids = new Set(present);
    for (const id of this.keys()) if (!ids.has(id)) hasChanged = this.delete(id);
    return hasChanged;
  }
}
