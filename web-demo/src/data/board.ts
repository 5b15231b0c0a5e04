// The data of a board: its collections, and every change that a person can make.
import { add, between, defineCollection, defineSchema, type GossipStore, increment, remove } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import * as z from 'zod/mini';
import { dayOf, OrderKey, Place, placeBetween, rangeOf } from './place.js';
import { NAMES } from './sample.js';

// Any member can write anything, so every collection has a schema.
const Trip = z.object({ title: z.string() });
const Card = z.object({
  title: z.string(),
  /** The day and the order are one field, so that two concurrent moves never mix. */
  place: Place,
  /** A photo, or the name of a drawing. */
  cover: z.union([z.string(), z.file()]),
  tags: z.set(z.string()),
  likes: z.int(),
  deletedBy: z.string(),
  /** Makes a new or removed item a change of its card, for undo, news and the unsent mark. */
  listEdits: z.int(),
});
const Item = z.object({ card: z.string(), text: z.string(), done: z.boolean(), order: OrderKey });
const Person = z.object({ name: z.string(), colour: z.int() });

const collections = {
  trips: defineCollection(Trip),
  cards: defineCollection(Card, {
    defaults: { title: '', cover: '', tags: new Set(), likes: 0, deletedBy: '', listEdits: 0 },
    docs: { note: yjs },
    history: { fields: ['title', 'place', 'tags', 'deletedBy'], ttl: 30 * 24 * 60 * 60_000 },
  }),
  items: defineCollection(Item, { defaults: { done: false } }),
  people: defineCollection(Person),
};
export const schema = defineSchema({ collections });

export type Store = GossipStore<typeof schema>;
export type Card = typeof collections.cards.$row;
export type Item = typeof collections.items.$row;
export type Person = z.infer<typeof Person> & { readonly id: string };

/** The id of the only row of `trips`. */
export const TRIP = 'trip';

const queryOf = (day: number) => ({ where: { deletedBy: '', place: rangeOf(day) }, orderBy: 'place' }) as const;

export const canEdit = ({ status }: Store): boolean => ['writer', 'admin'].includes(status.access);

export class Board {
  readonly trips;
  readonly cards;
  readonly items;
  /** The id of a person is their `me` as a member. */
  readonly people;
  /** Has the event `reversed` after an undo or a redo. */
  readonly events = new EventTarget();

  constructor(readonly store: Store) {
    this.trips = store.collection('trips');
    this.cards = store.collection('cards');
    this.items = store.collection('items');
    this.people = store.collection('people');
  }

  cardsOf(day: number, limit: number) {
    return this.cards.view({ ...queryOf(day), limit, count: true });
  }

  get bin() {
    return this.cards.view({ where: { deletedBy: { gt: '' } }, orderBy: 'deletedBy', limit: 100 });
  }

  /** The cards that were edited last, whatever the size of the board. */
  get recentCards() {
    return this.cards.view({ orderBy: '-updatedAt', limit: 50 });
  }

  /** The cards that others have changed since a mark. */
  changedSince(mark: string) {
    return this.cards.view({ changedSince: mark, exceptMine: true, where: { deletedBy: '' }, limit: 50 });
  }

  itemsOf(card: string) {
    return this.items.view({ where: { card }, orderBy: 'order', limit: 100 });
  }

  /** Gives this device a person, unless it has one: by default, the next free name and colour. */
  async introduce(person?: { name?: string; colour: number }) {
    const colour = person?.colour ?? Math.max(2, await this.people.count());
    const { members, me } = this.store;
    const known = members.get(me)?.name;
    const taken = new Set(members.current.map(({ name }) => name));
    const free = [...NAMES.slice(colour), ...NAMES].find((name) => !taken.has(name));
    const name = known ?? person?.name ?? free ?? `Guest ${members.current.length}`;
    if (known === undefined) await members.setName(name);
    if (!canEdit(this.store)) return;
    await this.people.insertMany([{ id: me, name, colour }], { ifMissing: true, undoable: false });
  }

  /** Changes the own name. The row has a copy, for the time after the membership. */
  async rename(name: string) {
    const { members, me } = this.store;
    await members.setName(name);
    // `undo` could not reverse the name of the member.
    if (canEdit(this.store) && (await this.people.get(me)))
      await this.people.updateMany([[me, { name }]], { undoable: false });
  }

  /** Moves a card so that it has this index in a day, or else to the day's end. */
  async move(id: string, day: number, index: number) {
    const cards = await this.cards.find({ ...queryOf(day), limit: index + 2 });
    const places = cards.filter((card) => card.id !== id).map(({ place }) => place);
    const at = Math.min(index, places.length);
    const place = placeBetween(day, places[at - 1], places[at]);
    await this.cards.update(id, { place });
    return { place, index: at };
  }

  like(id: string) {
    return this.cards.update(id, { likes: increment(1) });
  }

  toggleTag({ id, tags }: Card, tag: string) {
    return this.cards.update(id, { tags: tags.has(tag) ? remove(tag) : add(tag) });
  }

  addItem(card: string, text: string) {
    const order = between(this.itemsOf(card).current.at(-1)?.order);
    return Promise.all([
      this.items.insert({ card, text, order }),
      this.cards.update(card, { listEdits: increment(1) }),
    ]);
  }

  removeItem(card: string, id: string) {
    return Promise.all([this.items.delete(id), this.cards.update(card, { listEdits: increment(1) })]);
  }

  /** Resolves a conflict with a card for each title. The first keeps the likes and the note. */
  keepAll({ id, place, tags }: Card, [title = '', ...others]: readonly string[]) {
    return this.store.transaction((tx) => {
      const cards = tx.collection('cards');
      cards.update(id, { title });
      for (const title of others) cards.insert({ title, tags, place: placeBetween(dayOf(place), place, place) });
    });
  }

  /** A real delete would win over concurrent edits, so a card first goes into the bin. */
  delete(id: string) {
    return this.cards.update(id, { deletedBy: this.store.me });
  }

  restore(id: string) {
    return this.cards.update(id, { deletedBy: '' });
  }

  /** Deletes cards with their checklists and notes, as one step of `undo`. */
  async erase(cards: readonly Card[]) {
    const items = await Promise.all(cards.map(({ id }) => this.items.find({ where: { card: id } })));
    await this.store.transaction((tx) => {
      for (const { id } of items.flat()) tx.collection('items').delete(id);
      for (const { id } of cards) tx.collection('cards').delete(id);
    });
  }
}
