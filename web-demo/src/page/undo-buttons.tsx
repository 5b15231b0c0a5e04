import { useStatus } from '@gossipstore/core/react';
import { Redo2, Undo2 } from 'lucide-react';
import { useCallback, useEffect, useReducer } from 'react';
import { useBoard } from '../board/context.js';
import { showToast } from './toasts.js';

export function UndoButtons() {
  const { store } = useBoard();
  // Every write changes the status, and with it perhaps `canUndo`.
  useStatus(store);
  const [, render] = useReducer((count: number) => count + 1, 0);
  const reverse = useCallback(
    async (direction: 'undo' | 'redo') => {
      const couldUndo = store.canUndo;
      await store[direction]();
      render();
      if (direction === 'undo' && couldUndo && !store.canRedo)
        showToast({ text: 'That stays, because somebody else has changed it since.' });
    },
    [store],
  );
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (event.key.toLowerCase() !== 'z' || !(event.ctrlKey || event.metaKey)) return;
      // Text fields have an undo of their own.
      if ((event.target as Element).closest('input:not([type]), textarea, [contenteditable], .phone')) return;
      event.preventDefault();
      void reverse(event.shiftKey ? 'redo' : 'undo');
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, [reverse]);
  // A `disabled` button would lose the focus at the last step.
  return (
    <div className="history">
      <button
        type="button"
        className="icon"
        aria-label="Undo"
        title="Undo your last change of a card. A note has its own undo while it is open."
        aria-disabled={!store.canUndo}
        onClick={() => reverse('undo')}
      >
        <Undo2 />
      </button>
      <button
        type="button"
        className="icon"
        aria-label="Redo"
        aria-disabled={!store.canRedo}
        onClick={() => reverse('redo')}
      >
        <Redo2 />
      </button>
    </div>
  );
}
