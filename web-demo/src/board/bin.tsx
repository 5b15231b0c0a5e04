// Deleted cards. They keep all their fields, so an edit that crosses a delete is not lost.
import { useView } from '@gossipstore/core/react';
import { Trash2 } from 'lucide-react';
import { useEffect, useState } from 'react';
import type { Board, Card } from '../data/board.js';
import { Dialog } from '../page/dialog.js';
import { Question } from '../page/question.js';
import { showError, showToast } from '../page/toasts.js';
import { plural } from '../page/words.js';
import { titleOf } from './card-parts.js';
import { nameOf, useBoard } from './context.js';

export function Bin() {
  const board = useBoard();
  const { data: cards = [] } = useView(board.bin);
  const [isOpen, setOpen] = useState(false);
  useEffect(() => announceDeletes(board), [board]);
  return (
    <>
      <button
        type="button"
        className="icon"
        aria-label={plural(cards.length, 'deleted card')}
        onClick={() => setOpen(true)}
      >
        <Trash2 />
      </button>
      {isOpen && (
        <Dialog title="Deleted cards" onClose={() => setOpen(false)}>
          {cards.map((card) => (
            <p key={card.id} className="row">
              <span className="grow">{titleOf(card)}</span>
              <button
                type="button"
                className="button small"
                aria-label={`Bring back “${titleOf(card)}”`}
                onClick={({ currentTarget }) => {
                  // This button goes with its card.
                  currentTarget.closest('dialog')?.querySelector('button')?.focus();
                  return board.restore(card.id);
                }}
              >
                Bring back
              </button>
            </p>
          ))}
          {cards.length === 0 ? <p className="hint">There are none.</p> : <Erase cards={cards} />}
        </Dialog>
      )}
    </>
  );
}

function Erase({ cards }: { cards: readonly Card[] }) {
  const board = useBoard();
  // The question is about the cards of its moment, although others may delete more.
  const [asked, setAsked] = useState<readonly Card[]>();
  if (!asked) {
    return (
      <button type="button" className="button" onClick={() => setAsked(cards)}>
        Erase these for everybody
      </button>
    );
  }
  const erased = asked.filter(({ id }) => cards.some((card) => card.id === id));
  const text = `Erase ${plural(erased.length, 'card')} with notes and checklists?`;
  return (
    <p className="row" role="alert">
      <Question
        asked={{ text, label: 'Erase', change: () => board.erase(erased) }}
        run={(change) => change.catch(showError)}
        onEnd={() => setAsked(undefined)}
      />
    </p>
  );
}

/** Offers to bring back each card that is deleted from now on, by anybody. */
function announceDeletes(board: Board): () => void {
  const announce = async (card: Card) => {
    const who = card.deletedBy === board.store.me ? 'You' : nameOf(board.store.members.get(card.deletedBy));
    showToast({
      text: `${who} deleted “${titleOf(card)}”.`,
      action: { label: 'Bring it back', run: () => board.restore(card.id) },
    });
  };
  const view = board.bin;
  let known: ReadonlySet<string> | undefined;
  return view.subscribe((cards) => {
    for (const card of cards) if (known && !known.has(card.id)) void announce(card);
    if (view.loaded) known = new Set(cards.map(({ id }) => id));
  });
}
