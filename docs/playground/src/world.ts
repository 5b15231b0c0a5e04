// The replicas of the playground. All that is drawn is read from them, never worked out beside
// them.
import type { GossipStore } from '@gossipstore/core';
import { type Dot, type DotRange, dots, type TracedMessage, trace, vector } from '@gossipstore/core/inspect';
import { createNetwork, type Network } from '@gossipstore/core/testing';
import { endsOf, type Layout, NAMES, type Person, peopleOf } from './layout.js';
import { Score } from './score.js';
import { type Action, type Script, TEXT_KEYS, type TextKey } from './script.js';

export interface Replica {
  readonly person: Person;
  readonly texts: Record<TextKey, readonly { readonly value: string; readonly by: Person }[]>;
  readonly likes: number;
  /** The version vector, with all authors of a person added up. */
  readonly counts: Readonly<Record<string, number>>;
}

export interface Write {
  readonly at: number;
  readonly person: Person;
  readonly label: string;
  readonly dot: Dot;
}

/** A message that has brought events. */
export interface Hop {
  readonly from: Person;
  readonly to: Person;
  readonly sentAt: number;
  readonly at: number;
  readonly isGossip: boolean;
  readonly dots: readonly DotRange[];
}

export const DELAY_MS = 600;

export const covers = (ranges: readonly DotRange[], { author, n }: Pick<Dot, 'author' | 'n'>) =>
  ranges.some((range) => range.author === author && range.first <= n && n <= range.last);

export class World {
  readonly layout: Layout;
  readonly network: Network;
  readonly stores = new Map<Person, GossipStore>();
  readonly score = new Score();
  readonly actions: Script['actions'][number][] = [];
  readonly writes: Write[] = [];
  readonly hops: Hop[] = [];
  /** The times in which the network was in parts. */
  readonly partitions: { readonly from: number; until?: number }[] = [];
  readonly cut = new Set<string>();
  /** The bytes on each link since it was last mended. */
  readonly bytes = new Map<string, number>();
  /** The events so far, in sentences. */
  readonly log: string[] = [];
  replicas: readonly Replica[] = [];
  delay = DELAY_MS;
  loss = 0;
  readonly #sent: Omit<Hop, 'at'>[] = [];
  #isOutdated = true;

  private constructor(layout: Layout, seed: number) {
    this.layout = layout;
    this.network = createNetwork({ seed, delay: 0 });
  }

  /** @param slowClock a person whose clock is a day behind */
  static async open(layout: Layout, seed: number, slowClock?: Person): Promise<World> {
    const world = new World(layout, seed);
    const { network, stores } = world;
    for (const person of peopleOf(layout)) {
      stores.set(person, await network.add(person, { links: [], clockOffset: person === slowClock ? -86_400_000 : 0 }));
    }
    for (const link of Object.keys(layout.links)) network.link(...world.#storesOf(link));
    await network.settle();
    network.configure({ delay: DELAY_MS });
    for (const [person, store] of stores) trace(store, (message) => world.#onMessage(person, message));
    await world.advance(0);
    return world;
  }

  personOf(me: string | undefined): Person {
    return [...this.stores].find(([, store]) => store.me === me)?.[0] as Person;
  }

  async act(action: Action): Promise<void> {
    this.actions.push([this.network.now, action]);
    await this.#execute(action);
    this.#isOutdated = true;
    await this.advance(0);
  }

  async advance(ms: number): Promise<void> {
    await this.network.advance(ms);
    if (this.#isOutdated) await this.#read();
  }

  async settle(): Promise<void> {
    await this.network.settle();
    await this.#read();
  }

  async #execute(action: Action): Promise<void> {
    switch (action[0]) {
      case 'write': {
        const [, person, key, value] = action;
        return this.#write(person, key, value ? `${key} = ${value}` : `delete ${key}`, async (store) => {
          const { context } = await store.getSiblings(key);
          await (value ? store.set(key, value, { context }) : store.delete(key, { context }));
        });
      }
      case 'like':
        return this.#write(action[1], 'likes', 'likes +1', (store) => store.increment('likes'));
      case 'fill': {
        const [, person, count] = action;
        const entries = Array.from({ length: count }, (_, n) => [`item/${n}`, `value ${n} of ${count}`] as const);
        return this.#write(person, 'item/0', `${count.toLocaleString('en')} keys`, (store) => store.setMany(entries));
      }
      case 'cut':
      case 'mend':
        return this.#setCut(action[1], action[0] === 'cut');
      case 'delay':
        this.delay = action[1];
        return this.network.configure({ delay: this.delay });
      case 'loss':
        this.loss = action[1];
        return this.network.configure({ loss: this.loss / 100 });
    }
  }

  async #write(
    person: Person,
    key: string,
    label: string,
    write: (store: GossipStore) => Promise<unknown>,
  ): Promise<void> {
    const store = this.stores.get(person) as GossipStore;
    const [seen, before] = [await vector(store), await dots(store, key)];
    await write(store);
    const dot = (await vector(store)).find(
      ({ author, n }) => !seen.some((old) => old.author === author && old.n === n),
    );
    // To delete a missing key is no write.
    if (!dot) return;
    if (key === 'item/0') this.score.made += dot.n - (seen.find(({ author }) => author === dot.author)?.n ?? 0);
    else this.score.onWrite(key, before, await dots(store, key));
    if (key === 'likes') this.score.onLike(dot, seen);
    this.writes.push({ at: this.network.now, person, label, dot });
    this.log.push(`${NAMES[person]} writes: ${label}.`);
  }

  #setCut(link: string, isCut: boolean): void {
    if (isCut === this.cut.has(link)) return;
    this.cut[isCut ? 'add' : 'delete'](link);
    this.network[isCut ? 'cut' : 'link'](...this.#storesOf(link));
    this.bytes.set(link, 0);
    this.log.push(
      `The link of ${endsOf(link)
        .map((person) => NAMES[person])
        .join(' and ')} is ${isCut ? 'cut' : 'mended'}.`,
    );
    const reached = new Set<Person>(['A']);
    for (const person of reached) {
      const links = Object.keys(this.layout.links).filter((link) => link.includes(person) && !this.cut.has(link));
      for (const end of links.flatMap(endsOf)) reached.add(end);
    }
    const open = this.partitions.find(({ until }) => until === undefined);
    if (reached.size < this.stores.size && !open) this.partitions.push({ from: this.network.now });
    if (reached.size === this.stores.size && open) open.until = this.network.now;
  }

  #storesOf(link: string): [GossipStore, GossipStore] {
    return endsOf(link).map((person) => this.stores.get(person)) as [GossipStore, GossipStore];
  }

  #onMessage(person: Person, { peer, direction, kind, bytes, dots }: TracedMessage): void {
    const other = this.personOf(peer);
    const { now } = this.network;
    const isGossip = kind !== 'END';
    if (direction === 'sent') {
      const link = [person, other].sort().join('');
      this.bytes.set(link, (this.bytes.get(link) ?? 0) + bytes);
      if (dots.length > 0) this.#sent.push({ from: person, to: other, sentAt: now, isGossip, dots });
      return;
    }
    // A long session becomes visible some steps after its last message.
    this.#isOutdated = true;
    const sent = this.#sent.findLast(
      (sent) =>
        sent.from === other &&
        sent.to === person &&
        sent.isGossip === isGossip &&
        sent.sentAt <= now &&
        dots.some(({ author, last }) => covers(sent.dots, { author, n: last })),
    );
    const hasAll = dots.every(
      ({ author, by, last: n }) =>
        this.personOf(by) === person || this.hops.some((hop) => hop.to === person && covers(hop.dots, { author, n })),
    );
    if (!sent || hasAll || kind === 'ANNOUNCE') return;
    this.hops.push({ ...sent, at: now, dots });
    this.log.push(`${NAMES[person]} hears from ${NAMES[other]} by ${isGossip ? 'gossip' : 'anti-entropy'}.`);
  }

  async #read(): Promise<void> {
    this.#isOutdated = false;
    const stores = [...this.stores.values()];
    const readReplica = async ([person, store]: [Person, GossipStore]): Promise<Replica> => {
      const valuesOf = async (key: TextKey) =>
        (await store.getSiblings<string>(key)).values.map(({ value, by }) => ({ value, by: this.personOf(by) }));
      const counts = Object.fromEntries(peopleOf(this.layout).map((person) => [person, 0])) as Record<Person, number>;
      for (const { by, n } of await vector(store)) counts[this.personOf(by)] += n;
      const texts = { lunch: await valuesOf('lunch'), room: await valuesOf('room') };
      return { person, texts, likes: (await store.get<number>('likes')) ?? 0, counts };
    };
    this.replicas = await Promise.all([...this.stores].map(readReplica));
    const dotsOf = (keys: readonly string[]) =>
      Promise.all(stores.flatMap((store) => keys.map((key) => dots(store, key))));
    this.score.onState(await dotsOf(TEXT_KEYS), await dotsOf(['likes']));
  }
}
