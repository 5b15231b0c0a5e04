/**
 * In WebKit, a page in the back/forward cache keeps its unfinished transactions, and they block the
 * database for the next page. So a page gives them up when it is left. `departure.rs` in
 * `wasm/src/indexed_db` does the same for the transactions of the engine.
 */
import { isWebKit } from './webkit.js';

const cancellers = new Set<() => void>();

/** Set from `pagehide` to `pageshow`. `undefined` until these are watched. */
let isLeft: boolean | undefined;

/** Calls `cancel` if the page is left before `work` has settled. Returns `work`. */
export function cancelOnDeparture<T>(work: Promise<T>, cancel: () => void): Promise<T> {
  if (!isWebKit() || !globalThis.document) return work;
  if (isLeft === undefined) watch();
  cancellers.add(cancel);
  // Later listeners of `pagehide` may still begin something.
  if (isLeft) cancelAll();
  return work.finally(() => cancellers.delete(cancel));
}

function watch(): void {
  const onChange = ({ type }: Event) => {
    isLeft = type === 'pagehide';
    if (isLeft) cancelAll();
  };
  isLeft = false;
  for (const type of ['pagehide', 'pageshow']) addEventListener(type, onChange, true);
}

function cancelAll(): void {
  for (const cancel of cancellers) {
    try {
      cancel();
    } catch {
      // It has ended meanwhile.
    }
  }
}
