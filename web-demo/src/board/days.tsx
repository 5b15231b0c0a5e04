// The columns of a board, and the moving of cards between them.
import { Accessibility, PointerActivationConstraints, PointerSensor } from '@dnd-kit/dom';
import { DragDropProvider, type DragOverEvent, useDroppable } from '@dnd-kit/react';
import { useEffect, useMemo, useRef, useState } from 'react';
import { dayOf, placeBetween } from '../data/place.js';
import { DAYS } from '../data/sample.js';
import type { CardActions, Slot } from './card.js';
import { useBoard } from './context.js';
import { Day } from './day.js';
import { NewsBanner, useNews } from './news.js';
import { type Drag, drags, useRemoteDrag } from './presence.js';

/** The whole card can be dragged. A finger has to rest first, unless it is on the grip. */
const SENSORS = [
  PointerSensor.configure({
    activationConstraints: ({ pointerType, target }) =>
      pointerType === 'touch' && !(target as Element).closest('.grip')
        ? [new PointerActivationConstraints.Delay({ value: 250, tolerance: 8 })]
        : [new PointerActivationConstraints.Distance({ value: 5 })],
    preventActivation: ({ target }) => (target as Element).closest('input, .editor') !== null,
  }),
];

/** @param partner the other replica of the tour. The board shows the cards that either changes */
export function Days({ partner }: { partner: string | undefined }) {
  const board = useBoard();
  const root = useRef<HTMLDivElement>(null);
  // A narrow board shows one day.
  const [shownDay, showDay] = useState(0);
  const [open, setOpen] = useState<Drag>();
  const openId = open?.id;
  const [ownDrag, setOwnDrag] = useState<Drag>();
  const [announcement, announce] = useState('');
  const [news, dismissNews] = useNews();
  const remoteDrag = useRemoteDrag();
  const focusId = useRef<string>(undefined);
  const addedId = useRef<string>(undefined);

  const reveal = ({ id, place }: Drag) => {
    showDay(dayOf(place));
    requestAnimationFrame(() => scrollToCard(root.current, id));
  };

  const onMoved = (moved: Drag) => setOpen((open) => (open?.id === moved.id ? moved : open));

  // The main channel only says that this tab is here.
  useEffect(() => board.store.presence.set(true), [board]);
  useEffect(() => drags(board).set(ownDrag), [board, ownDrag]);
  useEffect(() => {
    if (!partner || openId) return;
    let newest: number | undefined;
    return board.recentCards.subscribe(([card]) => {
      const isNew = card && card.updatedAt > (newest ?? Infinity);
      if (isNew && [partner, board.store.me].includes(card.updatedBy)) reveal(card);
      newest = card?.updatedAt;
    });
  }, [board, partner, openId]);
  // An open card stays where it is when others move it, but follows the person's own undo.
  useEffect(() => {
    if (!openId) return;
    const follow = async () => {
      const card = await board.cards.get(openId);
      setOpen((open) => (open?.id === openId ? card && { id: card.id, place: card.place } : open));
      if (card) showDay(dayOf(card.place));
    };
    board.events.addEventListener('reversed', follow);
    return () => board.events.removeEventListener('reversed', follow);
  }, [board, openId]);
  const followedDay = !openId && remoteDrag && remoteDrag.by === partner ? dayOf(remoteDrag.place) : shownDay;
  if (followedDay !== shownDay) showDay(followedDay);

  const actions = useMemo<CardActions>(
    () => ({
      focusId,
      addedId,
      open(card) {
        addedId.current = undefined;
        setOpen(card);
      },
      async move({ id, title }, day, index) {
        if (!DAYS[day]) return;
        addedId.current = undefined;
        focusId.current = id;
        showDay(day);
        const moved = await board.move(id, day, index);
        onMoved({ id, place: moved.place });
        announce(`“${title}” is number ${moved.index + 1} on ${DAYS[day]}.`);
      },
    }),
    [board],
  );

  const onDragOver = (event: DragOverEvent) => {
    // The cards are sorted by rendering `ownDrag`, not by the library.
    event.preventDefault();
    const { source, target, position } = event.operation;
    if (!source || !target || source.id === target.id) return;
    const isBelow = position.current.y > (target.shape?.center.y ?? 0);
    const place = placeOver(source.data as Slot, target.data as Slot, isBelow);
    if (!place) return;
    setOwnDrag({ id: String(source.id), place });
    showDay(dayOf(place));
  };

  return (
    <DragDropProvider
      sensors={SENSORS}
      // The keyboard moves cards without dragging.
      plugins={(plugins) => plugins.filter((plugin) => plugin !== Accessibility)}
      onDragStart={({ operation: { source } }) =>
        source && setOwnDrag({ id: String(source.id), place: source.data.place })
      }
      onDragOver={onDragOver}
      onDragEnd={({ canceled }) => {
        setOwnDrag(undefined);
        if (!ownDrag || canceled) return;
        void board.cards.update(ownDrag.id, { place: ownDrag.place });
        onMoved(ownDrag);
      }}
    >
      <div role="status">
        <NewsBanner news={news} onShow={reveal} onDismiss={dismissNews} />

        <p className="visually-hidden">{announcement}</p>
      </div>
      <div className="tabs">
        {DAYS.map((name, day) => (
          <Tab key={name} day={day} isShown={day === shownDay} onShow={showDay} />
        ))}
      </div>
      <div className="days" ref={root}>
        {DAYS.map((name, day) => (
          <Day
            key={name}
            day={day}
            isShown={day === shownDay}
            open={open}
            drag={ownDrag ?? (remoteDrag?.id === openId ? undefined : remoteDrag)}
            news={news}
            actions={actions}
          />
        ))}
      </div>
    </DragDropProvider>
  );
}

/** In a narrow board, a card is moved to another day by dragging it over that day's tab. */
function Tab({ day, isShown, onShow }: { day: number; isShown: boolean; onShow(day: number): void }) {
  const view = useBoard().cardsOf(day, 1);
  const data = useMemo(
    () => ({
      day,
      get after() {
        return view.current[0]?.place;
      },
    }),
    [day, view],
  );
  const { ref } = useDroppable({ id: `tab ${day}`, data, collisionPriority: 9 });
  return (
    <button type="button" ref={ref} aria-pressed={isShown} onClick={() => onShow(day)}>
      {DAYS[day]}
    </button>
  );
}

/** Returns the place of a card that is dragged over another card, or over a day. */
function placeOver(source: Slot, { day, place, before, after }: Slot, isBelow: boolean): string | undefined {
  const isSameDay = source.day === day;
  if (place === undefined) return isSameDay ? undefined : placeBetween(day, before, after);
  const isAfter = isSameDay ? (source.place as string) < place : isBelow;
  return isAfter ? placeBetween(day, place, after) : placeBetween(day, before, place);
}

/** Scrolls a card into view. `scrollIntoView` would also scroll the page around the phone. */
function scrollToCard(root: Element | null, id: string): void {
  const card = root?.querySelector(`[data-card="${CSS.escape(id)}"]`)?.getBoundingClientRect();
  const scroller = root?.closest('.board');
  if (!card || !scroller) return;
  const { top, bottom } = scroller.getBoundingClientRect();
  const { scrollPaddingTop, scrollPaddingBottom } = getComputedStyle(scroller);
  const above = card.top - top - Number.parseFloat(scrollPaddingTop);
  const below = card.bottom - bottom + Number.parseFloat(scrollPaddingBottom);
  scroller.scrollBy({ top: Math.min(above, Math.max(0, below)) });
}
