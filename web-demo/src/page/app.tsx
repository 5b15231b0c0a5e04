// The page: the board, and on the visitor's own board the tour with Ben's phone.
import type { Account } from '@gossipstore/core/account';
import { Smartphone } from 'lucide-react';
import { useState } from 'react';
import { Bin } from '../board/bin.js';
import { BoardContext, useCanEdit } from '../board/context.js';
import { Days } from '../board/days.js';
import type { Delivery } from '../board/delivery.js';
import { ProblemBanner, WhereaboutsLine } from '../board/status.js';
import { TripTitle } from '../board/trip-title.js';
import type { Board } from '../data/board.js';
import { AccountButton } from './account-button.js';
import { InspectButton } from './inspect-button.js';
import { Invite } from './invite.js';
import { OWN_BOARD, type Settings } from './open.js';
import { People } from './people.js';
import { Phone, usePhone } from './phone.js';
import { startsWithList } from './reopen.js';
import { load, save } from './saved.js';
import { Toasts } from './toasts.js';
import { Tour } from './tour.js';
import { UndoButtons } from './undo-buttons.js';

interface Props {
  readonly board: Board;
  readonly delivery: Delivery;
  readonly settings: Settings;
  readonly account: Account | undefined;
}

export function App({ board, delivery, settings, account }: Props) {
  const [context] = useState({ board, delivery });
  const [isAccountOpen, setAccountOpen] = useState(startsWithList);
  // Ben's phone is a member of its own, which signing out would not reach.
  const hasTour = board.store.name === OWN_BOARD && !account;
  const [isTouring, setTouring] = useState(hasTour && load('isTouring', true));
  const phone = usePhone(board, isTouring);
  const toggleTour = () => {
    save('isTouring', !isTouring);
    setTouring(!isTouring);
    // A phone that is out of sight must not keep changes to itself.
    void phone?.board.store.reconnect();
  };
  return (
    <BoardContext value={context}>
      <div className="layout">
        <main className="board">
          <header className="heading">
            <TripTitle />
            <AccountButton account={account} settings={settings} isOpen={isAccountOpen} setOpen={setAccountOpen} />
            <div className="tools">
              <People settings={settings} account={account} />
              <EditingTools />
              {hasTour && !isTouring && (
                <button type="button" className="icon framed" aria-label="Show Ben’s phone" onClick={toggleTour}>
                  <Smartphone />
                </button>
              )}
              <InspectButton />
              <Invite page={settings.page} />
            </div>
            <WhereaboutsLine />
          </header>
          <ProblemBanner onSignIn={() => setAccountOpen(true)} />
          <Days partner={isTouring ? phone?.board.store.me : undefined} />
          {isTouring && <Tour phone={phone?.board} onEnd={toggleTour} />}
        </main>
        {isTouring && <Phone phone={phone} />}
      </div>
      <Toasts />
    </BoardContext>
  );
}

function EditingTools() {
  return (
    useCanEdit() && (
      <>
        <UndoButtons />
        <Bin />
      </>
    )
  );
}
