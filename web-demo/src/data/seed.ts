import { Doc } from 'yjs';
import { type Board, TRIP } from './board.js';
import { CARDS, TITLE } from './sample.js';

const AS_SEED = { ifMissing: true, undoable: false };

/**
 * Fills a new board with the sample trip. All ids are fixed, so two tabs that do this at once, or a
 * second attempt after a crash, write the same.
 */
export async function seed(board: Board): Promise<void> {
  const cards = CARDS.flatMap((cards, day) => cards.map((card, index) => ({ ...card, place: `${day}/a${index}` })));
  const items = cards.flatMap(({ id: card, items = {} }) =>
    Object.entries(items).map(([text, done], index) => ({
      id: `${card}-${index}`,
      card,
      text,
      done,
      order: `a${index}`,
    })),
  );
  await Promise.all([
    board.cards.insertMany(
      cards.map(({ note, items, tags, ...card }) => ({ ...card, tags: new Set(tags), note: toDoc(note) })),
      AS_SEED,
    ),
    board.items.insertMany(items, AS_SEED),
    // Last, because it marks the board as filled.
    board.trips.insertMany([{ id: TRIP, title: TITLE }], AS_SEED),
  ]);
}

function toDoc(text = ''): Doc {
  const doc = new Doc();
  doc.clientID = 0;
  doc.getText().insert(0, text);
  return doc;
}
