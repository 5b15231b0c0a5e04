// Ben's phone: a second replica of the board, shown by the same components.
import { useStatus } from '@gossipstore/core/react';
import { connect } from '@gossipstore/core/testing';
import { ChevronUp, Plane, Wifi } from 'lucide-react';
import { useEffect, useState } from 'react';
import { BoardContext, type Replica, useBoard } from '../board/context.js';
import { Days } from '../board/days.js';
import { Delivery } from '../board/delivery.js';
import { ProblemBanner, WhereaboutsLine } from '../board/status.js';
import { useTripTitle } from '../board/trip-title.js';
import type { Board } from '../data/board.js';
import { inviteSecondReplica, openSecondReplica } from './open.js';
import { showError } from './toasts.js';

let opening: Promise<Replica> | undefined;

/**
 * Opens the phone when it is first wanted, and keeps it linked to the board. `connect` links
 * replicas that run in this tab, so the phone is in the tab that leads the board.
 */
export function usePhone(board: Board, isWanted: boolean): Replica | undefined {
  const [phone, setPhone] = useState<Replica>();
  const isLeader = useIsLeader(board);
  const isLinkable = useIsLeader(phone?.board ?? board) && isLeader;
  useEffect(() => {
    if (!isWanted || !isLeader) return;
    opening ??= openSecondReplica(board).then((board) => ({ board, delivery: new Delivery(board) }));
    opening.then(setPhone, showError);
  }, [board, isWanted, isLeader]);
  useEffect(() => {
    if (!phone || !isLinkable) return;
    const link = connect(board.store, phone.board.store);
    return () => void link.then((separate) => separate());
  }, [board, phone, isLinkable]);
  return isLinkable ? phone : undefined;
}

/** Unlike `useStatus`, this does not render the page again at every change of the status. */
function useIsLeader({ store }: Board): boolean {
  const [, setRole] = useState(store.status.tab);
  useEffect(() => {
    const update = () => setRole(store.status.tab);
    store.addEventListener('status', update);
    update();
    return () => store.removeEventListener('status', update);
  }, [store]);
  return store.status.tab === 'leader';
}

export function Phone({ phone }: { phone: Replica | undefined }) {
  const board = useBoard();
  const isLeader = useIsLeader(board);
  // In a narrow window the phone is a sheet at the bottom.
  const [isRaised, setRaised] = useState(false);
  return (
    <aside className={isRaised ? 'side raised' : 'side'} aria-label="Ben’s phone">
      <div className="side-title">
        <h2>Ben’s phone</h2>
        <p>{isLeader ? 'A real second replica, running in this page.' : 'It is in the other tab of this board.'}</p>
        <button
          type="button"
          className="raise"
          aria-label="Show the screen of Ben’s phone"
          aria-expanded={isRaised}
          onClick={() => setRaised(!isRaised)}
        >
          <ChevronUp />
        </button>
      </div>
      {phone && (
        <BoardContext value={phone}>
          <FlightMode />
          <div className="phone">
            <StatusBar />
            <div className="board">
              <Heading />
              <ProblemBanner />
              <Days partner={board.store.me} />
            </div>
          </div>
        </BoardContext>
      )}
    </aside>
  );
}

function FlightMode() {
  const { store } = useBoard();
  const { disconnected: isOn = false, access } = useStatus(store);
  if (access === 'removed') {
    return (
      <button type="button" className="button" onClick={inviteSecondReplica}>
        Invite Ben again
      </button>
    );
  }
  const toggle = () => (isOn ? store.reconnect() : store.disconnect());
  return (
    <button type="button" role="switch" aria-checked={isOn} className="flight-mode" onClick={toggle}>
      <Plane /> <span>Flight mode</span>
    </button>
  );
}

function StatusBar() {
  const { disconnected } = useStatus(useBoard().store);
  return (
    <div className="status-bar" aria-hidden="true">
      9:41 {disconnected ? <Plane className="flying" /> : <Wifi />}
    </div>
  );
}

function Heading() {
  const { disconnected } = useStatus(useBoard().store);
  return (
    <div className="heading">
      <p className="trip">{useTripTitle()}</p>
      {!disconnected && <WhereaboutsLine />}
    </div>
  );
}
