// The changes that others made while they were apart from this device.
import { Sparkles, X } from 'lucide-react';
import { use, useEffect, useState } from 'react';
import type { Card } from '../data/board.js';
import { listOf, plural } from '../page/words.js';
import { BoardContext, useNameOf } from './context.js';

/** A change that arrives this soon after its author was made during their absence. */
const CATCH_UP_MS = 1_500;

/** The changed cards by their ids. */
export type News = ReadonlyMap<string, Card>;

/** Collects the cards that arrive changed by somebody who was away, or while the page is hidden. */
export function useNews(): [news: News, dismiss: () => void] {
  const { board, delivery } = use(BoardContext);
  const [news, setNews] = useState<News>(new Map());
  useEffect(() => {
    const { me, presence } = board.store;
    let arrivals = new Map<string, number>();
    const onPresence = () => {
      const present = presence.others.current.filter(({ by }) => !delivery.state.unlinked.includes(by));
      arrivals = new Map(present.map(({ by }) => [by, arrivals.get(by) ?? performance.now()]));
    };
    const isWatched = (by: string) => !document.hidden && performance.now() - (arrivals.get(by) ?? NaN) > CATCH_UP_MS;
    const view = board.recentCards;
    // The first cards of a board are no news. Nor is an old one that moves up into the view.
    let oldest = Infinity;
    const onCards = (cards: readonly Card[], { changed }: { changed: readonly Card[] }) => {
      const fresh = changed.filter(
        ({ updatedAt, updatedBy: by, deletedBy }) => updatedAt > oldest && !deletedBy && by !== me && !isWatched(by),
      );
      if (fresh.length > 0) setNews((news) => new Map([...news, ...fresh.map((card) => [card.id, card] as const)]));
      if (cards.length > 0) oldest = view.hasMore ? (cards.at(-1) as Card).updatedAt : 0;
    };
    onPresence();
    const subscriptions = [
      presence.others.subscribe(onPresence),
      delivery.subscribe(onPresence),
      view.subscribe(onCards),
    ];
    return () => {
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }, [board, delivery]);
  return [news, () => setNews(new Map())];
}

export function NewsBanner({ news, onShow, onDismiss }: { news: News; onShow(card: Card): void; onDismiss(): void }) {
  const nameOf = useNameOf();
  const [shown, setShown] = useState(0);
  const cards = [...news.values()];
  if (news.size === 0) return null;
  const showNext = () => {
    onShow(cards[shown % cards.length] as Card);
    setShown(shown + 1);
  };
  return (
    <p className="banner news">
      <Sparkles />
      <span className="grow">
        {listOf([...new Set(cards.map(({ updatedBy }) => updatedBy))].map(nameOf))} changed {plural(news.size, 'card')}.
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
