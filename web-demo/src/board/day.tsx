import { CollisionPriority } from '@dnd-kit/abstract';
import { useDroppable } from '@dnd-kit/react';
import { useView } from '@gossipstore/core/react';
import { Plus } from 'lucide-react';
import { useMemo, useState } from 'react';
import { dayOf, placeBetween } from '../data/place.js';
import { DAYS } from '../data/sample.js';
import { type CardActions, CardView } from './card.js';
import { useBoard, useCanEdit } from './context.js';
import type { News } from './news.js';
import type { Drag } from './presence.js';

/** How many cards a day shows at first. Only these are read from the store. */
const PAGE_CARDS = 20;

interface Props {
  readonly day: number;
  readonly isShown: boolean;
  readonly open: Drag | undefined;
  /** `by` is set if somebody else drags. */
  readonly drag: (Drag & { readonly by?: string }) | undefined;
  readonly news: News;
  readonly actions: CardActions;
}

export function Day({ day, isShown, open, drag, news, actions }: Props) {
  const board = useBoard();
  const canEdit = useCanEdit();
  // The view has one card more than is shown, so that a place behind the last one is known.
  const [{ limit, view }, setWindow] = useState(() => ({
    limit: PAGE_CARDS,
    view: board.cardsOf(day, PAGE_CARDS + 1),
  }));
  const showUpTo = async (limit: number) => {
    const view = board.cardsOf(day, limit + 1);
    const cards = await view.ready;
    setWindow({ limit, view });
    return cards;
  };
  const { data: stored = view.current } = useView(view);
  const slots = new Map(stored.slice(0, limit).map((card) => [card.id, { card, place: card.place }]));
  // The open card and the dragged one are not shown at their stored places.
  const { data: openCard } = useView(board.cards.row(open?.id));
  const { data: draggedCard } = useView(board.cards.row(drag?.id));
  if (open && openCard) slots.set(open.id, { card: openCard, place: open.place });
  if (drag && draggedCard) slots.set(drag.id, { card: draggedCard, place: drag.place });
  const shown = [...slots.values()].filter(({ place }) => dayOf(place) === day);
  shown.sort((one, other) => Number(one.place > other.place) - Number(one.place < other.place));
  const last = shown.at(-1)?.place;
  const hidden = stored[limit]?.place;
  const data = useMemo(() => ({ day, before: last, after: hidden }), [day, last, hidden]);
  const { ref } = useDroppable({ id: `day ${day}`, data, collisionPriority: CollisionPriority.Low });
  const add = async () => {
    // The new card goes to the end of the day, so all before it have to be shown.
    const all = stored.length >= limit ? await showUpTo((view.total ?? limit) + 1) : stored;
    const place = placeBetween(day, all.at(-1)?.place);
    const { id } = board.cards.insert({ place });
    actions.open({ id, place });
    actions.addedId.current = id;
  };
  return (
    <div ref={ref} className={isShown ? 'day shown' : 'day'} data-day={DAYS[day]}>
      <h2>
        {DAYS[day]} <span>{view.total}</span>
      </h2>
      {shown.map(({ card, place }, index) => (
        <CardView
          key={card.id}
          card={card}
          place={place}
          before={shown[index - 1]?.place}
          after={shown[index + 1]?.place ?? hidden}
          index={index}
          isLast={index === shown.length - 1}
          isOpen={canEdit && card.id === open?.id}
          isNews={news.has(card.id)}
          heldBy={card.id === drag?.id ? drag.by : undefined}
          actions={actions}
        />
      ))}
      <div className="row day-end">
        {canEdit && (
          <button type="button" className="add" aria-label={`Add a card to ${DAYS[day]}`} onClick={add}>
            <Plus /> Add a card{' '}
          </button>
        )}
        {hidden && (
          <button type="button" className="link" onClick={() => showUpTo(limit + PAGE_CARDS)}>
            Show more
          </button>
        )}
      </div>
    </div>
  );
}
