import type * as Bindings from '../../gossipstore.js';

/** Which engine the page uses. `debug.ts` writes it, and `hosts/engine/load.ts` reads it. */
interface EngineChoice {
  /** The engine to start instead of the published one. */
  debug?: { readonly bindings: typeof Bindings; url(): URL };
  hasStarted?: boolean;
}

/** The choice is global, because the two modules are in different bundles. */
const KEY = Symbol.for('@gossipstore/core engine');

export function engineChoice(): EngineChoice {
  const scope = globalThis as { [KEY]?: EngineChoice };
  scope[KEY] ??= {};
  return scope[KEY];
}
