// Who has renamed, moved, tagged or deleted a card.
import { useView } from '@gossipstore/core/react';
import { useState } from 'react';
import type { Card } from '../data/board.js';
import { dayOf } from '../data/place.js';
import { DAYS } from '../data/sample.js';
import { listOf, timeAgo } from '../page/words.js';
import { TITLE_CHARS_MAX } from './card-parts.js';
import { useBoard, useNameOf } from './context.js';

const ENTRIES_MAX = 200;

export function CardHistory({ card }: { card: Card }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details className="card-history" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>History</summary>
      {isOpen && <Entries id={card.id} />}
    </details>
  );
}

function Entries({ id }: { id: string }) {
  const { cards, store } = useBoard();
  const nameOf = useNameOf();
  const { data: entries } = useView(cards.history({ id, limit: ENTRIES_MAX }));
  // Each keystroke in the title is a write, so only the last of a run is shown.
  const shown = entries?.filter(
    ({ field, by }, at) => field !== 'title' || entries[at - 1]?.field !== field || entries[at - 1]?.by !== by,
  );
  if (shown?.length === 0) return <p>No changes in the last month.</p>;
  return (
    <ol>
      {shown?.map((entry) => (
        <li key={entry.key}>
          {entry.by === store.me ? 'You' : nameOf(entry.by)} {describe(entry)}{' '}
          <small>{timeAgo(Date.now() - entry.at)}</small>
        </li>
      ))}
    </ol>
  );
}

/** No validator has checked the values of an entry. */
function describe({ field, from, to }: { field: string; from: unknown; to: unknown }): string {
  if (field === 'title') return `named it “${String(to).slice(0, TITLE_CHARS_MAX)}”`;
  if (field === 'deletedBy') return to ? 'deleted it' : 'restored it';
  if (field === 'place') return `${from ? 'moved' : 'added'} it to ${DAYS[dayOf(String(to))] ?? 'another day'}`;
  const tags = to instanceof Set ? Array.from(to, String) : [];
  return tags.length > 0 ? `tagged it ${listOf(tags)}` : 'removed its tags';
}
