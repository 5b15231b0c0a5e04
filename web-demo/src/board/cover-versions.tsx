// Concurrent covers of a card, side by side.
import { confirmed } from '@gossipstore/core';
import { Split } from 'lucide-react';
import type { Card } from '../data/board.js';
import { Cover } from './card-parts.js';
import { useBoard, useNameOf } from './context.js';
import { Photo } from './photo.js';

export function CoverVersions({ card }: { card: Card }) {
  const { cards, store } = useBoard();
  const nameOf = useNameOf();
  const versions = card.conflicts.cover;
  if (!versions) return null;
  return (
    <div className="versions">
      <p className="headline">
        <Split /> {versions.length === 2 ? 'Two' : versions.length} covers. Nothing was lost.
      </p>
      {versions.map(({ value, by, at }) => {
        const label = by === store.me ? 'your cover' : `the cover of ${nameOf(by)}`;
        return (
          <div key={`${by} ${at}`} className="version row">
            <div className="grow thumbnail">
              {typeof value === 'string' ? <Cover name={value} /> : <Photo file={value} />}
              <small>{value === '' ? `No picture: ${label}` : label}</small>
            </div>
            <button
              type="button"
              className="button small"
              aria-label={`Keep ${label}`}
              onClick={() => cards.update(card.id, { cover: confirmed(value) })}
            >
              Keep
            </button>
          </div>
        );
      })}
    </div>
  );
}
