// The changes that others have made since the person last looked.
import { Sparkles, X } from 'lucide-react';
import { use, useCallback, useEffect, useRef, useState } from 'react';
import type { Card, Store } from '../data/board.js';
import { load, save } from '../page/saved.js';
import { listOf, plural } from '../page/words.js';
import { BoardContext, useNameOf } from './context.js';

/** A change that arrives this soon after its author was made during their absence. */
const CATCH_UP_MS = 1_500;

/** The changed cards by their ids. */
export type News = ReadonlyMap<string, Card>;

const NO_NEWS: News = new Map();

/** Returns the cards that others have changed since the last look, unless the person saw it happen. */
export function useNews(): [news: News, dismiss: () => void] {
  const { board, delivery } = use(BoardContext);
  const [mark, look] = useMark(board.store);
  const [news, setNews] = useState(NO_NEWS);
  const arrivals = useRef(new Map<string, number>());
  useEffect(() => {
    const { others } = board.store.presence;
    const onPresence = () => {
      const present = others.current.filter(({ by }) => !delivery.state.unlinked.includes(by));
      arrivals.current = new Map(present.map(({ by }) => [by, arrivals.current.get(by) ?? performance.now()]));
    };
    const subscriptions = [others.subscribe(onPresence), delivery.subscribe(onPresence)];
    return () => {
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }, [board, delivery]);
  useEffect(() => {
    if (!mark) return;
    const isWatched = ({ updatedBy }: Card) =>
      !document.hidden && performance.now() - (arrivals.current.get(updatedBy) ?? NaN) > CATCH_UP_MS;
    const view = board.changedSince(mark);
    // This browser may have lost its copy of the board since, and the mark with it.
    view.ready.catch(look);
    let hasMissed = false;
    const unsubscribe = view.subscribe((cards) => {
      hasMissed ||= !cards.every(isWatched);
      if (hasMissed) setNews(new Map(cards.map((card) => [card.id, card])));
      else if (cards.length > 0) look();
    });
    return () => {
      unsubscribe();
      setNews(NO_NEWS);
    };
  }, [board, mark, look]);
  return [news, look];
}

/** Returns the mark of the last look at a board, and a function that moves it to now. */
function useMark(store: Store): [mark: string | undefined, look: () => void] {
  const key = `looked ${store.id} ${store.me}`;
  const [marks, setMarks] = useState<Record<string, string>>({});
  const look = useCallback(() => {
    const keep = (mark: string) => {
      if (store.status.storage.kind !== 'memory') save(key, mark);
      setMarks({ [key]: mark });
    };
    // The board reports a store that has ended, or cannot save.
    store.mark().then(keep, () => {});
  }, [store, key]);
  const mark = marks[key] ?? load<string | undefined>(key, undefined);
  // The first cards of a board are no news.
  useEffect(() => {
    if (mark) return;
    const onStatus = () => store.status.arrived && look();
    onStatus();
    store.addEventListener('status', onStatus);
    return () => store.removeEventListener('status', onStatus);
  }, [store, mark, look]);
  return [mark, look];
}

export function NewsBanner({ news, onShow, onDismiss }: { news: News; onShow(card: Card): void; onDismiss(): void }) {
  const { me } = use(BoardContext).board.store;
  const nameOf = useNameOf();
  const [shown, setShown] = useState(0);
  const cards = [...news.values()];
  if (news.size === 0) return null;
  // A card names only its last writer, who may be this person.
  const others = new Set(cards.map(({ updatedBy }) => updatedBy).filter((by) => by !== me));
  const showNext = () => {
    onShow(cards[shown % cards.length] as Card);
    setShown(shown + 1);
  };
  return (
    <p className="banner news">
      <Sparkles />
      <span className="grow">
        {listOf([...others].map(nameOf)) || 'Somebody'} changed {plural(news.size, 'card')}.
      </span>
      <button type="button" className="link" onClick={showNext}>
        Show
      </button>
      <button type="button" className="icon" aria-label="Got it" onClick={onDismiss}>
        <X />
      </button>
    </p>
  );
}
