/** A simulated network: real replicas on a virtual clock. */

import { Environment } from '../../basics/platform/environment.js';
import type { LocalHost } from '../../hosts/engine/local-host.js';
import { GossipStore, GossipStoreError, type MemberRole, type Schema } from '../../replicated-store.js';
import { type Conditions, Link, type MessageInFlight } from './link.js';
import { Member, type Store } from './member.js';
import { randomBytes, seededRandom } from './random.js';

/** The conditions of a network, or of one link. */
export interface LinkConditions {
  /** How many milliseconds a message takes: a number, or the bounds of a random one. */
  delay?: number | readonly [min: number, max: number] | undefined;
  /** The share of gossip messages that are lost, from 0 to 1. Anti-entropy repairs that later. */
  loss?: number | undefined;
}

export interface NetworkOptions extends LinkConditions {
  /** Determines everything that is random. Default: a new one, which `Network.seed` tells. */
  seed?: number | string | undefined;
}

export interface MemberOptions<S extends Schema> {
  /** As in `GossipStore.open`. Members may have different versions of it. */
  schema?: S | undefined;
  /** Default: `writer`. The first member is the owner, and so an admin. */
  role?: MemberRole | undefined;
  /** The members that it is linked to. Default: all, also across a partition. */
  links?: readonly Store[] | undefined;
  /** By how many milliseconds its clock is ahead; negative: behind. */
  clockOffset?: number | undefined;
}

/** The time of all clocks at the beginning: 1 January 2030. */
const START_MS = Date.UTC(2030, 0);

/** After so much virtual time, a wait counts as endless: several rounds of every repair. */
const WAIT_MS_MAX = 10 * 60_000;

/**
 * Creates a simulated network for a test. Its members are real stores in memory. Time passes, and
 * messages move, only inside `advance`, `step`, `settle`, `run` and a member's `synced`. No real or
 * fake timer takes part. The same seed and the same calls give the same result: also the same ids,
 * times, order keys and winners.
 *
 * By default a message takes 5 to 50 ms, and none is lost.
 *
 * `Date.now()` stays the real time, and the keys of `between` repeat only while a single network is
 * open. A member that is closed loses its links at once, as in a crash: its unsent writes reach
 * nobody, and its presence stays until it expires. To leave in good order, call
 * `presence.set(undefined)` and `settle` before `close`.
 */
export function createNetwork(options: NetworkOptions = {}): Network {
  if (typeof options !== 'object') throw invalid('createNetwork', 'pass an object, such as `{ seed: 1 }`');
  return new Network(options);
}

/** The result of `createNetwork`. */
export class Network {
  /** Pass it to `createNetwork` to repeat this run. */
  readonly seed: number | string;
  /** Returns a seeded number from 0 to below 1, for the decisions of a test. */
  readonly random: () => number;
  readonly #members: Member[] = [];
  readonly #links: Link[] = [];
  readonly #conditions = { delay: [5, 50] as NonNullable<LinkConditions['delay']>, loss: 0 };
  /** Apart from `random`, so that one more decision of a test does not change every delay. */
  readonly #randomOfLinks: () => number;
  readonly #unseedOrderKeys: () => void;
  /** The calls of `sleep` in the order in which they end. */
  readonly #sleepers: { readonly until: number; wake(): void }[] = [];
  #now = 0;
  #added = 0;
  /** An invitation for writers, so that they can be added after the owner is closed. */
  #invitation: string | undefined;
  /** The last call of `add`. They take turns, because the first makes the store. */
  #adding: Promise<unknown> = Promise.resolve();
  #isClosed = false;
  /** The last step. Steps of overlapping calls take turns. */
  #turn: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor({ seed = Math.floor(Math.random() * 2 ** 32), ...conditions }: NetworkOptions) {
    this.seed = seed;
    this.random = seededRandom(seed, 'test');
    this.#randomOfLinks = seededRandom(seed, 'links');
    Object.assign(this.#conditions, checked('createNetwork', conditions));
    this.#unseedOrderKeys = GossipStore.simulation.seedOrderKeys(seededRandom(seed, 'order keys'));
  }

  /** The virtual milliseconds since the network was created. */
  get now(): number {
    return this.#now;
  }

  /** The messages that have not arrived yet. */
  get messages(): MessageInFlight[] {
    return this.#links.flatMap(({ messages }) => messages);
  }

  /** Whether all linked members know that they are in sync, and no message or `sleep` is left. */
  get isSettled(): boolean {
    return this.#sleepers.length === 0 && this.#links.every(({ isSettled }) => isSettled);
  }

  /**
   * Opens another member of the network's store. All know its name and role at once, and it has
   * their data after `settle`.
   */
  add<S extends Schema = Schema>(name?: string, options: MemberOptions<S> = {}): Promise<GossipStore<S>> {
    const added = this.#adding.then(() => this.#add<S>(name, options));
    this.#adding = added.catch(() => {});
    return added;
  }

  async #add<S extends Schema>(name: string | undefined, options: MemberOptions<S>): Promise<GossipStore<S>> {
    const { schema, role, links, clockOffset = 0, ...unknown } = options;
    refuseOptions('add', unknown);
    if (this.#isClosed) throw new GossipStoreError('Closed', 'add: the network is closed');
    if (!Number.isInteger(clockOffset) || clockOffset < -START_MS)
      throw invalid('add', '`clockOffset` is a whole number of milliseconds');
    const neighbours = links?.map((store) => this.#memberOf(store));
    if (this.#added === 0 && (role ?? 'admin') !== 'admin')
      throw invalid('add', 'the first member is the owner, and so an admin');
    const invitation = this.#added === 0 ? undefined : await this.#invite(role ?? 'writer');
    const number = this.#added++;
    const random = seededRandom(this.seed, `member ${number}`);
    const store = await GossipStore.simulation.open<S>(
      name ?? `member ${number + 1}`,
      { schema, memberName: name, relays: [], storage: 'memory' },
      invitation,
      {
        seed: randomBytes(random),
        environment: new Environment(() => START_MS + clockOffset + this.#now, random),
        run: (promise) => this.run(promise),
      },
    );
    const member = new Member(number, store, clockOffset);
    member.engine?.setTime(START_MS + clockOffset + this.#now);
    this.#invitation ??= await store.link({ uses: 1_000, ttl: Number.POSITIVE_INFINITY, withoutRelays: true });
    // Twice, because only the inviter may know the invitation.
    const introduce = () => {
      for (const other of [...this.#members, ...this.#members]) other.host?.exchangeLogs(member.host as LocalHost);
    };
    introduce();
    if (invitation && role === 'admin') {
      await this.#inviterFor(role)?.store.members.setRole(store.me, role);
      introduce();
    }
    for (const other of neighbours ?? this.#members) this.#links.push(new Link(other, member));
    this.#members.push(member);
    // A store that is closed or disconnected loses its links at once.
    store.addEventListener('status', () => this.#updateLinks());
    this.#updateLinks();
    return store;
  }

  /** Changes the conditions of all links that have none of their own, for later messages. */
  configure(conditions: LinkConditions): void {
    Object.assign(this.#conditions, checked('configure', conditions));
  }

  /** Links two members, or mends their link. With `conditions` it gets its own. */
  link(one: Store, other: Store, conditions: LinkConditions = {}): void {
    const own = checked('link', conditions);
    let link = this.#linkOf(one, other);
    if (!link) {
      link = new Link(this.#memberOf(one), this.#memberOf(other));
      this.#links.push(link);
    }
    Object.assign(link, own, { isCut: false }).update();
  }

  /** Cuts the link of two members, or all links of one. The messages on them are lost. */
  cut(one: Store, other?: Store): void {
    const member = this.#memberOf(one);
    const links = other
      ? [this.#linkOf(one, other) ?? []].flat()
      : this.#links.filter(({ ends }) => ends.includes(member));
    for (const link of links) link.isCut = true;
    this.#updateLinks();
  }

  /** Cuts all links between the groups. The members that are not named form one more group. */
  partition(...groups: readonly (readonly Store[])[]): void {
    if (!groups.every(Array.isArray)) throw invalid('partition', 'each group is an array of members');
    const members = groups.map((group) => group.map((store) => this.#memberOf(store)));
    const groupOf = (member: Member) => members.findIndex((group) => group.includes(member));
    for (const link of this.#links) link.isCut ||= groupOf(link.ends[0]) !== groupOf(link.ends[1]);
    this.#updateLinks();
  }

  /** Mends all links that were cut. */
  heal(): void {
    for (const link of this.#links) link.isCut = false;
    this.#updateLinks();
  }

  /**
   * Lets time pass until the next message arrives, or the next timer of a member or a `sleep` ends.
   * Resolves when the views of all members show the result.
   */
  async step(): Promise<void> {
    await this.#step(() => Infinity);
  }

  /** Lets so many milliseconds pass. */
  async advance(ms: number): Promise<void> {
    const until = this.#now + checkedTime('advance', ms);
    while (await this.#step(() => until));
  }

  /**
   * Lets time pass until `isSettled`. Rejects if that takes ten virtual minutes after the end of
   * the sleeps that have begun. Beside an endless loop of `sleep`, use `advance` or `synced`
   * instead.
   */
  settle(): Promise<void> {
    const end = this.#endOfSleeps();
    return this.#runUntil(
      () => this.isSettled,
      () => end,
      'the members keep writing, one has writes that the others refuse, or a loop keeps calling `sleep`',
    );
  }

  /**
   * Lets time pass until a promise settles, and returns its result. The promise must wait only for
   * members and for `sleep`. Rejects if it takes ten virtual minutes after the last `sleep`. Await
   * real work, such as a timer or `crypto.subtle`, outside of it.
   */
  async run<T>(promise: Promise<T>): Promise<T> {
    if (typeof promise?.then !== 'function') throw invalid('run', 'pass a promise, not a function');
    let isDone = false;
    const onDone = () => (isDone = true);
    promise.then(onDone, onDone);
    await this.#runUntil(
      () => isDone,
      () => this.#endOfSleeps(),
      'a link that it waits for may be cut, or it waits for real work',
    );
    return promise;
  }

  /** Resolves after so many virtual milliseconds. It does not itself let time pass. */
  sleep(ms: number): Promise<void> {
    const until = this.#now + checkedTime('sleep', ms);
    return new Promise((wake) => {
      this.#sleepers.push({ until, wake });
      this.#sleepers.sort((one, other) => one.until - other.until);
    });
  }

  /** Closes all members. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unseedOrderKeys();
    await Promise.all(this.#members.map(({ store }) => store.close()));
  }

  async #invite(role: MemberRole): Promise<string | undefined> {
    const admin = this.#inviterFor(role);
    if (admin)
      return admin.store.link({
        role: role === 'admin' ? 'writer' : role,
        uses: 1,
        ttl: Number.POSITIVE_INFINITY,
        withoutRelays: true,
      });
    if (role === 'writer') return this.#invitation;
    throw invalid('add', 'no admin is open that could invite a member with this role');
  }

  /** Only the owner appoints admins. */
  #inviterFor(role: MemberRole): Member | undefined {
    const admins = this.#members.filter(({ engine, store }) => engine && store.status.access === 'admin');
    return admins.find(({ store }) => role !== 'admin' || store.members.get(store.me)?.isOwner);
  }

  #endOfSleeps(): number {
    return this.#sleepers.at(-1)?.until ?? 0;
  }

  async #runUntil(isDone: () => boolean, busyUntil: () => number, reason: string): Promise<void> {
    for (let deadline = this.#now + WAIT_MS_MAX; ;) {
      let wasDone = false;
      const limit = () => {
        wasDone = isDone();
        deadline = Math.max(deadline, busyUntil() + WAIT_MS_MAX);
        return wasDone ? undefined : deadline;
      };
      if (await this.#step(limit)) continue;
      if (wasDone || isDone()) return;
      throw new Error(`the simulated network still waits after ten minutes; ${reason} (seed ${this.seed})`);
    }
  }

  /**
   * Executes the next event, or else sets the clock to the limit. Returns whether there was one.
   * @param limit returns the latest time, or `undefined` to let none pass
   */
  #step(limit: () => number | undefined): Promise<boolean> {
    const step = async () => {
      // The calls of the application, and its reactions to the last event, come first.
      await GossipStore.simulation.whenIdle();
      const timeout = this.#collect();
      const until = limit();
      if (until === undefined) return false;
      const arrival = Math.min(...this.#links.map(({ nextArrival }) => nextArrival));
      const next = Math.min(timeout, arrival, this.#sleepers[0]?.until ?? Infinity);
      if (Math.min(next, until) < Infinity) this.#setTime(Math.min(next, until));
      if (next > until) return false;
      if (next === arrival) this.#links.find(({ nextArrival }) => nextArrival === next)?.deliver();
      else if (next === this.#sleepers[0]?.until) this.#sleepers.shift()?.wake();
      this.#collect();
      await GossipStore.simulation.whenIdle();
      return true;
    };
    const result = this.#turn.then(step);
    this.#turn = result.catch(() => {});
    return result;
  }

  /**
   * Lets the engines run their due timers, and takes their messages. Returns their next timeout.
   */
  #collect(): number {
    const draw = this.#randomOfLinks;
    const conditions: Conditions = {
      now: this.#now,
      delayOf: ({ delay = this.#conditions.delay }) =>
        Math.round(typeof delay === 'number' ? delay : delay[0] + draw() * (delay[1] - delay[0])),
      isLost: ({ loss = this.#conditions.loss }) => draw() < loss,
    };
    this.#updateLinks();
    for (;;) {
      const timeouts = this.#members.map(
        ({ engine, clockOffset }) => (engine?.tick() ?? Infinity) - START_MS - clockOffset,
      );
      // Sending may leave an engine with more to do.
      if (this.#links.filter((link) => link.collect(conditions)).length === 0)
        return Math.max(this.#now + 1, Math.min(...timeouts));
    }
  }

  #setTime(now: number): void {
    this.#now = Math.max(this.#now, now);
    for (const { engine, clockOffset } of this.#members) engine?.setTime(START_MS + clockOffset + this.#now);
  }

  #updateLinks(): void {
    for (const link of this.#links) link.update();
  }

  #linkOf(one: Store, other: Store): Link | undefined {
    if (one === other) throw invalid('link', 'a link needs two different members');
    const members = [this.#memberOf(one), this.#memberOf(other)];
    return this.#links.find(({ ends }) => members.every((member) => ends.includes(member)));
  }

  #memberOf(store: Store): Member {
    const member = this.#members.find((member) => member.store === store);
    if (member) return member;
    throw invalid('network', 'this is no member; pass a store that `await network.add()` has returned');
  }
}

const invalid = (method: string, problem: string) => new GossipStoreError('InvalidOptions', `${method}: ${problem}`);

function refuseOptions(method: string, unknown: object): void {
  const [name] = Object.keys(unknown);
  if (name !== undefined) throw invalid(method, `there is no option \`${name}\``);
}

function checkedTime(method: string, ms: number): number {
  if (Number.isFinite(ms) && ms >= 0) return Math.round(ms);
  throw invalid(method, `${typeof ms === 'string' ? `the text '${ms}'` : String(ms)} is no number of milliseconds`);
}

/** Returns the conditions that are given. */
function checked(method: string, { delay, loss, ...unknown }: LinkConditions): LinkConditions {
  refuseOptions(method, unknown);
  const [min = 0, max = min, more] = delay === undefined ? [] : [delay].flat().map((ms) => checkedTime(method, ms));
  if (max < min || more !== undefined) throw invalid(method, '`delay` is a number, or `[min, max]`');
  if (loss !== undefined && !(loss >= 0 && loss <= 1)) throw invalid(method, '`loss` is a number from 0 to 1');
  return { ...(delay !== undefined && { delay: min === max ? min : [min, max] }), ...(loss !== undefined && { loss }) };
}
