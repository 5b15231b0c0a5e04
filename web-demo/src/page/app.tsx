// The page: the board, and on the visitor's own board the tour with Ben's phone.
import { Smartphone } from 'lucide-react';
import { useState } from 'react';
import { Bin } from '../board/bin.js';
import { BoardContext, useCanEdit } from '../board/context.js';
import { Days } from '../board/days.js';
import type { Delivery } from '../board/delivery.js';
import { ProblemBanner, WhereaboutsLine } from '../board/status.js';
import { TripTitle } from '../board/trip-title.js';
import type { Board } from '../data/board.js';
import { InspectButton } from './inspect-button.js';
import { Invite } from './invite.js';
import { OWN_BOARD, type Settings } from './open.js';
import { People } from './people.js';
import { Phone, usePhone } from './phone.js';
import { load, save } from './saved.js';
import { Toasts } from './toasts.js';
import { Tour } from './tour.js';
import { UndoButtons } from './undo-buttons.js';

export function App({ board, delivery, settings }: { board: Board; delivery: Delivery; settings: Settings }) {
  const [context] = useState({ board, delivery });
  const isOwn = board.store.name === OWN_BOARD;
  const [isTouring, setTouring] = useState(isOwn && load('isTouring', true));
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
            <div className="tools">
              <People settings={settings} />
              <EditingTools />
              {isOwn && !isTouring && (
                <button type="button" className="icon framed" aria-label="Show Ben’s phone" onClick={toggleTour}>
                  <Smartphone />
                </button>
              )}
              <InspectButton />
              <Invite page={settings.page} />
            </div>
            <WhereaboutsLine />
          </header>
          <ProblemBanner />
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
