/** A collection of cards on members that meet, for the tests of rows. */
import {
  type Collection,
  defineCollection,
  defineSchema,
  type GossipStore,
  type Row,
  type Schema,
  typed,
} from '@gossipstore/core';
import { onTestFinished, vi } from 'vitest';
import type { LocalHost } from '../ts/hosts/engine/local-host.js';
import { openStores } from '../ts/stores/openings/registry.js';
import { meet, member } from './store.js';

export interface Card {
  title: string;
  notes: string;
  done: boolean;
  likes: number;
  tags: Set<string | number>;
  style: Record<string, unknown>;
  any: unknown;
}

export interface Member {
  readonly store: GossipStore;
  readonly cards: Collection<Card, Partial<Card>>;
}

export async function person(options?: { defaults: Partial<Card> }): Promise<Member> {
  const schema = options && defineSchema({ collections: { cards: defineCollection(typed<Card>(), options as never) } });
  const store: GossipStore = await member<Schema>({ schema });
  return { store, cards: store.collection('cards') as never };
}

/** Returns two members who both have the card `r`, and a function that lets them meet. */
export async function two(fields: Partial<Card> = { title: 'milk' }, options?: { defaults: Partial<Card> }) {
  const [ada, ben] = [await person(options), await person(options)];
  const sync = () => meet(ada.store, ben.store);
  await ada.cards.insertMany([{ id: 'r', ...fields }], { undoable: false });
  await sync();
  return { ada, ben, sync };
}

/** Returns the fields of a row, without the properties that every row has. */
export function fieldsOf<T>(row: Row<T> | undefined): object | undefined {
  if (!row) return undefined;
  const { id: _id, updatedAt: _at, updatedBy: _by, conflicts: _conflicts, ...fields } = row;
  return fields;
}

/** Returns the fields of the card `r`. */
export const card = async ({ cards }: Member) => fieldsOf(await cards.get('r'));

/** Returns the concurrent values of a field of the card `r`, sorted. */
export async function siblings({ cards }: Member, field: keyof Card): Promise<unknown[] | undefined> {
  return (await cards.get('r'))?.conflicts[field]?.map(({ value }) => value).sort();
}

/** Returns the host that passes the calls of a store to its engine. */
export function engineOf({ me }: { me: string }): LocalHost {
  return [...openStores().values()].find(({ host }) => host.state?.opened.me === me)?.host.local as LocalHost;
}

/** Moves the clock for the rest of the test. By default, so far that a new undo step begins. */
export async function skipTime(milliseconds = 1_000): Promise<void> {
  if (!vi.isMockFunction(Date.now)) onTestFinished(() => void vi.restoreAllMocks());
  const now = Date.now() + milliseconds;
  vi.spyOn(Date, 'now').mockReturnValue(now);
  // All calls of a turn have one time.
  await undefined;
}

/** Lets the nth write from now on fail, as on a full disk. */
export function refuseWrite(store: { me: string }, nth: number): void {
  const engine = engineOf(store);
  const call = engine.call.bind(engine);
  const refusal = { code: 'QuotaExceeded', message: 'the disk has no room for this write' };
  vi.spyOn(engine, 'call').mockImplementation((request) =>
    request.call === 'write' && --nth === 0 ? Promise.reject(refusal) : call(request),
  );
}
