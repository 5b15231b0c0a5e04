import { useStatus } from '@gossipstore/core/react';
import { Redo2, Undo2 } from 'lucide-react';
import { useEffect, useReducer } from 'react';
import { useBoard } from '../board/context.js';
import { directionOf, reverse } from '../board/undo.js';

export function UndoButtons() {
  const board = useBoard();
  const { store } = board;
  // Every write changes the status, and with it perhaps `canUndo`.
  useStatus(store);
  const [, render] = useReducer((count: number) => count + 1, 0);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      const direction = directionOf(event);
      // Text fields handle these keys themselves, and a dialog hides the board.
      const isElsewhere = (event.target as Element).closest('input:not([type]), textarea, [contenteditable], .phone');
      if (!direction || isElsewhere || document.querySelector('dialog:modal')) return;
      event.preventDefault();
      void reverse(board, direction);
    };
    const listening = new AbortController();
    addEventListener('keydown', onKeyDown, listening);
    board.events.addEventListener('reversed', render, listening);
    return () => listening.abort();
  }, [board]);
  // A `disabled` button would lose the focus at the last step.
  return (
    <div className="history">
      <button
        type="button"
        className="icon"
        aria-label="Undo"
        title="Undo your last change"
        aria-disabled={!store.canUndo}
        onClick={() => reverse(board, 'undo')}
      >
        <Undo2 />
      </button>
      <button
        type="button"
        className="icon"
        aria-label="Redo"
        aria-disabled={!store.canRedo}
        onClick={() => reverse(board, 'redo')}
      >
        <Redo2 />
      </button>
    </div>
  );
}
