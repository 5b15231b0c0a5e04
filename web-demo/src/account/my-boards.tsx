// The boards of the account, those that are only on this device, and the ways to the other steps.
import type { Account } from '@gossipstore/core/account';
import { useView } from '@gossipstore/core/react';
import { LogOut, ShieldAlert, ShieldOff, Smartphone } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useBoard } from '../board/context.js';
import { addressOf } from '../page/open.js';
import { plural } from '../page/words.js';
import { BoardRow } from './board-row.js';
import { keepBoard, listLocalBoards } from './device.js';
import { Action, Step, TaskStatus } from './parts.js';
import { useTask } from './task.js';

/** Each row opens its board, so a long list is shown in parts. */
const PAGE_SIZE = 10;

export type Choice = 'add-device' | 'sign-out-others' | 'resume' | 'sign-out';

export function MyBoards({ account, onChoose }: { account: Account; onChoose(choice: Choice): void }) {
  const stores = useView(account.stores).data ?? [];
  const [limit, setLimit] = useState(PAGE_SIZE);
  const [showsHidden, setShowsHidden] = useState(false);
  const task = useTask();
  const listed = stores.filter(({ hidden }) => showsHidden || !hidden);
  const hiddenCount = stores.length - listed.length;
  const exposed = stores.filter(({ exposed }) => exposed).length;
  return (
    <Step>
      {exposed > 0 && (
        <p className="banner">
          <ShieldAlert /> <span>Devices that you signed out can still use {plural(exposed, 'board')}.</span>
          <button type="button" className="button small" onClick={() => onChoose('resume')}>
            Finish
          </button>
        </p>
      )}
      {listed.length === 0 ? (
        <p>Your account has no boards yet. Each board that you join appears here.</p>
      ) : (
        <ul className="boards" aria-label="My boards">
          {listed.slice(0, limit).map(({ name, hidden }) => (
            <BoardRow key={name} name={name} account={account} href={addressOf(name)}>
              <button
                type="button"
                className="button small"
                onClick={() => task.run(() => account.hide(name, !hidden))}
              >
                {hidden ? 'Show' : 'Hide'}
              </button>
            </BoardRow>
          ))}
        </ul>
      )}
      {listed.length > limit && <Action onClick={() => setLimit(limit + PAGE_SIZE)}>Show more</Action>}
      {hiddenCount > 0 && (
        <Action onClick={() => setShowsHidden(true)}>Show {plural(hiddenCount, 'hidden board')}</Action>
      )}
      <TaskStatus task={task} busy="Saving…" />
      <LocalBoards account={account} />
      <div className="menu">
        <button type="button" onClick={() => onChoose('add-device')}>
          <Smartphone /> Add a device
        </button>
        <button type="button" onClick={() => onChoose('sign-out-others')}>
          <ShieldOff /> Sign out other devices
        </button>
        <button type="button" onClick={() => onChoose('sign-out')}>
          <LogOut /> Sign out
        </button>
      </div>
    </Step>
  );
}

/** Signing in moves nothing by itself: this may be somebody else's computer. */
function LocalBoards({ account }: { account: Account }) {
  const { store } = useBoard();
  const [names, setNames] = useState<string[]>([]);
  const task = useTask({ UnsavedWrites: 'A board moves through the relay. Please try again when you are online.' });
  useEffect(() => void listLocalBoards().then(setNames), []);
  if (names.length === 0) return null;
  return (
    <>
      <h3>Only on this device</h3>
      <ul className="boards" aria-label="Only on this device">
        {names.map((name) => (
          <BoardRow key={name} name={name}>
            <button
              type="button"
              className="button small"
              aria-disabled={task.isBusy}
              onClick={() => task.run(() => keepBoard(account, store, name))}
            >
              Keep
            </button>
          </BoardRow>
        ))}
      </ul>
      <TaskStatus task={task} busy="Moving the board…" />
    </>
  );
}
