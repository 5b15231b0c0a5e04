// The way to the account. Its code is downloaded only when a device or a person needs it.
import type { Account } from '@gossipstore/core/account';
import { CircleUserRound } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useBoard } from '../board/context.js';
import type { Settings } from './open.js';
import { showError } from './toasts.js';

export const loadAccountChunk = () =>
  import('../account/account-chunk.js').catch((cause) => Promise.reject({ code: 'EngineUnavailable', cause }));

interface Props {
  /** The account that this device had when the page was opened. */
  readonly account: Account | undefined;
  readonly settings: Settings;
  readonly isOpen: boolean;
  readonly setOpen: (isOpen: boolean) => void;
}

export function AccountButton({ account, settings, isOpen, setOpen }: Props) {
  const { store } = useBoard();
  const [chunk, setChunk] = useState<Awaited<ReturnType<typeof loadAccountChunk>>>();
  useEffect(() => {
    if (!isOpen) return;
    loadAccountChunk().then(setChunk, (error) => {
      setOpen(false);
      showError(error);
    });
  }, [isOpen, setOpen]);
  // An account is kept by the site's relays, and in the browser's storage.
  if (!account && (!settings.relays?.length || store.status.storage.kind === 'memory')) return null;
  return (
    <>
      <button type="button" className="button account" onClick={() => setOpen(true)}>
        <CircleUserRound /> <span>{account ? 'My boards' : 'Keep my boards'}</span>
      </button>
      {isOpen && chunk && <chunk.AccountDialog settings={settings} opened={account} onClose={() => setOpen(false)} />}
    </>
  );
}
