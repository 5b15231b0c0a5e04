import { X } from 'lucide-react';
import { useEffect, useRef } from 'react';
import type { Item } from '../data/board.js';
import { TITLE_CHARS_MAX } from './card-parts.js';
import { Face, useBoard } from './context.js';

/** Each item is a row of its own, so concurrent additions and ticks all stay. */
export function Checklist({ card, items, isEditing }: { card: string; items: readonly Item[]; isEditing: boolean }) {
  const board = useBoard();
  return (
    <>
      {items.map(({ id, text, done, updatedBy }) => (
        <div key={id} className="row">
          <label className="item grow">
            <input type="checkbox" checked={done} onChange={() => board.items.update(id, { done: !done })} />
            <span>{text.slice(0, TITLE_CHARS_MAX)}</span>
          </label>
          {done && <Face by={updatedBy} />}
          {isEditing && (
            <button
              type="button"
              className="icon small"
              aria-label={`Remove “${text}”`}
              onClick={() => board.removeItem(card, id)}
            >
              <X />
            </button>
          )}
        </div>
      ))}
      {isEditing && <NewItem card={card} />}
    </>
  );
}

/** Its text is added by Enter, and when the card or the page is left. */
function NewItem({ card }: { card: string }) {
  const board = useBoard();
  const ref = useRef<HTMLInputElement>(null);
  const add = (input: HTMLInputElement) => {
    if (input.value.trim()) board.addItem(card, input.value.trim());
    input.value = '';
  };
  useEffect(() => {
    const input = ref.current as HTMLInputElement;
    const article = input.closest('article') as HTMLElement;
    // Not before: the new item would move the button that is being clicked.
    const onFocusOut = ({ relatedTarget }: FocusEvent) =>
      relatedTarget && !article.contains(relatedTarget as Node) && add(input);
    const listening = new AbortController();
    article.addEventListener('focusout', onFocusOut, listening);
    // In Safari a click gives a button no focus. That button may close the store.
    const onClick = ({ target }: MouseEvent) => article.contains(target as Node) || add(input);
    document.addEventListener('click', onClick, { capture: true, signal: listening.signal });
    // At `pagehide` it would be too late for the disk.
    addEventListener('beforeunload', () => add(input), listening);
    document.addEventListener('visibilitychange', () => add(input), listening);
    return () => {
      listening.abort();
      add(input);
    };
  }, [board, card]);
  return (
    <input
      ref={ref}
      className="field"
      aria-label="Add to the checklist"
      placeholder="Add to the checklist"
      maxLength={TITLE_CHARS_MAX}
      onKeyDown={({ key, nativeEvent, currentTarget }) =>
        key === 'Enter' && !nativeEvent.isComposing && add(currentTarget)
      }
    />
  );
}
