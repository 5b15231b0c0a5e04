/** One story of the laws: random calls on rows of its own, and reads of the result. */
import type { Collection, GossipStore, Row } from '@gossipstore/core';
import type { Dice } from '../../../scripts/random.mjs';
import type { Internals } from '../../ts/store/internals.js';
import { expectEqual, type Fields } from './model.js';
import { collectGarbage, PAGE, skipTime, type Tab, type World } from './world.js';

export const MEMBERS = [PAGE, 2, 3];
const MONTH_MS = 32 * 24 * 3_600_000;

/** Each of these fills a transaction of a batch, so that a few rows make a long batch. */
const FILLER = ' '.repeat(41_000);

/** A change of one field, and the part of its present values that the change may replace. */
type Change = [field: string, argument: unknown, replaces: (value: never) => unknown];

const ALL = (value: unknown) => value;
const NOTHING = () => undefined;

export class Story {
  readonly name: string;
  readonly log: string[] = [];
  /** The written words that nobody has replaced. Each is unique, and stands for one value. */
  readonly words = new Set<string>();
  checks = 0;
  readonly #world: World;
  readonly #dice: Dice;
  readonly #ids: string[];
  #lastWord = 0;
  /** For each tab, the words of its last step if it can undo that, and the first row it read. */
  readonly #lastSteps = new Map<number, string[]>();
  readonly #oldRows = new Map<number, Row<Fields>>();

  constructor(world: World, name: string, dice: Dice) {
    this.name = name;
    this.#world = world;
    this.#dice = dice;
    this.#ids = [`${name} a`, `${name} a`, `${name} b`];
  }

  tab(tab: number): Tab {
    return this.#world.tabs[tab] as Tab;
  }

  /** Makes some writes that are one step of undo. */
  async step(tab: number): Promise<void> {
    const dice = this.#dice;
    await skipTime();
    // A step without any change would not be recorded.
    await this.tab(tab).store.collection('undo steps').upsert(`${tab}`, { n: dice.fraction() });
    const written: string[] = [];
    for (let writes = dice.pick([1, 1, 2]); writes > 0; writes -= 1) written.push(...(await this.#write(tab)));
    this.#lastSteps.set(tab, written);
    if (dice.chance(0.1)) void this.#rows(tab).view({ limit: 1, count: true });
    if (dice.chance(0.01)) await collectGarbage();
  }

  async reverse(tab: number, direction: 'undo' | 'redo'): Promise<void> {
    this.log.push(`${tab} calls ${direction}`);
    await this.tab(tab).store[direction]();
  }

  /** An undo may remove the values of its own step, and no others. */
  async undoLastStep(tab: number): Promise<void> {
    for (const word of this.#lastSteps.get(tab) ?? []) this.words.delete(word);
    if (this.#lastSteps.delete(tab)) await this.reverse(tab, 'undo');
  }

  /** Changes the plain counter of the story, which may also hold a text. */
  async count(tab: number): Promise<void> {
    const { store } = this.tab(tab);
    const write = this.#dice.pick([
      () => store.increment(this.name, 5).catch(() => store.delete(this.name)),
      () => store.increment(this.name, -2).catch(() => store.delete(this.name)),
      () => store.set(this.name, 'text'),
    ]);
    await write();
  }

  /**
   * Saves one field of a row that was read long ago, with all its other old values. A form must
   * leave those alone. A long batch must do the same, or refuse the copy.
   */
  async saveOldRow(tab: number): Promise<void> {
    const rows = this.#rows(tab);
    const row = this.#oldRows.get(tab) ?? (await rows.get(this.#dice.pick(this.#ids)));
    if (!row) return;
    const isFirst = !this.#oldRows.has(tab);
    this.#oldRows.set(tab, row);
    if (isFirst) return;
    this.#lastSteps.delete(tab);
    const values = { ...row, saved: this.#dice.fraction() };
    const isBatch = this.#dice.chance(0.5);
    this.log.push(`${tab} saves an old copy of ${row.id} by ${isBatch ? 'a long batch' : 'a form'}`);
    const fillers = Array.from({ length: 20 }, (_, n) => [row.id, { filler: n + FILLER }] as const);
    const save = () => (isBatch ? rows.updateMany([...fillers, [row.id, values]]) : rows.form(row).save(values));
    await ignoring(['NoSuchRow', 'InvalidOptions'], withExpiredTimeSlices(save));
  }

  /** Lets a month pass, in which each device runs alone with what it knows. */
  async stayAway(): Promise<void> {
    this.log.push('a month passes');
    await skipTime(MONTH_MS);
    for (const tab of MEMBERS) await this.tab(tab).store.set(`visit ${tab}`, Date.now());
  }

  async meet(one: number, other: number): Promise<void> {
    this.log.push(`${one} meets ${other}`);
    await this.#world.meet(one, other);
  }

  async settle(): Promise<void> {
    for (const other of [2, 3, 2]) await this.meet(PAGE, other);
  }

  /** Returns the rows as the application reads them. */
  async state(tab: number): Promise<unknown> {
    const rows = await this.#rows(tab).find({ where: { id: { startsWith: `${this.name} ` } } });
    return rows.map(({ updatedAt: _at, updatedBy: _by, ...fields }) => describe(fields));
  }

  /**
   * Returns the shown and the listed values of each field. They are read past the application's
   * collection, so that its next update does not count them as read.
   */
  async stored(tab: number, id?: string): Promise<Fields[]> {
    const rows = (this.tab(tab).store as GossipStore & { internals: Internals }).internals.collections.raw('laws');
    const listed = (await rows.conflicts()).flatMap(({ id, fields }) =>
      Object.entries(fields).flatMap(([field, siblings = []]) => siblings.map(({ value }) => ({ id, [field]: value }))),
    );
    const shown = (await rows.find()).map(({ conflicts: _, updatedBy: _by, ...fields }) => fields);
    return [...shown, ...listed].filter((row) => id === undefined || row.id === id);
  }

  expect(actual: unknown, expected: unknown, what: string): void {
    this.checks += 1;
    expectEqual(actual, expected, what);
  }

  async end(): Promise<void> {
    await this.settle();
    await this.#rows(PAGE).deleteMany(this.#ids);
  }

  /** Makes one call, and returns the words that it has written. */
  async #write(tab: number): Promise<string[]> {
    const [dice, rows] = [this.#dice, this.#rows(tab)];
    const id = dice.pick(this.#ids);
    const had = await this.stored(tab, id);
    if (dice.chance(0.3)) await rows.get(id);
    const exists = (await rows.count({ where: { id } })) > 0;
    const method = dice.pick(exists ? [...Array(6).fill('update'), 'delete'] : ['insert', 'insert', 'upsert']);
    const changes = Array.from({ length: method === 'insert' ? 4 : 1 }, () => this.#change(tab, method === 'insert'));
    const fields = Object.fromEntries(changes.map(([field, argument]) => [field, argument]));
    this.log.push(`${tab} calls ${method} of ${id} ${method === 'delete' ? '' : describe(fields).slice(0, 300)}`);
    const call = () => (method === 'insert' ? rows.insert({ ...fields, id }) : rows[method as 'update'](id, fields));
    // An operator may not suit the type of its field.
    if (!(await ignoring(['InvalidRow', 'NotACounter'], method === 'delete' ? rows.delete(id) : call()))) return [];
    const replaced = (row: Fields) => changes.map(([field, , replaces]) => replaces(row[field] as never));
    for (const word of wordsIn(method === 'delete' ? had : had.map(replaced))) this.words.delete(word);
    const written = method === 'delete' ? [] : wordsIn(fields);
    for (const word of written) this.words.add(word);
    return written;
  }

  #change(tab: number, isWhole: boolean): Change {
    const dice = this.#dice;
    const { add, assign, increment, remove } = this.tab(tab).core;
    // Above 256 bytes, an initial value does not stay in the head of its row.
    const word = () => `w${++this.#lastWord}w`.padEnd(dice.chance(0.3) ? 300 : 0);
    // The first field of each pair has a default.
    const [counter, object, set] = [
      ['stock', 'likes'],
      ['style', 'cover'],
      ['labels', 'tags'],
    ].map((fields) => dice.pick(fields)) as [string, string, string];
    const property = dice.pick(['color', 'font']);
    const ofProperty = (value: Fields | undefined) => value?.[property];
    const wholes: Change[] = [
      ['title', word(), ALL],
      ['title', word(), ALL],
      [counter, dice.below(4), ALL],
      [object, { color: word(), font: word() }, ALL],
      [set, new Set([word(), 'x']), ALL],
    ];
    const others: Change[] = [
      [dice.pick(['title', counter, object, set]), undefined, ALL],
      [dice.pick([object, set]), word(), ALL],
      [counter, increment(dice.pick([1, -1, 5])), NOTHING],
      [counter, increment(1), NOTHING],
      [object, assign({ [property]: word() }), ofProperty],
      [object, assign({ [property]: word() }), ofProperty],
      [object, assign({ [property]: undefined }), ofProperty],
      [set, add(dice.pick([word(), 'x'])), NOTHING],
      [set, remove(dice.pick(['x', 'new'])), NOTHING],
    ];
    return dice.pick(isWhole ? wholes : [...wholes, ...others]);
  }

  #rows(tab: number): Collection<Fields> {
    return this.tab(tab).store.collection<Fields>('laws');
  }
}

/** Returns a text that is equal for equal values, also if they come from different pages. */
function describe(value: unknown): string {
  const text = JSON.stringify(value, (_, part) => {
    if (part?.[Symbol.toStringTag] === 'Set') return { set: [...part].sort() };
    return part?.constructor?.name === 'Object' ? Object.fromEntries(Object.entries(part).sort()) : (part ?? null);
  });
  return text.replace(/ {2,}/g, '…');
}

export function wordsIn(value: unknown): string[] {
  return describe(value).match(/w\d+w/g) ?? [];
}

/** Returns whether a call has succeeded. It may fail with these codes. */
function ignoring(codes: readonly string[], call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    (error) => (codes.includes(error.code) ? false : Promise.reject(error)),
  );
}

/** Makes a call as on a slow device, where a long batch puts off encoding its later items. */
function withExpiredTimeSlices<T>(call: () => T): T {
  let time = performance.now();
  Object.assign(performance, { now: () => (time += 1_000) });
  try {
    return call();
  } finally {
    Reflect.deleteProperty(performance, 'now');
  }
}
