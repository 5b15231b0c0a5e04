import { useSortable } from '@dnd-kit/react/sortable';
import { confirmed } from '@gossipstore/core';
import { useText, useView } from '@gossipstore/core/react';
import { Clock, GripVertical, Heart } from 'lucide-react';
import { type KeyboardEvent, memo, type RefObject, useEffect, useMemo, useRef } from 'react';
import type { Card } from '../data/board.js';
import { dayOf } from '../data/place.js';
import { CardEditor, TitleField } from './card-editor.js';
import { Cover, isShort, Tags, titleOf } from './card-parts.js';
import { Checklist } from './checklist.js';
import { useBoard, useCanEdit, useDelivery, usePerson } from './context.js';
import { CoverVersions } from './cover-versions.js';
import { Photo } from './photo.js';
import { Cursors, cursorHandlers } from './presence.js';
import { Versions } from './versions.js';

/** A drop target of a card: another card, or without `place` an end of a day. */
export interface Slot {
  readonly day: number;
  readonly place?: string;
  /** The places of the neighbours. */
  readonly before?: string;
  readonly after?: string;
}

export interface CardActions {
  /** The card that the keyboard moves. In another day it is a new element, without the focus. */
  readonly focusId: RefObject<string | undefined>;
  /** The card that was just added and is still open. Escape takes it back while it is untouched. */
  readonly addedId: RefObject<string | undefined>;
  /** An open card stays at its place, also if others move or delete it. */
  open(card: { id: string; place: string } | undefined): void;
  move(card: Card, day: number, index: number): Promise<void>;
}

interface Props {
  readonly card: Card;
  /** While the card is dragged, this differs from the stored place. */
  readonly place: string;
  readonly before: string | undefined;
  readonly after: string | undefined;
  readonly index: number;
  readonly isLast: boolean;
  readonly isOpen: boolean;
  readonly isNews: boolean;
  readonly heldBy: string | undefined;
  readonly actions: CardActions;
}

/** The face of a card shows only the beginning of its note. */
const EXCERPT_CHARS = 300;

/** Rows keep their identity until they change, so an edit renders only its own card. */
export const CardView = memo((props: Props) => {
  const { card, place, before, after, index, isOpen, isNews, heldBy, actions } = props;
  const { id, likes, conflicts } = card;
  const board = useBoard();
  const day = dayOf(place);
  const data = useMemo(() => ({ day, place, before, after }), [day, place, before, after]);
  const canEdit = useCanEdit();
  const { ref } = useSortable({ id, index, group: day, data, disabled: !canEdit });
  const { data: items = [] } = useView(board.itemsOf(id));
  // A reader cannot open the card, and so sees the whole note here.
  const note = (useText(card.note).data ?? '').slice(0, canEdit ? EXCERPT_CHARS : undefined).trim();
  const { isOffline } = useDelivery();
  const [unsentCards, unsentItems] = useView([board.cards.unsent(), board.items.unsent()]);
  // Online, each edit is unsent for a second, and the mark would only flicker.
  const isUnsent = isOffline && (unsentCards?.data?.has(id) || items.some((item) => unsentItems?.data?.has(item.id)));
  const title = titleOf(card);
  const titleButton = useRef<HTMLButtonElement>(null);
  const focusTitle = () => requestAnimationFrame(() => titleButton.current?.focus({ preventScroll: true }));
  const close = () => {
    actions.open(undefined);
    focusTitle();
  };
  const cancel = ({ currentTarget }: KeyboardEvent) => {
    if (actions.addedId.current !== id || card.updatedBy !== board.store.me) return close();
    currentTarget.closest('.day')?.querySelector<HTMLElement>('.add')?.focus();
    actions.open(undefined);
    void board.cards.delete(id);
  };
  const touch = () => (actions.addedId.current = undefined);
  const states = {
    open: isOpen,
    conflict: conflicts.title ?? conflicts.cover,
    unsent: isUnsent,
    news: isNews,
    held: heldBy,
    locked: !canEdit,
  };
  const classes = Object.entries(states).flatMap(([name, isOn]) => (isOn ? name : []));
  return (
    <article
      ref={ref}
      className={['card', ...classes].join(' ')}
      style={usePerson(heldBy ?? '').style}
      data-card={id}
      aria-label={title}
      onKeyDown={(event) => event.key === 'Escape' && isOpen && cancel(event)}
      onInput={touch}
      onPaste={touch}
      onClick={touch}
      onPointerDown={touch}
      {...cursorHandlers(board, id)}
    >
      {typeof card.cover === 'string' ? <Cover name={card.cover} /> : <Photo file={card.cover} />}
      <fieldset className="contents" role="presentation" disabled={!canEdit}>
        <div className="row title-row">
          <h3 className="title grow" aria-label={title}>
            {isOpen ? (
              <TitleField card={card} onEnter={close} />
            ) : (
              <button type="button" ref={titleButton} aria-expanded="false" onClick={() => actions.open({ id, place })}>
                {title}
              </button>
            )}
          </h3>
          {items.length > 0 && (
            <span className="hint">
              {items.filter(({ done }) => done).length} of {items.length}
            </span>
          )}
          {canEdit && <Grip {...props} title={title} />}
        </div>
        {conflicts.title && (
          <Versions
            versions={conflicts.title}
            onKeep={(title) => board.cards.update(id, { title }).then(focusTitle)}
            onCombine={() => {
              const form = board.cards.form(card);
              return (title) => form.save({ title: confirmed(title) }).then(focusTitle);
            }}
            onKeepAll={(titles) => board.keepAll(card, titles).then(focusTitle)}
          />
        )}
        <CoverVersions card={card} />
        <Checklist card={id} items={items} isEditing={isOpen} />
        {isOpen && <CardEditor card={card} onMove={(day) => actions.move(card, day, 0)} onClose={close} />}
        {!isOpen && !isShort(note) && <p className="note">{note}</p>}
        {!isOpen && (
          <div className="meta">
            <Tags tags={card.tags} />
            {isUnsent ? (
              <span className="grow waiting">
                <Clock /> not sent yet
              </span>
            ) : (
              <span className="grow">{isShort(note) && note}</span>
            )}
            <button type="button" className={likes > 0 ? 'like liked' : 'like'} onClick={() => board.like(id)}>
              <Heart role="img" aria-label="Like" /> {likes}
            </button>
          </div>
        )}
      </fieldset>
      <Cursors card={id} />
    </article>
  );
});

/** The handle for a finger, and for the arrow keys. */
function Grip({ card, index, isLast, actions, title }: Props & { title: string }) {
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (actions.focusId.current !== card.id) return;
    actions.focusId.current = undefined;
    button.current?.focus();
  }, [actions, card.id, card.place]);
  const onKeyDown = (event: KeyboardEvent) => {
    const day = dayOf(card.place);
    const targets: Record<string, [day: number, index: number] | false> = {
      ArrowUp: index > 0 && [day, index - 1],
      ArrowDown: !isLast && [day, index + 1],
      ArrowLeft: [day - 1, 0],
      ArrowRight: [day + 1, 0],
    };
    const target = targets[event.key];
    if (target !== undefined) event.preventDefault();
    if (target) void actions.move(card, ...target);
  };
  return (
    <button
      type="button"
      ref={button}
      className="grip"
      aria-label={`Move “${title}” with the arrow keys`}
      onKeyDown={onKeyDown}
    >
      <GripVertical />
    </button>
  );
}
