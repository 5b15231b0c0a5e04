// The tour. A step is ticked when the two stores show that it has happened.
import { useStatus } from '@gossipstore/core/react';
import { Check, X } from 'lucide-react';
import { type MouseEvent, useEffect, useState } from 'react';
import { useBoard, useDelivery, usePeople } from '../board/context.js';
import type { Board } from '../data/board.js';
import { load, save } from './saved.js';

const STEPS = {
  move: ['Move a card', 'The phone follows'],
  apart: ['Switch on flight mode', 'Then edit on both sides'],
  merge: ['Switch it off again', 'Watch the edits merge'],
  invite: ['Use your own phone', 'Scan the invitation'],
} as const;

type Step = keyof typeof STEPS;

/** The titles of "Do it for me": here, and on the phone. The second pair is for a repetition. */
const RENAMES = [
  ['Dinner at the fish market', 'Dinner with live fado'],
  ['Dinner on a rooftop', 'Dinner by the river'],
] as const;

export function Tour({ phone, onEnd }: { phone: Board | undefined; onEnd(): void }) {
  const board = useBoard();
  const [done, setDone] = useState(() => load<Step[]>('tour', []));
  const status = useStatus((phone ?? board).store);
  const { behind } = useDelivery();
  // The next step needs this side to have seen the link, too.
  const isLinked = useStatus(board.store).peers.some(({ by }) => by === phone?.store.me);
  const isInSync = isLinked && status.peers[0]?.inSync;
  const reached: Record<Step, unknown> = {
    move: useHasMoved(board) && isInSync,
    apart: phone && status.disconnected && status.pending > 0 && behind.includes(phone.store.me),
    merge: done.includes('apart') && isInSync,
    invite: usePeople().some(({ id }) => phone && id !== board.store.me && id !== phone.store.me),
  };
  const steps = Object.keys(STEPS) as Step[];
  const next = steps.find((step) => reached[step] && !done.includes(step));
  if (next) setDone([...done, next]);
  useEffect(() => save('tour', done), [done]);
  const current = steps.find((step) => !done.includes(step));
  const actions = phone && {
    apart: <Action label="Do it for me" run={() => editApart(board, phone)} />,
    merge: <Action label="Switch off" run={() => phone.store.reconnect()} />,
  };
  return (
    <section className="tour" aria-label="Tour">
      <ol tabIndex={-1}>
        {steps.map((step, index) => (
          <li key={step} className={done.includes(step) ? 'done' : ''} aria-current={step === current && 'step'}>
            <span className="number">{done.includes(step) ? <Check role="img" aria-label="Done" /> : index + 1}</span>
            <p>
              <b>{STEPS[step][0]}</b> <small>{STEPS[step][1]}</small>
              {step === current && actions?.[step as 'apart']}
            </p>
          </li>
        ))}
      </ol>
      {current ? (
        <button type="button" className="icon" aria-label="End the tour" onClick={onEnd}>
          <X />
        </button>
      ) : (
        <button type="button" className="button primary" onClick={onEnd}>
          Finish the tour
        </button>
      )}
    </section>
  );
}

function Action({ label, run }: { label: string; run(): unknown }) {
  const onClick = ({ currentTarget }: MouseEvent) => {
    // The button disappears with its step.
    currentTarget.closest('ol')?.focus({ preventScroll: true });
    run();
  };
  return (
    <button type="button" className="link" onClick={onClick}>
      {label}
    </button>
  );
}

/** Returns whether a card has changed its place. */
function useHasMoved(board: Board): boolean {
  const [hasMoved, setMoved] = useState(false);
  useEffect(() => {
    const places = new Map<string, string>();
    return board.recentCards.subscribe((_, { changed }) => {
      if (changed.some(({ id, place }) => (places.get(id) ?? place) !== place)) setMoved(true);
      for (const { id, place } of changed) places.set(id, place);
    });
  }, [board]);
  return hasMoved;
}

/** Renames a card here, and likes and renames it on the phone, which is offline. */
async function editApart(board: Board, phone: Board): Promise<void> {
  await phone.store.disconnect();
  const { id, title } = (await phone.cards.get('dinner')) ?? { id: 'dinner', title: '' };
  const [here, there] = RENAMES[RENAMES[0].includes(title as never) ? 1 : 0];
  // The visitor may have deleted the card.
  for (const { cards } of [board, phone]) cards.insert({ id, title: 'Dinner', place: '1/a1' }, { ifMissing: true });
  await board.cards.update(id, { title: here, deletedBy: '' });
  await Promise.all([phone.cards.update(id, { title: there, deletedBy: '' }), phone.like(id)]);
}
