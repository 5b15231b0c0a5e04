// An open card. It is edited in place, and every keystroke is saved.
import { useDoc, useField } from '@gossipstore/core/react';
import { ImageOff, Trash2 } from 'lucide-react';
import { type MouseEvent, useEffect, useRef } from 'react';
import type { Card } from '../data/board.js';
import { dayOf } from '../data/place.js';
import { COVERS, DAYS, TAGS } from '../data/sample.js';

import { CardHistory } from './card-history.js';
import { Cover, TITLE_CHARS_MAX } from './card-parts.js';
import { colourOf, nameOf, useBoard, usePeople } from './context.js';
import { PhotoButton } from './photo.js';
import { reverse } from './undo.js';

/** The editor of notes is large, so the board does not wait for it. */
export const loadNoteEditor = () => import('./note-editor.js');

export function TitleField({ card, onEnter }: { card: Card; onEnter(): void }) {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    // The card is also mounted anew in another day, where its grip has the focus.
    if (document.activeElement?.matches('body, button')) input.current?.focus();
  }, []);
  return (
    <input
      ref={input}
      className="field"
      aria-label="Title"
      placeholder="What is the plan?"
      maxLength={TITLE_CHARS_MAX}
      onKeyDown={(event) => {
        if (event.key !== 'Enter' || event.nativeEvent.isComposing) return;
        event.preventDefault();
        onEnter();
      }}
      {...useField(useBoard().cards, card, 'title')}
    />
  );
}

export function CardEditor({ card, onMove, onClose }: { card: Card; onMove(day: number): void; onClose(): void }) {
  const board = useBoard();
  const remove = async ({ currentTarget }: MouseEvent) => {
    currentTarget.closest('.day')?.querySelector<HTMLElement>('.add')?.focus({ preventScroll: true });
    onClose();
    await board.delete(card.id);
  };
  return (
    <div className="editor">
      <Note card={card} />
      <fieldset className="row" aria-label="Tags">
        {TAGS.map((tag) => (
          <button
            type="button"
            key={tag}
            className={`tag ${tag.toLowerCase()}`}
            aria-pressed={card.tags.has(tag)}
            onClick={() => board.toggleTag(card, tag)}
          >
            {tag}
          </button>
        ))}
      </fieldset>
      <fieldset className="covers" aria-label="Cover">
        {['', ...COVERS].map((cover) => (
          <button
            type="button"
            key={cover}
            aria-label={cover ? `Cover with the ${cover}` : 'No cover'}
            aria-pressed={card.cover === cover}
            onClick={() => board.cards.update(card.id, { cover })}
          >
            {cover ? <Cover name={cover} /> : <ImageOff />}
          </button>
        ))}
        <PhotoButton card={card} />
      </fieldset>
      <CardHistory card={card} />
      <div className="row">
        <select
          className="field grow"
          aria-label="Day"
          value={dayOf(card.place)}
          onChange={({ target }) => onMove(Number(target.value))}
        >
          {DAYS.map((name, day) => (
            <option key={name} value={day}>
              {name}
            </option>
          ))}
        </select>
        <button type="button" className="icon framed" aria-label="Delete the card" onClick={remove}>
          <Trash2 />
        </button>
        <button type="button" className="button primary" onClick={onClose}>
          Done
        </button>
      </div>
    </div>
  );
}

function Note({ card }: { card: Card }) {
  const board = useBoard();
  const { data: note } = useDoc(card.note, { undoable: true });
  const parent = useRef<HTMLDivElement>(null);
  const me = usePeople().find(({ id }) => id === board.store.me);
  useEffect(() => {
    const color = colourOf(me);
    note?.awareness.setLocalStateField('user', { name: nameOf(me), color, colorLight: `${color}33` });
  }, [note, me]);
  useEffect(() => {
    if (!note) return;
    const element = parent.current as HTMLElement;
    const closing = loadNoteEditor().then(({ editNote }) =>
      editNote(element, note, (direction) => reverse(board, direction)),
    );
    return () => void closing.then((close) => close());
  }, [board, note]);
  return <div ref={parent} className="field note-editor" />;
}
