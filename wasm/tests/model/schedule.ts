/** One schedule: rounds of calls by all tabs on a new collection, each compared with the model. */

import type * as Testing from '@gossipstore/core/testing';
import { Dice } from '../../../scripts/random.mjs';
import { rowRequest } from '../../ts/hosts/requests/row-request.js';
import type { Internals } from '../../ts/stores/store/internals.js';
import { Caller } from './caller.js';
import { Client, type Scene } from './client.js';
import { expectEqual, type Fields, keysOf, Model } from './model.js';
import { IDS, Plan, TABS } from './plan.js';
import { fieldsOf, queryOf } from './values.js';
import { collectGarbage, FRAME, LONG_SKIP_MS, PAGE, skipTime, type Tab, World } from './world.js';

export { checkNothingLost, checkRestore, checkUndo } from './laws.js';

/** A schedule takes a fraction of a second. One that hangs fails with its calls. */
const SCHEDULE_TIMEOUT_MS = 30_000;

/** The counts of the actions in a run's schedules. */
export interface Counts {
  schedules: number;
  calls: number;
  undoSteps: number;
  failovers: number;
  expiries: number;
  restores: number;
  interruptedRestores: number;
}

/** Runs schedules on one set of members. Rejects at the first difference from the model. */
export async function runSchedules(testing: typeof Testing, seed: number, count: number): Promise<Counts> {
  const dice = new Dice(seed);
  const world = new World(
    testing,
    `model ${seed}`,
    Array.from({ length: count }, (_, n) => `s${n}`),
    fork(dice),
  );
  const counts = {
    schedules: 0,
    calls: 0,
    undoSteps: 0,
    failovers: 0,
    expiries: 0,
    restores: 0,
    interruptedRestores: 0,
  };
  await world.open();
  for (; counts.schedules < count; counts.schedules += 1) {
    await new Schedule(world, `s${counts.schedules}`, fork(dice), counts).run();
  }
  await world.close();
  return counts;
}

/** Returns dice of their own, for a part whose number of throws depends on timing. */
function fork(dice: Dice): Dice {
  return new Dice(dice.below(2 ** 32));
}

class Schedule {
  readonly #world: World;
  readonly #scene: Scene;
  readonly #dice: Dice;
  readonly #counts: Counts;
  readonly #clients: Client[];
  readonly #logs: [title: string, calls: string[]][] = [];
  #barriers = 0;

  constructor(world: World, name: string, dice: Dice, counts: Counts) {
    this.#world = world;
    this.#scene = { name, model: new Model(), errors: world.errors, plan: undefined };
    this.#dice = dice;
    this.#counts = counts;
    this.#clients = TABS.map((tab) => this.#newClient(tab));
  }

  async run(): Promise<void> {
    try {
      const signal = AbortSignal.timeout(SCHEDULE_TIMEOUT_MS);
      await new Promise((resolve, reject) => {
        signal.onabort = () => reject(new Error(`a call or a view never ends\n${this.#describeTabs()}`));
        this.#play().then(resolve, reject);
      });
      signal.onabort = null;
    } catch (error) {
      const calls = this.#logs.map(([title, log]) =>
        [title, ...log.map((call, i) => `  ${i + 1}. ${call.slice(0, 200)}`)].join('\n'),
      );
      throw new Error(
        `schedule ${this.#scene.name}: ${(this.#scene.errors[0] ?? error) as Error}\n${calls.join('\n')}`,
      );
    }
    for (const client of this.#clients) client.close();
  }

  #describeTabs(): string {
    const statuses = this.#clients.map(({ store }, tab) => `tab ${tab}: ${JSON.stringify(store.status)}`);
    return [`at meeting ${this.#barriers}`, ...statuses].join('\n');
  }

  async #play(): Promise<void> {
    await this.#fill();
    await this.#moveFirstRows();
    const restore = this.#dice.chance(0.08) ? await this.#backUp() : undefined;
    if (this.#dice.chance(0.2)) await this.#expire();
    for (let rounds = 1 + this.#dice.below(2); rounds > 0; rounds -= 1) await this.#round();
    await restore?.();
    await this.#writeBack();
  }

  /** Writing back the shown values of rows makes no event. */
  async #writeBack(): Promise<void> {
    const { store, rows } = this.#client(this.#dice.pick(TABS));
    const state = async () => {
      const { scheduler } = (store as unknown as { internals: Internals }).internals;
      const request = { ...rowRequest(rows.name, ''), until: '\xff', limit: 6 };
      return (await scheduler.call({ call: 'query', ...request })).rows.map((row) => 'version' in row && row.version);
    };
    const before = await state();
    await Promise.all((await rows.find({ limit: 6 })).map((row) => rows.update(row.id, (same) => same)));
    expectEqual(await state(), before, 'the version of a row that was written back');
  }

  /** Exports the store. Returns a function that restores it, in any tab. */
  async #backUp(): Promise<() => Promise<void>> {
    const { model } = this.#scene;
    await this.#synchronise();
    // A copy, because the methods of a frame's `Blob` never resolve once the frame has crashed.
    const backup = new Blob([await this.#client(this.#dice.pick(TABS)).store.export()]);
    const rows = new Map(model.rows);
    return async () => {
      this.#scene.isRestoring = true;
      if (this.#dice.chance(0.5) && this.#world.hasFrame) await this.#restoreWithFailover(backup);
      else await this.#client(this.#dice.pick(TABS)).store.restore(backup);
      model.keys.clear();
      model.rows.clear();
      for (const [id, fields] of rows) model.insert(id, fields);
      this.#counts.restores += 1;
      await this.#checkAll();
    };
  }

  /**
   * The page restores, and the frame leads. The frame writes a file when it sees the restore take
   * effect, and crashes. Or it crashes earlier, after some reads of its own.
   */
  async #restoreWithFailover(backup: Blob): Promise<void> {
    this.#world.separate();
    await this.#handOverToFrame();
    const leader = this.#client(FRAME).store;
    const { store } = this.#client(PAGE);
    const writesFile = this.#dice.chance(0.5);
    await leader.set('not in the backup', true);
    this.#world.withholdRestoreReply();
    const restored = store.restore(backup);
    for (let reads = writesFile ? Infinity : this.#dice.below(20); reads > 0; reads -= 1) {
      if (!(await leader.has('not in the backup'))) break;
      await new Promise((resolve) => setTimeout(resolve));
    }
    const key = `during ${this.#scene.name}`;
    if (writesFile) await leader.set(key, new File([key], key));
    this.#world.crashFrame();
    await restored;
    expectEqual(await store.has('not in the backup'), false, 'a key that the backup lacks');
    if (writesFile) expectEqual(await ((await store.get(key)) as File)?.text(), key, 'a write during a restore');
    await this.#replaceFrame();
    // The next barrier must not be concurrent with the restored one.
    await this.#world.connect();
    await store.synced({ peers: 2 });
    this.#counts.interruptedRestores += 1;
  }

  /** Lets rows and keys expire. The rounds then use their ids again. */
  async #expire(): Promise<void> {
    this.#scene.plan = new Plan(this.#dice, this.#scene.model, false);
    const expiries = await Promise.all(TABS.map((tab) => this.#caller(tab).expire()));
    this.#scene.plan = undefined;
    await this.#synchronise();
    await this.#skipLong();
    await this.#checkAll();
    await this.#skipLong();
    for (const expire of expiries) expire();
    this.#counts.expiries += 1;
    await this.#checkAll();
  }

  /** Moves the clock while the members are apart. A session that is under way would time out. */
  async #skipLong(): Promise<void> {
    this.#world.separate();
    await skipTime(LONG_SKIP_MS);
  }

  async #checkAll(): Promise<void> {
    await this.#synchronise();
    await Promise.all(this.#clients.map((client) => client.checkAll(queryOf(this.#dice))));
    if (this.#scene.errors.length > 0) throw this.#scene.errors[0];
  }

  async #fill(): Promise<void> {
    const dice = this.#dice;
    const client = this.#client(dice.pick(TABS));
    const rows = IDS.slice(0, dice.pick([0, 6, 24, 48])).map((id): Fields => ({ id, ...fieldsOf(dice) }));
    for (const { id, title, ...fields } of rows)
      this.#scene.model.insert(id as string, {
        ...fields,
        title: client.hasSchema ? (title as string)?.trim() : title,
      });
    if (rows.length === 0) return;
    await client.rows.insertMany(rows);
    await this.#synchronise();
  }

  /**
   * Moves the first rows of a view to its end, so that it must show rows from beyond its window.
   */
  async #moveFirstRows(): Promise<void> {
    const dice = this.#dice;
    const { model, name } = this.#scene;
    const query = dice.pick(this.#clients.flatMap(({ queries }) => queries));
    const [[orderBy, sign] = ['id', 1]] = query ? keysOf(query) : [];
    if (model.rows.size < 40 || !query || orderBy === 'id') return;
    const last = sign < 0 ? { likes: -2, rank: null, title: '' } : { likes: 100, rank: new Set(), title: 'z' };
    const value = last[orderBy as keyof typeof last];
    const ids = model
      .find(query)
      .slice(0, 10 + dice.below(20))
      .map(({ id }) => id as string);
    for (const id of ids) model.upsert(id, [[orderBy, 'set', value]]);
    await this.#client(dice.pick(TABS))
      .store.collection(name)
      .updateMany(ids.map((id) => [id, { [orderBy]: value }]));
    await this.#synchronise();
    await Promise.all(this.#clients.map((client) => client.checkAll(query)));
  }

  async #round(): Promise<void> {
    const dice = this.#dice;
    const hasFailover = dice.chance(0.04) && this.#world.hasFrame;
    const areApart = hasFailover || dice.chance(0.4);
    if (areApart) this.#world.separate();
    else await this.#world.connect();
    const plan = new Plan(dice, this.#scene.model, areApart);
    this.#scene.plan = plan;
    const conflicts = await this.#makeConflicts(plan);
    const checkCount = hasFailover || dice.chance(0.05) ? await this.#dropCountingView() : undefined;
    await (hasFailover
      ? this.#callWithFailovers(checkCount)
      : Promise.all([...TABS.map((tab) => this.#call(tab)), checkCount?.()]));
    await skipTime();
    const isUndoing = TABS.map(() => dice.chance(0.25));
    this.#counts.undoSteps += isUndoing.filter(Boolean).length;
    await Promise.all(TABS.map((tab) => (isUndoing[tab] ? this.#caller(tab).undo() : this.#call(tab, 2))));
    await skipTime();
    await this.#synchronise();
    this.#scene.plan = undefined;
    await this.#resolveConflicts(plan, conflicts);
    await Promise.all(this.#clients.map((client) => client.checkAll(queryOf(dice))));
    if (this.#scene.errors.length > 0) throw this.#scene.errors[0];
  }

  /**
   * Lets the only view of a collection in the frame be garbage-collected. Returns a function that
   * checks the same view after further changes.
   */
  async #dropCountingView(): Promise<() => Promise<void>> {
    const rows = this.#client(FRAME).store.collection('counted');
    const query = { limit: 2, count: true };
    const insert = () => rows.insertMany(Array.from({ length: 40 }, () => ({})));
    let isCollected = false;
    const finalizer = new FinalizationRegistry(() => (isCollected = true));
    const checkView = async () => {
      const view = rows.view(query);
      await view.ready;
      await insert();
      expectEqual(view.total, await rows.count(), 'the total of a view');
      finalizer.register(view, undefined, query);
    };
    await checkView();
    for (let rounds = 0; rounds < 10 && !isCollected; rounds += 1) await collectGarbage();
    finalizer.unregister(query);
    return async () => {
      const view = rows.view(query);
      await view.ready;
      // A task passes without a change, in which the view has to finish its count.
      await new Promise((resolve) => setTimeout(resolve));
      expectEqual(view.total, await rows.count(), 'the total of a view that is opened again');
      await checkView();
    };
  }

  /** The page closes while the frame calls, and then the frame crashes while the page calls. */
  async #callWithFailovers(afterHandOver?: () => Promise<void>): Promise<void> {
    const others = [2, 3].map((tab) => this.#call(tab));
    const frameCalls = this.#call(FRAME, 20);
    await this.#call(PAGE, 2);
    await this.#handOverToFrame(frameCalls);
    await afterHandOver?.();
    const pageCalls = this.#call(PAGE, 20);
    // Its chunks are on their way when the leader crashes.
    const { store } = this.#client(PAGE);
    const text = this.#scene.name.padEnd(this.#dice.pick([0, 600_000]), 'abcdefg');
    const added = store.set('file', new Blob([text]));
    for (let reads = this.#dice.below(4); reads > 0; reads -= 1) await store.has('wait');
    this.#world.crashFrame();
    await Promise.all([pageCalls, added, ...others]);
    expectEqual(
      (await ((await store.get('file')) as Blob).text().catch(String)) === text,
      true,
      'the contents of a file',
    );
    await store.delete('file');
    await this.#replaceFrame();
  }

  async #handOverToFrame(frameCalls?: Promise<void>): Promise<void> {
    const page = this.#client(PAGE);
    page.close();
    await page.store.close();
    await frameCalls;
    await this.#client(FRAME).store.has('leads');
    await this.#world.openPage();
    this.#clients[PAGE] = this.#newClient(PAGE);
    this.#counts.failovers += 1;
  }

  async #replaceFrame(): Promise<void> {
    await this.#client(PAGE).store.has('leads');
    await this.#world.openFrame();
    this.#clients[FRAME] = this.#newClient(FRAME);
    this.#counts.failovers += 1;
  }

  /** Returns the rows that `conflicts` must list when the members have met. */
  async #makeConflicts(plan: Plan): Promise<unknown[]> {
    const { contestedRow, doomedRow } = plan;
    const tabs = TABS.filter((tab) => plan.isContestant(tab));
    const deleter = this.#dice.pick(tabs);
    const title = (tab: number) => `${tab} in ${this.#barriers}`;
    for (const tab of tabs) {
      const { rows } = this.#client(tab);
      if (contestedRow) await rows.update(contestedRow, { title: title(tab) });
      if (doomedRow) await (tab === deleter ? rows.delete(doomedRow) : rows.update(doomedRow, { title: title(tab) }));
    }
    const expected = [
      contestedRow && [contestedRow, false, tabs.map(title)],
      doomedRow && [doomedRow, true, tabs.filter((tab) => tab !== deleter).map(title)],
    ];
    return expected.filter(Boolean).sort();
  }

  async #resolveConflicts({ contestedRow, doomedRow }: Plan, expected: unknown[]): Promise<void> {
    const { model } = this.#scene;
    const { rows } = this.#client(this.#dice.pick(TABS));
    const found = (await rows.conflicts()).map(({ id, deleted, fields }) => [
      id,
      deleted,
      fields.title?.map(({ value }) => value).sort(),
    ]);
    expectEqual(found.sort(), expected, 'the list of conflicts');
    if (contestedRow) model.upsert(contestedRow, [['title', 'set', 'resolved']]);
    if (doomedRow) model.rows.delete(doomedRow);
    await Promise.all([
      contestedRow && rows.update(contestedRow, { title: 'resolved' }),
      doomedRow && rows.delete(doomedRow),
    ]);
    if (expected.length > 0) await this.#synchronise();
  }

  /**
   * Waits until every tab shows a last write of each. Writes arrive in causal order, so it then
   * shows all. This is much faster than `synced`, which waits for the status.
   */
  async #synchronise(): Promise<void> {
    await this.#world.connect();
    const barrier = `${this.#scene.name} ${++this.#barriers}`;
    const arrivals = this.#clients.map(async ({ store }, tab) => {
      const view = store.view({ prefix: 'barrier/' });
      await store.setMany([[`barrier/${tab}`, barrier]]);
      let unsubscribe = () => {};
      await new Promise<void>((resolve) => {
        unsubscribe = view.subscribe((all) => TABS.every((tab) => all.get(`barrier/${tab}`) === barrier) && resolve());
      });
      unsubscribe();
      // A write resolves when all views are complete.
      await store.collection('barrier').delete('none');
    });
    await Promise.all(arrivals);
  }

  #call(tab: number, countMax = 12): Promise<void> {
    const count = 1 + this.#dice.below(countMax);
    this.#counts.calls += count;
    return this.#caller(tab).run(count);
  }

  #caller(tab: number): Caller {
    const caller = new Caller(tab, this.#client(tab), this.#scene, fork(this.#dice));
    this.#logs.push([
      `tab ${tab}${this.#client(tab).hasSchema ? ', with a schema' : ''}, after ${this.#barriers} meetings:`,
      caller.log,
    ]);
    return caller;
  }

  #client(tab: number): Client {
    return this.#clients[tab] as Client;
  }

  #newClient(tab: number): Client {
    return new Client(this.#world.tabs[tab] as Tab, this.#scene, fork(this.#dice));
  }
}
