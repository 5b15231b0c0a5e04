/** `@gossipstore/inspector`: importing it defines the element `<gossipstore-inspector>`. */
import { Inspector } from './inspector.js';
import type { Store } from './store.js';

export { Inspector };

const TAG = 'gossipstore-inspector';

declare global {
  interface HTMLElementTagNameMap {
    [TAG]: Inspector;
  }
}

// Hot reload may run this module again, and a server has no elements.
if (globalThis.customElements && !customElements.get(TAG)) customElements.define(TAG, Inspector);

/**
 * Shows an inspector for a store. Further stores are added to the same one. Returns a function that
 * removes the store again, and the inspector with its last store.
 * @param options `open`: whether to show the panel at once. Default: as it was left
 */
export function inspect(store: Store, { open }: { open?: boolean } = {}): () => void {
  const inspector = document.querySelector(TAG) ?? document.body.appendChild(document.createElement(TAG));
  inspector.store = store;
  if (open !== undefined) inspector.open = open;
  return () => {
    if (inspector.removeStore(store) === 0) inspector.remove();
  };
}
