/**
 * Finds the windows that a cell may belong into. A page may have a view for each of thousands of
 * cards, and offering each changed row to each would take quadratic time.
 */

/** Says that a window has only cells with one of some values in a field. */
export interface Route<C> {
  readonly field: string;
  /** Whether a change of any field changes this one. */
  readonly isChangedByAll: boolean;
  readonly keys: readonly string[];
  /** The same for all routes of the field. */
  keyOf(cell: C): string;
}

interface Routable<C> {
  readonly selection: { readonly route?: Route<C> | undefined };
}

interface Field<C, W> {
  readonly route: Route<C>;
  readonly all: Set<W>;
  readonly byKey: Map<string, Set<W>>;
}

export class Routes<C, W extends Routable<C>> {
  /** The windows without a route. */
  readonly unrouted = new Set<W>();
  readonly #fields = new Map<string, Field<C, W>>();

  get isEmpty(): boolean {
    return this.unrouted.size + this.#fields.size === 0;
  }

  get all(): W[] {
    return [this.unrouted, ...Array.from(this.#fields.values(), ({ all }) => all)].flatMap((windows) => [...windows]);
  }

  add(window: W): void {
    const { route } = window.selection;
    if (!route) return void this.unrouted.add(window);
    const field = this.#fields.get(route.field) ?? { route, all: new Set(), byKey: new Map() };
    this.#fields.set(route.field, field);
    field.all.add(window);
    for (const key of route.keys) field.byKey.set(key, (field.byKey.get(key) ?? new Set()).add(window));
  }

  delete(window: W): void {
    const { route } = window.selection;
    const field = route && this.#fields.get(route.field);
    if (!route || !field) return void this.unrouted.delete(window);
    field.all.delete(window);
    if (field.all.size === 0) this.#fields.delete(route.field);
    for (const key of route.keys) {
      const windows = field.byKey.get(key);
      if (windows?.delete(window) && windows.size === 0) field.byKey.delete(key);
    }
  }

  /** Visits the windows with a route that a cell may belong into. */
  forCell(cell: C, visit: (window: W) => void): void {
    for (const { route, byKey } of this.#fields.values()) byKey.get(route.keyOf(cell))?.forEach(visit);
  }

  /**
   * Visits the windows with a route that changed cells may have left.
   * @param changed the changed fields, or `undefined` if any may have changed
   */
  forChanged(changed: readonly string[] | undefined, visit: (window: W) => void): void {
    for (const [name, { route, all }] of this.#fields)
      if (!changed || route.isChangedByAll || changed.includes(name)) all.forEach(visit);
  }
}
