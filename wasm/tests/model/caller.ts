/** The random calls of one tab in one round. Each is applied to the model when it is made. */
import type { Dice } from '../../../scripts/random.mjs';
import type { Client, Scene } from './client.js';
import { type Change, describe, encoded, expectEqual, type Fields } from './model.js';
import { FIELDS, type Plan } from './plan.js';
import { changesOf, fieldsOf, fieldValue, mergingChangeOf, orFile, queryOf } from './values.js';
import { LONG_SKIP_MS } from './world.js';

/** Makes a call. If it returns a promise, the next call waits for that. */
type Call = () => unknown;

export class Caller {
  readonly #tab: number;
  readonly #client: Client;
  readonly #scene: Scene;
  readonly #plan: Plan;
  readonly #dice: Dice;
  readonly #pending: Promise<unknown>[] = [];
  /** The rows with writes that views may show only when they resolve. */
  readonly #lateRows = new Set<string>();
  /** The calls so far, for the report of a difference. */
  readonly log: string[] = [];

  constructor(tab: number, client: Client, scene: Scene, dice: Dice) {
    this.#tab = tab;
    this.#client = client;
    this.#scene = scene;
    this.#plan = scene.plan as Plan;
    this.#dice = dice;
  }

  /** Makes calls, mostly without awaiting them. Resolves when all have settled. */
  async run(count: number): Promise<void> {
    const dice = this.#dice;
    const calls = [...this.#undoableCalls(), ...this.#undoableCalls(), ...this.#otherCalls()];
    for (let n = 0; n < count; n += 1) {
      const call = dice.pick(calls)();
      if (call) await call;
      else await this.#pause();
    }
    await this.#settle();
  }

  /**
   * Writes rows and a key that expire at the second long skip, and renews or changes some.
   * Returns a function that lets them expire in the model.
   */
  async expire(): Promise<() => void> {
    const { model, name } = this.#scene;
    const { store, rows } = this.#client;
    const [dice, ttl, key] = [this.#dice, 1.9 * LONG_SKIP_MS, this.#plan.ownKeys[this.#tab] as string];
    const ids = [...new Set([this.#ownRow(), this.#ownRow()])];
    const expiring = ids.filter((id) => !model.rows.has(id));
    for (const id of ids) {
      const fields = fieldsOf(dice);
      model.insert(id, this.#storedFields(fields));
      this.#lateRows.add(id);
      this.#expect(`insert ${id} with a ttl`, rows.insert({ ...fields, id }, { ttl, ifMissing: true }), { id });
      if (dice.chance(0.5)) this.#write('update', id, changesOf(dice, FIELDS));
    }
    const ttls = [ttl, dice.pick([ttl, undefined, 1e9])];
    for (const ttl of ttls) {
      model.keys.set(key, orFile(dice, ttl ?? null));
      this.#expect(`write ${key} for ${ttl} ms`, store.set(`${name}/${key}`, model.keys.get(key), { ttl }));
    }
    await this.#settle();
    return () => {
      for (const id of expiring) model.rows.delete(id);
      if (ttls[1] === ttl) model.keys.delete(key);
    };
  }

  /**
   * Makes calls as one undo step, undoes them, and perhaps redoes them. The clock must stand still
   * meanwhile.
   */
  async undo(): Promise<void> {
    const { store } = this.#client;
    const dice = this.#dice;
    const restoreBefore = this.#snapshot();
    // A step without any change would not be recorded.
    this.#expect('a first change', store.collection('undo steps').upsert(`${this.#tab}`, { n: dice.fraction() }));
    for (let count = dice.below(5); count > 0; count -= 1) await (dice.pick(this.#undoableCalls())() ?? this.#pause());
    const restoreAfter = this.#snapshot();
    for (const [direction, restore] of [
      ['undo', restoreBefore],
      ['redo', restoreAfter],
      ['undo', restoreBefore],
    ] as const) {
      for (const id of this.#scene.model.rows.keys()) this.#lateRows.add(id);
      for (const id of this.#plan.ownRows[this.#tab] ?? []) this.#lateRows.add(id);
      restore();
      this.#expect(direction, store[direction](), { outcome: 'complete', kept: [] });
      this.#get();
      if (dice.chance(0.5)) break;
    }
    await this.#settle();
  }

  #undoableCalls(): Call[] {
    const dice = this.#dice;
    const update = () => this.#write('update', this.#ownRow(), changesOf(dice, FIELDS));
    return [
      update,
      update,
      () => this.#write('upsert', this.#ownRow(), changesOf(dice, FIELDS)),
      () => this.#insert(),
      () => this.#delete(),
      () => this.#updateByFunction(),
      () => this.#updateOwnField(),
      () => this.#transact(),
      () => this.#writeKey(),
      () => this.#get(),
    ];
  }

  #otherCalls(): Call[] {
    const merge = () => {
      const row = this.#dice.pick(this.#plan.sharedRows);
      if (row) this.#write('update', row.id, [mergingChangeOf(this.#dice, this.#tab)]);
    };
    return [
      merge,
      merge,
      merge,
      merge,
      () => this.#writeMany(),
      () => this.#find(),
      () => this.#transfer(),
      () => this.#refused(),
      () => this.#saveForm(),
    ];
  }

  #write(method: 'update' | 'upsert', id: string, changes: readonly Change[]): void {
    const { model } = this.#scene;
    const isMissing = method === 'update' && !model.rows.has(id);
    if (!isMissing) model.upsert(id, this.#stored(changes, model.get(id)));
    const call = () => this.#client.rows[method](id, this.#argument(changes));
    this.#shown(id, () =>
      this.#expect(`${method} ${id} ${changes.map(describeChange)}`, call(), isMissing ? 'NoSuchRow' : undefined),
    );
  }

  #insert(): void {
    const [id, fields] = [this.#ownRow(), fieldsOf(this.#dice)];
    // Views that do not hold the row cannot know whether the insert does anything.
    const ifMissing = this.#dice.chance(0.5);
    if ((ifMissing || this.#scene.model.rows.has(id)) && !this.#client.shows(id)) this.#lateRows.add(id);
    const expected = this.#scene.model.rows.has(id) && !ifMissing ? 'RowExists' : { id };
    this.#scene.model.insert(id, this.#storedFields(fields));
    this.#expect(
      `insert ${describe({ id, ...fields }, FIELDS)}`,
      this.#client.rows.insert({ ...fields, id }, { ifMissing }),
      expected,
    );
    if (!this.#lateRows.has(id)) this.#client.checkShown(id, FIELDS);
  }

  #delete(): void {
    const id = this.#ownRow();
    this.#scene.model.rows.delete(id);
    this.#expect(`delete ${id}`, this.#client.rows.delete(id));
    this.#client.checkShown(id, FIELDS);
  }

  #updateByFunction(): void {
    const { model } = this.#scene;
    const id = this.#ownRow();
    const change = ({ likes, title }: Fields) => ({ likes: ((likes as number) % 100) * 2 + 1, any: title });
    const row = model.get(id);
    if (row)
      model.upsert(
        id,
        Object.entries(change(row)).map(([field, value]) => [field, 'set', value]),
      );
    this.#lateRows.add(id);
    this.#expect(`update ${id} by a function`, this.#client.rows.update(id, change), row ? undefined : 'NoSuchRow');
  }

  /**
   * Opens a form, makes another call, and saves. In a shared row, other tabs write meanwhile, too.
   * The save must change no field but the edited one.
   */
  async #saveForm(): Promise<void> {
    const { model } = this.#scene;
    const dice = this.#dice;
    const id = dice.pick([this.#ownRow(), ...this.#plan.sharedRows.map(({ id }) => id)]);
    const [field, other] = [0, 1].map(() => dice.pick(this.#plan.fieldsOf(this.#tab, id)));
    const value = field === 'title' ? `form ${dice.fraction()}` : dice.below(2 ** 30);
    const changes = changesOf(dice, [other ?? 'any']);
    const opened = await this.#client.rows.get(id);
    if (!opened || !field || ['tags', 'style'].includes(field)) return;
    const form = this.#client.rows.form(opened);
    this.#write('update', id, changes);
    await this.#pause();
    model.upsert(id, [[field, 'set', value]]);
    const save = () => form.save({ ...opened, [field]: value });
    this.#shown(id, () => this.#expect(`save a form of ${id} with ${field} ${value}`, save()));
  }

  #updateOwnField(): void {
    const row = this.#dice.pick(this.#plan.sharedRows);
    const fields = row ? this.#plan.fieldsOf(this.#tab, row.id) : [];
    if (fields.length > 0) this.#write('update', row.id, changesOf(this.#dice, fields));
  }

  /** A transaction that reads takes effect at its commit, so it is awaited. */
  #transact(): Promise<unknown> | undefined {
    const { model } = this.#scene;
    const { store, rows } = this.#client;
    const [deleted, changed, changes] = [this.#ownRow(), this.#ownRow(), changesOf(this.#dice, FIELDS)];
    const [isReading, isFailing] = [this.#dice.chance(0.3), this.#dice.chance(0.2)];
    const before = describe(model.get(changed), FIELDS);
    if (!isFailing) model.rows.delete(deleted);
    if (!isFailing) model.upsert(changed, this.#stored(changes, model.get(changed)));
    for (const id of [deleted, changed]) this.#lateRows.add(id);
    const committed = store.transaction((tx) => {
      const inside = tx.collection(rows.name);
      const write = () => {
        inside.delete(deleted);
        void inside.upsert(changed, this.#argument(changes));
        if (isFailing) void inside.update('missing', { likes: 1 });
      };
      if (!isReading) return write();
      return inside.get(changed).then((row) => {
        expectEqual(describe(row, FIELDS), before, 'a row in a transaction');
        write();
      });
    });
    const name = `transaction ${isReading ? 'that reads' : ''}: delete ${deleted}, upsert ${changed} ${changes.map(describeChange)}`;
    const checked = this.#expect(name, committed, isFailing ? 'NoSuchRow' : undefined);
    return isReading ? checked : undefined;
  }

  #writeKey(): void {
    const { model, name } = this.#scene;
    const { store } = this.#client;
    const key = this.#plan.ownKeys[this.#tab] as string;
    const [path, before, value] = [
      `${name}/${key}`,
      model.keys.get(key),
      orFile(this.#dice, fieldValue(this.#dice, 'rank')),
    ];
    const wrap = (old: unknown) => [typeof old];
    const isUpdate = this.#dice.chance(0.3);
    this.#expect(`get ${key}`, store.get(path).then(encoded), encoded(before));
    model.keys.set(key, isUpdate ? wrap(before) : value);
    const written = isUpdate
      ? store.update(path, wrap)
      : value === undefined
        ? store.delete(path)
        : store.set(path, value);
    this.#expect(`write ${key} ${encoded(model.keys.get(key))}`, written);
  }

  #writeMany(): void {
    const { model } = this.#scene;
    const { rows } = this.#client;
    const dice = this.#dice;
    const ids = (this.#plan.ownRows[this.#tab] ?? []).filter(() => dice.chance(0.7));
    for (const id of ids) this.#lateRows.add(id);
    const kind = dice.below(3);
    if (kind === 0) {
      const entries = ids.map((id) => [id, fieldsOf(dice)] as const);
      for (const [id, fields] of entries) model.insert(id, this.#storedFields(fields));
      this.#expect(
        `insertMany ${ids}`,
        rows.insertMany(
          entries.map(([id, fields]) => ({ ...fields, id })),
          { ifMissing: true },
        ),
        ids,
      );
    } else if (kind === 1) {
      const entries = ids.filter((id) => model.rows.has(id)).map((id) => [id, changesOf(dice, FIELDS)] as const);
      for (const [id, changes] of entries) model.upsert(id, this.#stored(changes, model.get(id)));
      this.#expect(`updateMany ${ids}`, rows.updateMany(entries.map(([id, changes]) => [id, this.#argument(changes)])));
    } else {
      for (const id of ids) model.rows.delete(id);
      this.#expect(`deleteMany ${ids}`, rows.deleteMany(ids));
    }
  }

  #get(): void {
    const id = this.#ownRow();
    const row = this.#client.rows.get(id).then((row) => describe(row, FIELDS));
    this.#expect(`get ${id}`, row, describe(this.#scene.model.get(id), FIELDS));
  }

  #find(): void {
    if (this.#dice.chance(0.2)) this.#client.addView(this.#dice);
    const query = queryOf(this.#dice);
    const isOwn = ({ id }: Fields) => this.#plan.ownRows[this.#tab]?.includes(id as string);
    const own = (rows: readonly Fields[]) => rows.filter(isOwn).map((row) => describe(row, FIELDS));
    this.#expect(
      'find',
      this.#client.rows.find({ ...query.options, offset: undefined, limit: undefined }).then(own),
      own(this.#scene.model.find(query)),
    );
  }

  #transfer(): void {
    const { store } = this.#client;
    const { name } = this.#scene;
    const n = this.#dice.fraction();
    if (this.#plan.ownKeys[this.#tab] !== 'k0') return;
    const committed = store.transaction((tx) => {
      tx.set(`${name}/transfer`, n);
      void tx.collection(`${name} transfers`).upsert('last', { n });
    });
    this.#expect('transfer', committed);
  }

  #refused(): void {
    const { rows, hasSchema } = this.#client;
    const refused = rows.upsert(this.#ownRow(), { likes: 1, title: hasSchema ? 5 : Symbol() });
    this.#expect('a refused upsert', refused, hasSchema ? 'InvalidRow' : 'ValueNotStorable');
  }

  /** Makes a write. If a view holds its row, all views must show it when the call returns. */
  #shown(id: string, write: () => void): void {
    if (!this.#client.shows(id)) this.#lateRows.add(id);
    write();
    if (!this.#lateRows.has(id)) this.#client.checkShown(id, this.#plan.fieldsOf(this.#tab, id));
  }

  /** @param expected the result of the call, or the code of its error */
  #expect(name: string, call: Promise<unknown>, expected?: unknown): Promise<unknown> {
    const index = this.log.push(name);
    const checked = call
      .catch((error) => error.code ?? error.message)
      .then((result) => expectEqual(result, expected, `the result of call ${index} of tab ${this.#tab}`))
      .catch((error) => this.#scene.errors.push(error));
    this.#pending.push(checked);
    return checked;
  }

  #pause(): Promise<unknown> | undefined {
    const pauses = [() => this.#settle(), () => this.#dice.pick(this.#pending), () => scheduler.postTask(() => {})];
    return this.#dice.chance(0.25) ? this.#dice.pick(pauses)() : undefined;
  }

  async #settle(): Promise<void> {
    this.log.push('await all');
    await Promise.all(this.#pending.splice(0));
  }

  /** Returns a function that puts the rows and fields of this tab back into the model. */
  #snapshot(): () => void {
    const { model } = this.#scene;
    const rows = new Map(model.rows);
    return () => {
      for (const id of this.#plan.ownRows[this.#tab] ?? []) {
        model.rows.delete(id);
        if (rows.has(id)) model.insert(id, rows.get(id) as Fields);
      }
      for (const { id } of this.#plan.sharedRows) {
        model.upsert(
          id,
          this.#plan.fieldsOf(this.#tab, id).map((field) => [field, 'set', rows.get(id)?.[field]]),
        );
      }
    };
  }

  #ownRow(): string {
    return this.#dice.pick(this.#plan.ownRows[this.#tab]?.slice(0, 3) ?? []);
  }

  #argument(changes: readonly Change[]): Fields {
    const { core } = this.#client;
    return Object.fromEntries(
      changes.map(([field, kind, value]) => [
        field,
        kind === 'set' ? value : (core[kind] as (value: unknown) => unknown)(value),
      ]),
    );
  }

  /** Returns the changes as the schema lets them be stored. A value that the row shows stays. */
  #stored(changes: readonly Change[], row?: Fields): Change[] {
    const isTrimmed = (field: string) => field === 'title' && this.#client.hasSchema;
    return changes.map(([field, kind, value]) => [
      field,
      kind,
      isTrimmed(field) && value !== row?.title ? (value as string | undefined)?.trim() : value,
    ]);
  }

  #storedFields(fields: Fields): Fields {
    const changes = this.#stored(Object.entries(fields).map(([field, value]) => [field, 'set', value]));
    return Object.fromEntries(changes.map(([field, , value]) => [field, value]));
  }
}

function describeChange([field, kind, argument]: Change): string {
  return `${field} ${kind} ${encoded(argument)}`;
}

declare const scheduler: { postTask(task: () => void): Promise<void> };
