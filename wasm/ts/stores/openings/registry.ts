/**
 * The stores that are open in this page, by storage and name. A symbol of the global registry holds
 * them, so that a second, separately bundled copy of the package finds the same stores.
 */

import type { LocalHost } from '../../hosts/engine/local-host.js';
import { type StoreHost, TABS_VERSION } from '../../hosts/requests/host.js';
import type { StoreState } from '../../hosts/requests/store-state.js';

const OPEN_STORES = Symbol.for(`@gossipstore/core open stores ${TABS_VERSION}`);

/**
 * Looked up at import. After a reload, WebKit may resume code of the old page, whose `globalThis`
 * is then the new page. That code cannot store anything, so the new page must not share its stores.
 */
const stores = /* @__PURE__ */ findRegistry();

export interface EngineHost extends StoreHost {
  /** The host that runs the engine, if that is in this thread. */
  readonly local?: LocalHost | undefined;
  /** `undefined` until the store is open. */
  readonly state?: StoreState | undefined;
}

/** The interface that every copy of the package can rely on. */
export interface RegisteredStore {
  readonly host: EngineHost;
}

export function openStores<T extends RegisteredStore>(): Map<string, T> {
  return stores as Map<string, T>;
}

function findRegistry(): Map<string, RegisteredStore> {
  const page = globalThis as { [OPEN_STORES]?: Map<string, RegisteredStore> };
  page[OPEN_STORES] ??= new Map();
  return page[OPEN_STORES];
}
