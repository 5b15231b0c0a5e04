/** One tab's collection and views in one schedule, with assertions against the model. */
import type { Collection, GossipStore, ListView, Row, RowsView, View } from '@gossipstore/core';
import type { Dice } from '../../../scripts/random.mjs';
import {
  compare,
  describe,
  encoded,
  expectEqual,
  type Fields,
  isFile,
  type Model,
  type ModelQuery,
  orderOf,
} from './model.js';
import { FIELDS, type Plan } from './plan.js';
import { queryOf } from './values.js';
import type { Tab } from './world.js';

/** Shared state of all clients in a schedule. */
export interface Scene {
  /** Names the collection, and is the prefix of the keys. */
  readonly name: string;
  readonly model: Model;
  /** Takes the errors of subscribers and of calls that are not awaited. */
  readonly errors: unknown[];
  /** The plan of the round in progress. */
  plan: Plan | undefined;
  /** A restore may take several transactions. */
  isRestoring?: boolean;
}

const describeAll = (rows: readonly Fields[]) => rows.map((row) => describe(row, FIELDS));

export class Client {
  readonly core: Tab['core'];
  readonly store: GossipStore;
  readonly hasSchema: boolean;
  readonly rows: Collection<Fields>;
  readonly keys: ListView<ReadonlyMap<string, unknown>, unknown>;
  readonly #scene: Scene;
  readonly #views: { readonly query: ModelQuery; readonly view: RowsView<Fields>; readonly grown: unknown }[] = [];
  readonly #groups: {
    readonly query: ModelQuery;
    readonly field: string;
    readonly view: View<ReadonlyMap<unknown, number>>;
  }[] = [];
  readonly #subscriptions: (() => void)[] = [];

  constructor({ core, store, validated }: Tab, scene: Scene, dice: Dice) {
    this.core = core;
    this.store = store;
    this.#scene = scene;
    this.hasSchema = validated.has(scene.name);
    this.rows = store.collection<Fields>(scene.name);
    this.keys = store.view({ prefix: `${scene.name}/k`, limit: 2 });
    this.#subscriptions.push(this.keys.subscribe(() => {}));
    for (let count = dice.below(3); count > 0; count -= 1) this.addView(dice);
    this.#watchTransfers();
  }

  addView(dice: Dice): void {
    const query = queryOf(dice);
    const { limit } = query.options;
    // A view that has grown is like one with the larger limit. An own filter keeps it from being
    // shared.
    const more = limit !== undefined && dice.chance(0.3) ? 1 + dice.below(limit) : 0;
    const filter = more > 0 ? (row: Row<Fields>) => query.options.filter?.(row) ?? true : query.options.filter;
    const view = this.rows.view({ ...query.options, filter, limit: limit && limit - more, count: query.hasTotal });
    const grown = more > 0 ? view.ready.then(() => view.loadMore(more)) : undefined;
    grown?.catch(() => {});
    const copy = new Map<string, Fields>();
    const likes = new Map<object, number>();
    this.#views.push({ query, view, grown });
    const field = dice.pick(['group', 'tags', 'likes']);
    if (dice.chance(0.3))
      this.#groups.push({ query, field, view: this.rows.groups(field, { where: query.options.where }) });
    const onChanged: Parameters<typeof view.subscribe>[0] = (rows, { changed, removed }) => {
      for (const id of removed) copy.delete(id);
      for (const row of changed) copy.set(row.id, row);
      const expected = [...copy.values()].filter(query.matches).sort(orderOf(query)).slice(0, query.options.limit);
      if (rows.length !== copy.size || rows.some((row, i) => row !== expected[i])) {
        throw new Error(`a view has ${describeAll(rows)}, and its changes give ${describeAll(expected)}`);
      }
      for (const row of changed) this.#checkCounter(row, likes);
    };
    this.#subscriptions.push(view.subscribe(this.#guarded(onChanged)));
  }

  get queries(): ModelQuery[] {
    return this.#views.map(({ query }) => query);
  }

  /** Returns whether a view shows this row. */
  shows(id: string): boolean {
    return this.#views.some(({ view }) => view.current.some((row) => row.id === id));
  }

  /** Checks these fields of a row, in every view that shows it. */
  checkShown(id: string, fields: readonly string[]): void {
    for (const { view } of this.#views) {
      const row = view.current.find((row) => row.id === id);
      if (row) expectEqual(describe(row, fields), describe(this.#scene.model.get(id), fields), 'a row in a view');
    }
  }

  /** Checks all views and a query, when all members are in sync. */
  async checkAll(query: ModelQuery): Promise<void> {
    const { model, name } = this.#scene;
    for (const { query, view, grown } of this.#views) {
      await Promise.all([view.ready, grown]);
      const all = model.find(query);
      const { offset = 0, limit = all.length } = query.options;
      const what = `the view ${JSON.stringify(query.options, (_, value) => (typeof value === 'bigint' ? `${value}n` : value))}`;
      expectEqual(describeAll(view.current), describeAll(all.slice(offset, offset + limit)), what);
      if (query.hasTotal) expectEqual(view.total, all.length, `the total of ${what}`);
      expectEqual(view.hasMore, all.length > offset + limit, `\`hasMore\` of ${what}`);
    }
    for (const { query, field, view } of this.#groups) {
      // The model does not know whether a set without items is missing, and so counts for `null`.
      const untagged = await this.rows.find({ filter: ({ tags }) => tags === undefined });
      const values = model.find({ ...query, matches: query.matchesWhere }).flatMap((row) => {
        if (field === 'tags' && ((row.tags as Set<unknown> | undefined)?.size ?? 0) === 0)
          return untagged.some(({ id }) => id === row.id) ? [null] : [];
        const value = row[field] ?? null;
        return typeof value === 'object' && value !== null ? [...(value as Set<unknown>)] : [value];
      });
      const counts = Array.from(new Set(values), (value) => [
        value,
        values.filter((other) => Object.is(other, value) || other === value).length,
      ]);
      expectEqual(
        [...(await view.ready)],
        counts.sort(([a], [b]) => compare(a, b)),
        `the groups of ${field}`,
      );
    }
    const keys = [...model.keys]
      .filter(([, value]) => value !== undefined)
      .map(([key, value]) => [`${name}/${key}`, encoded(value)]);
    expectEqual(
      Array.from(await this.keys.ready, ([key, value]) => [key, encoded(value)]),
      keys.sort().slice(0, 2),
      'the view of keys',
    );
    const all = model.find(query).slice(query.options.offset);
    const [page, count] = await Promise.all([
      this.rows.find(query.options),
      this.rows.count({ ...query.options, limit: undefined }),
    ]);
    const rest =
      page.length > 0
        ? await this.rows.find({ ...query.options, offset: undefined, limit: undefined, after: page.at(-1) })
        : [];
    expectEqual([describeAll([...page, ...rest]), count], [describeAll(all), all.length], 'the result of a query');
    const values = [
      ...this.keys.current.values(),
      ...page.flatMap(({ any, style }) => [any, ...Object.values(style ?? {})]),
    ];
    for (const file of values.filter(isFile).slice(0, 4)) {
      expectEqual(await file.text().then((text) => text.trim(), String), file.name, 'the contents of a file');
    }
  }

  close(): void {
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }

  /** Asserts that a shared counter is monotonic and at most the sum of all increments. */
  #checkCounter(row: Fields, shown: Map<object, number>): void {
    const shared = this.#scene.plan?.sharedRows.find(({ id }) => id === row.id);
    if (!shared) return;
    const likes = row.likes as number;
    const [least = likes, most] = [shown.get(shared), this.#scene.model.get(shared.id)?.likes as number];
    if (likes < least || likes > most)
      throw new Error(`a view shows ${likes} likes of ${row.id}, and not ${least} to ${most}`);
    shown.set(shared, likes);
  }

  /** Transactions write one number into a key and a row, so their views never differ. */
  #watchTransfers(): void {
    const { name } = this.#scene;
    const key = this.store.view(`${name}/transfer`);
    const row = this.store.collection(`${name} transfers`).row('last');
    const check = () =>
      key.loaded &&
      row.loaded &&
      !this.#scene.isRestoring &&
      expectEqual(key.current, row.current?.n, 'the key of a transaction');
    for (const view of [key, row]) this.#subscriptions.push(view.subscribe(this.#guarded(check)));
  }

  #guarded<A extends unknown[]>(listener: (...args: A) => unknown): (...args: A) => void {
    return (...args) => {
      try {
        listener(...args);
      } catch (error) {
        this.#scene.errors.push(error);
      }
    };
  }
}
