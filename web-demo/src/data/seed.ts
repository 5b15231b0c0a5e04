import { applyUpdate, Doc, encodeStateAsUpdate } from 'yjs';
import { type Board, TRIP } from './board.js';
import { CARDS, TITLE } from './sample.js';

/**
 * Fills a new board with the sample trip. All ids are fixed, so two tabs that do this at once, or a
 * second attempt after a crash, write the same.
 */
export async function seed(board: Board): Promise<void> {
  const notes = new Doc();
  notes.clientID = 0;
  const cards = CARDS.flatMap((cards, day) => cards.map((card, index) => ({ ...card, place: `${day}/a${index}` })));
  for (const { id, note = '' } of cards) notes.getText(id).insert(0, note);
  applyUpdate(board.notes.doc, encodeStateAsUpdate(notes));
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
    board.cards.insertMany(cards.map(({ note, items, tags, ...card }) => ({ ...card, tags: new Set(tags) }))),
    board.items.insertMany(items),
    // Last, because it marks the board as filled.
    board.trips.insertMany([{ id: TRIP, title: TITLE }]),
  ]);
}
