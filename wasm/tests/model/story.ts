/** One story of the laws: random calls on rows of its own, and reads of the result. */
import type { Collection, GossipStore, Row, UndoResult } from '@gossipstore/core';
import type { Dice } from '../../../scripts/random.mjs';
import type { Internals } from '../../ts/stores/store/internals.js';
import { expectEqual, type Fields } from './model.js';
import { Tracers, tracersIn } from './tracers.js';
import { collectGarbage, PAGE, skipTime, type Tab, type World } from './world.js';

export const MEMBERS = [PAGE, 2, 3];
const MONTH_MS = 32 * 24 * 3_600_000;

/**
 * The first items of a long batch, nine of which are too large to share a transaction. From the
 * 17th item on, a batch with eight full transactions may put off encoding.
 */
const FILLERS = Array.from({ length: 16 }, (_, n) => ({ filler: `${n}`.padEnd(n < 9 ? 21_000 : 0) }));

/** A change of one field, and the part of its present values that the change may replace. */
type Change = [field: string, argument: () => unknown, replaces: (value: never) => unknown];

type Method = 'insert' | 'insertMany' | 'update' | 'updateMany' | 'upsert' | 'delete' | 'deleteMany';

const ALL = (value: unknown) => value;
const NOTHING = () => undefined;

export class Story {
  readonly name: string;
  readonly log: string[] = [];
  /** The written tracers that nobody has replaced. */
  readonly written = new Set<string>();
  checks = 0;
  readonly #world: World;
  readonly #dice: Dice;
  readonly #ids: string[];
  readonly #tracers = new Tracers();
  /** Whether the story reads through views, and collects garbage between its steps. */
  readonly #hasViews: boolean;
  readonly #subscriptions: (() => void)[];
  /** For each tab, the tracers of its last step if it can undo that, and the first row it read. */
  readonly #lastSteps = new Map<number, string[]>();
  /** The plain key that transactions write, and the rows that have made batches long. */
  readonly #key: string;
  readonly #fillerIds: string[] = [];
  readonly #oldRows = new Map<number, Row<Fields>>();

  constructor(world: World, name: string, dice: Dice) {
    this.name = name;
    this.#world = world;
    this.#dice = dice;
    this.#ids = [`${name} a`, `${name} a`, `${name} b`];
    this.#key = `${name} draft`;
    this.#hasViews = dice.chance(0.5);
    // A subscribed view survives the collector, and a write of its row takes another path.
    const subscribers = [...world.tabs.keys()].filter(() => this.#hasViews && dice.chance(0.3));
    const views = subscribers.map((tab) => this.#rows(tab).row(`${name} a`));
    this.#subscriptions = views.map((view) => view.subscribe(() => {}));
  }

  tab(tab: number): Tab {
    return this.#world.tabs[tab] as Tab;
  }

  /** Makes some writes that are one step of undo. */
  async step(tab: number): Promise<void> {
    const dice = this.#dice;
    await skipTime();
    // A step without any change would not be recorded.
    const draft = dice.pick([undefined, undefined, 'deleted', this.#tracers.word()]);
    if (draft) this.log.push(`${tab} writes the key: ${draft}`);
    await this.tab(tab).store.transaction((tx) => {
      void tx.collection('undo steps').upsert(`${tab}`, { n: dice.fraction() });
      if (draft === 'deleted') tx.delete(this.#key);
      else if (draft) tx.set(this.#key, draft);
    });
    const written = tracersIn(draft);
    for (let writes = dice.pick([1, 1, 2]); writes > 0; writes -= 1) written.push(...(await this.#write(tab)));
    this.#lastSteps.set(tab, written);
    if (dice.chance(0.1)) void this.#rows(tab).view({ limit: 1, count: true });
    if (this.#hasViews && dice.chance(0.04)) {
      this.log.push('garbage is collected');
      await collectGarbage();
    }
  }

  /** Makes one write as the last item of a long batch, which is a step of its own. */
  async writeInLongBatch(tab: number): Promise<void> {
    this.#lastSteps.set(tab, await this.#write(tab, { isBatch: true }));
  }

  async reverse(tab: number, direction: 'undo' | 'redo'): Promise<UndoResult> {
    this.log.push(`${tab} calls ${direction}`);
    return this.tab(tab).store[direction]();
  }

  /** An undo removes the values of its own step, or says where they stay. It removes no others. */
  async undoLastStep(tab: number): Promise<void> {
    const written = this.#lastSteps.get(tab);
    if (!written) return;
    this.#lastSteps.delete(tab);
    for (const tracer of written) this.written.delete(tracer);
    const { kept } = await this.reverse(tab, 'undo');
    this.log.push(`it keeps ${JSON.stringify(kept)}`);
    const isKept = (id: unknown, field?: string) => kept.some((one) => one.id === id && (one.field ?? field) === field);
    const rows = (await Promise.all([...new Set(this.#ids)].map((id) => this.#stored(tab, id)))).flat();
    const values = rows.map((row) => Object.entries(row).filter(([field]) => !isKept(row.id, field)));
    const drafts = isKept(this.#key) ? [] : (await this.tab(tab).store.getSiblings(this.#key)).values;
    const left = tracersIn([values, drafts.map(({ value }) => value)]).filter((tracer) => written.includes(tracer));
    this.expect(left.join(', '), '', 'the list of values that an undo has left without saying so');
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
    const saved = isBatch ? this.#updateInLongBatch(tab, row.id, values) : rows.form(row).save(values);
    await ignoring(['NoSuchRow', 'InvalidOptions'], saved);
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

  /** Returns the rows and the key as the application reads them. */
  async state(tab: number): Promise<unknown> {
    const { store } = this.tab(tab);
    const rows = (await this.#read(tab)).map(({ updatedAt: _at, updatedBy: _by, ...fields }) => describe(fields));
    return [...rows, describe(await (this.#hasViews ? store.view(this.#key).ready : store.get(this.#key)))];
  }

  /** Returns the written tracers that are neither shown nor listed as a conflict. */
  async lost(tab: number): Promise<string[]> {
    const found = tracersIn([(await this.#read(tab)).map(valuesOf), await this.#listed(tab)]);
    return [...this.written].filter((tracer) => !found.includes(tracer));
  }

  expect(actual: unknown, expected: unknown, what: string): void {
    this.checks += 1;
    expectEqual(actual, expected, what);
  }

  async end(): Promise<void> {
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    await this.settle();
    await this.#rows(PAGE).deleteMany([...this.#ids, ...this.#fillerIds]);
  }

  /**
   * Reads the rows by a query or a view. Equal views are shared, so this one has followed the
   * writes since an earlier read, unless the garbage collector has taken it meanwhile.
   */
  async #read(tab: number): Promise<readonly Row<Fields>[]> {
    const query = { where: { id: { startsWith: `${this.name} ` } } };
    // The query also lets a follower catch up with its leader.
    const found = await this.#rows(tab).find(query);
    return this.#hasViews && this.#dice.chance(0.8) ? this.#rows(tab).view(query).ready : found;
  }

  /** Returns the shown and the listed values of a row. */
  async #stored(tab: number, id: string): Promise<Fields[]> {
    const shown = await this.#rawRows(tab).find({ where: { id } });
    return [...shown.map(valuesOf), ...(await this.#listed(tab)).filter((row) => row.id === id)];
  }

  /** Returns each value that `conflicts` lists, as a row with one field. */
  async #listed(tab: number): Promise<Fields[]> {
    const conflicts = (await this.#rawRows(tab).conflicts()).filter(({ id }) => this.#ids.includes(id));
    return conflicts.flatMap(({ id, fields }) =>
      Object.entries(fields).flatMap(([field, siblings = []]) => siblings.map(({ value }) => ({ id, [field]: value }))),
    );
  }

  /** Makes one call, and returns the tracers that it has written. */
  async #write(tab: number, { isBatch = false } = {}): Promise<string[]> {
    const [dice, rows] = [this.#dice, this.#rows(tab)];
    const id = dice.pick(this.#ids);
    const had = await this.#stored(tab, id);
    if (dice.chance(0.3)) await (this.#hasViews ? this.#read(tab) : rows.get(id));
    const exists = (await rows.count({ where: { id } })) > 0;
    const single = dice.pick(exists ? [...Array(6).fill('update'), 'delete'] : ['insert', 'insert', 'upsert']);
    const batch = exists ? dice.pick(['updateMany', 'updateMany', 'deleteMany'] as const) : 'insertMany';
    const method: Method = isBatch ? batch : single;
    const isInsert = method === 'insert' || method === 'insertMany';
    const isDelete = method === 'delete' || method === 'deleteMany';
    const changes = Array.from({ length: isInsert ? 4 : 1 }, () => this.#change(tab, isInsert));
    const fields = isDelete ? {} : Object.fromEntries(changes.map(([field, make]) => [field, make()]));
    this.log.push(`${tab} calls ${method} of ${id} ${describe(fields).slice(0, 300)}`);
    // An operator may not suit the type of its field.
    if (!(await ignoring(['InvalidRow', 'NotACounter'], this.#call(tab, method, id, fields)))) return [];
    const replaced = (row: Fields) => changes.map(([field, , replaces]) => replaces(row[field] as never));
    for (const tracer of tracersIn(isDelete ? had : had.map(replaced))) this.written.delete(tracer);
    const written = tracersIn(fields);
    for (const tracer of written) this.written.add(tracer);
    return written;
  }

  #call(tab: number, method: Method, id: string, fields: Fields): Promise<unknown> {
    const rows = this.#rows(tab);
    switch (method) {
      case 'delete':
        return rows.delete(id);
      case 'deleteMany':
        return rows.deleteMany([id]);
      case 'insert':
        return rows.insert({ ...fields, id });
      case 'insertMany': {
        const inserted = withExpiredTimeSlices(() => rows.insertMany([...FILLERS, { ...fields, id }]));
        return inserted.then((ids) => this.#fillerIds.push(...ids.slice(0, -1)));
      }
      case 'updateMany':
        return this.#updateInLongBatch(tab, id, fields);
      default:
        return rows[method](id, fields);
    }
  }

  #updateInLongBatch(tab: number, id: string, fields: Fields): Promise<void> {
    // A batch without any change would not be a step.
    const updates = [...FILLERS, { filler: this.#dice.fraction() }, fields].map((changes) => [id, changes] as const);
    return withExpiredTimeSlices(() => this.#rows(tab).updateMany(updates));
  }

  #change(tab: number, isWhole: boolean): Change {
    const dice = this.#dice;
    const { add, assign, increment, remove } = this.tab(tab).core;
    // Above 256 bytes, an initial value does not stay in the head of its row.
    const word = () => this.#tracers.word().padEnd(dice.chance(0.3) ? 300 : 0);
    // The first field of each pair has a default.
    const [counter, object, set] = [
      ['stock', 'likes'],
      ['style', 'cover'],
      ['labels', 'tags'],
    ].map((fields) => dice.pick(fields)) as [string, string, string];
    const property = dice.pick(['color', 'font']);
    const ofProperty = (value: Fields | undefined) => value?.[property];
    // Small numbers are no tracers, but they make equal values and sums of 0.
    const wholes: Change[] = [
      ['title', word, ALL],
      ['title', word, ALL],
      [counter, () => (dice.chance(0.5) ? this.#tracers.number() : dice.below(4)), ALL],
      [object, () => ({ color: word(), font: word() }), ALL],
      [set, () => new Set([word(), 'x']), ALL],
    ];
    const others: Change[] = [
      [dice.pick(['title', counter, object, set]), () => undefined, ALL],
      [dice.pick([object, set]), word, ALL],
      [counter, () => increment(dice.pick([1, 1, -1, 5])), NOTHING],
      [counter, () => increment(this.#tracers.amount()), NOTHING],
      [counter, () => increment(this.#tracers.amount()), NOTHING],
      [object, () => assign({ [property]: word() }), ofProperty],
      [object, () => assign({ [property]: word() }), ofProperty],
      [object, () => assign({ [property]: undefined }), ofProperty],
      [set, () => add(dice.pick([word(), 'x'])), NOTHING],
      [set, () => remove(dice.pick(['x', 'new'])), NOTHING],
    ];
    return dice.pick(isWhole ? wholes : [...wholes, ...others]);
  }

  /** Reads past the collection of the app, so that its next update counts no conflict as read. */
  #rawRows(tab: number) {
    return (this.tab(tab).store as GossipStore & { internals: Internals }).internals.collections.raw('laws');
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

function valuesOf({ conflicts: _, updatedAt: _at, updatedBy: _by, ...values }: Row<Fields>): Fields {
  return values;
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
