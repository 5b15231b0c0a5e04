import { useEffect, useRef, useState } from 'react';
import { onAccountChange } from '../account/changes.js';
import { failed, type Live, LOADING, loaded } from './live.js';
import { onAccountRendered } from './use-store.js';

/** The parts of an `Account` that `useAccount` follows. */
export interface AccountState {
  readonly status: string;
  readonly name: string | undefined;
}

/**
 * Renders the account of this device: `useAccount(() => Account.current())`. Its `data` is
 * `undefined` while nobody is signed in. It renders again when any tab signs in or out, and when
 * the account's `status` or `name` changes.
 * @param current is called after each such change, and may be inline
 */
export function useAccount<A extends AccountState>(current: () => Promise<A | undefined>): Live<A | undefined> {
  const [live, setLive] = useState<Live<A | undefined>>(LOADING);
  const latest = useRef(current);
  latest.current = current;
  useEffect(() => {
    let calls = 0;
    const read = async () => {
      const call = ++calls;
      const next = await latest.current().then(loaded, failed);
      if (call === calls) setLive(next);
    };
    const unsubscribe = onAccountChange(read);
    void read();
    return () => {
      calls += 1;
      unsubscribe();
    };
  }, []);
  // Only after this render does the `open` of a `useStore` refer to the new account.
  useEffect(() => void (live.data && onAccountRendered()), [live.data]);
  return live;
}
