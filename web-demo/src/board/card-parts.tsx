// The parts of a card that need no store. The placeholder shows them, too.
import { COVERS, TAGS } from '../data/sample.js';

export const TITLE_CHARS_MAX = 120;

export const titleOf = ({ title }: { title: string }): string => title.slice(0, TITLE_CHARS_MAX).trim() || 'New card';

/** Returns whether a note fits into the line of the tags. */
export const isShort = (note: string): boolean => note.length <= 20 && !note.includes('\n');

export function Cover({ name }: { name: string }) {
  return COVERS.includes(name) && <img className="cover" src={`covers/${name}.svg`} alt="" draggable={false} />;
}

export function Tags({ tags }: { tags: ReadonlySet<string> }) {
  return TAGS.filter((tag) => tags.has(tag)).map((tag) => (
    <span key={tag} className={`tag ${tag.toLowerCase()}`}>
      {tag}
    </span>
  ));
}
