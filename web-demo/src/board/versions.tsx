// Concurrent values of a title, with the words in which they differ marked.
import type { Sibling } from '@gossipstore/core';
import { diffArrays } from 'diff';
import { Split } from 'lucide-react';
import { useEffect, useState } from 'react';
import { listOf, timeAgo } from '../page/words.js';
import { TITLE_CHARS_MAX } from './card-parts.js';
import { Face, useBoard, useNameOf, usePerson } from './context.js';

interface Props {
  readonly versions: readonly Sibling<string>[];
  onKeep(title: string): unknown;
  /** Opens a form of the row, and returns the function that saves its title. */
  onCombine(): (title: string) => unknown;
  onKeepAll?(titles: string[]): unknown;
}

const wordsOf = (text: string) => text.slice(0, TITLE_CHARS_MAX).trim().split(/\s+/);

/** Returns the words of both texts, and those that they share only once. */
const combine = (one: string, other: string) =>
  diffArrays(wordsOf(one), wordsOf(other), { comparator: (a, b) => a.toLowerCase() === b.toLowerCase() })
    .flatMap(({ value }) => value)
    .join(' ');

export function Versions({ versions, onKeep, onCombine, onKeepAll }: Props) {
  const { me } = useBoard().store;
  const nameOf = useNameOf();
  const now = useNow();
  // A version that arrives while the person is combining is not in the input, so the form keeps it.
  const [combining, setCombining] = useState<{ save(title: string): unknown }>();
  const all = versions.map(({ value, by, at }) => ({ title: value, by, at }));
  all.sort((one, other) => one.at - other.at);
  const titles = all.map(({ title }) => title);
  const authors = [...new Set(all.map(({ by }) => by))].sort((one, other) => Number(other === me) - Number(one === me));
  const authorOf = (by: string) => (by === me ? 'You' : nameOf(by));
  return (
    <div className="versions">
      <p className="headline">
        <Split /> {all.length === 2 ? 'Two' : all.length} versions. Nothing was lost.
      </p>
      <p className="hint">
        {listOf(authors.map(authorOf))} {authors.length === 2 ? 'both' : 'all'} renamed this.
      </p>
      {all.map(({ title, by, at }, index) => (
        <div key={`${by} ${at} ${title}`} className="version row">
          <Face by={by} />
          <p className="grow">
            <Marked title={title} other={titles[index === 0 ? 1 : 0] ?? ''} by={by} />
            <small>
              {authorOf(by)}, {timeAgo(now - at)}
            </small>
          </p>
          <button type="button" className="button small" aria-label={`Keep “${title}”`} onClick={() => onKeep(title)}>
            Keep
          </button>
        </div>
      ))}
      {combining ? (
        <form
          className="row"
          action={(form) => {
            setCombining(undefined);
            combining.save(String(form.get('title')));
          }}
        >
          <input
            className="field grow"
            name="title"
            aria-label="Combined title"
            defaultValue={titles.reduce(combine)}
            // biome-ignore lint/a11y/noAutofocus: it replaces the button that had the focus.
            autoFocus
          />
          <button type="submit" className="button small">
            Save
          </button>
        </form>
      ) : (
        <div className="row actions">
          {onKeepAll && (
            <button type="button" className="link" onClick={() => onKeepAll(titles)}>
              Keep {all.length === 2 ? 'both' : 'all'}
            </button>
          )}
          <button type="button" className="link" onClick={() => setCombining({ save: onCombine() })}>
            Combine…
          </button>
        </div>
      )}
    </div>
  );
}

function Marked({ title, other, by }: { title: string; other: string; by: string }) {
  const parts = diffArrays(wordsOf(other), wordsOf(title)).filter(({ removed }) => !removed);
  return (
    <b style={usePerson(by).style}>
      {parts.map(({ added, value }, index) => (
        <span key={index}>{added ? <mark>{value.join(' ') || '(empty)'}</mark> : value.join(' ')} </span>
      ))}
    </b>
  );
}

function useNow(): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 30_000);
    return () => clearInterval(timer);
  }, []);
  return now;
}
