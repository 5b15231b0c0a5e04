/**
 * Laws of search, marks and histories. Three members, each with two openings, write and meet at
 * random, and are compared with plain filters and with the writes that each of them knows.
 */
import { add, defineCollection, defineSchema, type GossipStore, increment, remove, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { expect, it } from 'vitest';
import { Dice } from '../../scripts/random.mjs';
import { skipTime } from './cards.js';
import { seeds } from './random.js';
import { meet, member } from './store.js';

const SEEDS = 3;
const STEPS = 120;
const WORDS = ['Crème', 'STRASSE', 'straße', 'tea', '東京', 'leak'];
const SEARCHES = ['creme', 'strasse', 'ea', '京 TEA', 'Straß lea'];

const issues = defineCollection(typed<{ title?: string; votes?: number; labels?: Set<string> }>(), {
  docs: { body: yjs },
  search: ['title', 'body'],
  history: ['title', 'votes', 'labels'],
});
const schema = defineSchema({ collections: { issues } });
type Store = GossipStore<typeof schema>;

const fold = (text: string) => text.normalize('NFD').replace(/\p{M}/gu, '').toUpperCase();
const idsOf = (rows: readonly { readonly id: string }[]) => rows.map(({ id }) => id);

type Issue = { id: string; title?: string; votes?: number; labels?: ReadonlySet<string>; updatedAt: unknown };
const stateOf = ({ id, title, votes, labels, updatedAt }: Issue) =>
  JSON.stringify([id, title, votes, labels && [...labels], updatedAt]);

/** A write, and whether it has an entry in the history. */
type Write = { readonly id: string; readonly isRecorded: boolean };

async function device() {
  const store: Store = await member({ schema });
  const tabs = [store, (await member({ schema }, store.name)) as Store];
  const views = SEARCHES.map((search) => store.collection('issues').view({ search }));
  return { store, tabs, views, known: new Set<Write>(), marks: new Map<string, ReadonlySet<Write>>() };
}

async function checkSearches({ tabs, views }: Awaited<ReturnType<typeof device>>, dice: Dice) {
  const rows = dice.pick(tabs).collection('issues');
  const all = await rows.find();
  const texts = await Promise.all(all.map(async ({ title = '', body }) => fold(`${title}\n${await body.text()}`)));
  for (const [at, search] of SEARCHES.entries()) {
    const expected = idsOf(
      all.filter((_, row) =>
        fold(search)
          .split(' ')
          .every((word) => texts[row]?.includes(word)),
      ),
    );
    expect([search, idsOf(await rows.find({ search })), await rows.count({ search })]).toEqual([
      search,
      expected,
      expected.length,
    ]);
    await expect.poll(() => idsOf(views[at]?.current ?? []), { interval: 1 }).toEqual(expected);
  }
}

it.for(seeds(SEEDS))(
  'searches, marks and entries follow concurrent writes (GOSSIPSTORE_SEED=%i)',
  { timeout: 120_000 },
  async (seed) => {
    const dice = new Dice(seed);
    const devices = [await device(), await device(), await device()];
    for (let step = 0; step < STEPS; step += 1) {
      const one = dice.pick(devices);
      const rows = dice.pick(one.tabs).collection('issues');
      const present = await rows.find();
      const row = present.length > 0 && dice.chance(0.85) ? dice.pick(present) : undefined;
      const action = row ? dice.pick(['title', 'votes', 'type', 'type', 'meet', 'meet', 'mark', 'delete']) : 'insert';
      const id = row?.id ?? `r${step}`;
      if (action === 'insert') await rows.insert({ id });
      else if (action === 'title') await rows.update(id, { title: `${dice.pick(WORDS)} ${step}` });
      else if (action === 'votes') await rows.update(id, { votes: increment(1) });
      else if (action === 'delete' && dice.chance(0.3)) await rows.delete(id);
      else if (action === 'mark') one.marks.set(await dice.pick(one.tabs).mark(), new Set(one.known));
      else if (action === 'type' && row) {
        const { doc, close } = await row.body.open();
        doc.getText().insert(dice.below(doc.getText().length + 1), dice.pick(WORDS));
        await close();
      } else if (action === 'meet') {
        const other = dice.pick(devices.filter((other) => other !== one));
        await meet(one.store, other.store);
        one.known = new Set([...one.known, ...other.known]);
        other.known = new Set(one.known);
      }
      if (['insert', 'title', 'votes', 'type'].includes(action))
        one.known.add({ id, isRecorded: /title|votes/.test(action) });

      await checkSearches(one, dice);
      const ids = idsOf(await rows.find());
      for (const [changedSince, seen] of one.marks) {
        const changed = new Set(idsOf([...one.known].filter((write) => !seen.has(write))));
        expect(idsOf(await rows.find({ changedSince }))).toEqual(ids.filter((id) => changed.has(id)));
      }
      if (!ids.includes(id)) continue;
      const recorded = [...one.known].filter((write) => write.id === id && write.isRecorded);
      await expect.poll(async () => (await rows.history({ id }).ready).length, { interval: 1 }).toBe(recorded.length);
    }
  },
);

it.for(seeds(SEEDS))(
  'replaying a history gives the present fields, and a mark selects the rows that differ (GOSSIPSTORE_SEED=%i)',
  { timeout: 120_000 },
  async (seed) => {
    const dice = new Dice(seed);
    const stores: Store[] = [await member({ schema }), await member({ schema })];
    let hasSetSameVotes = false;
    let backup = await (stores[0] as Store).export();
    for (let step = 0; step < STEPS; step += 1) {
      const store = dice.pick(stores);
      const rows = store.collection('issues');
      const id = dice.pick(['a', 'b']);
      const label = dice.pick(WORDS);
      const change = dice.pick([
        { title: label },
        { title: undefined, votes: 7 },
        { votes: increment(1) },
        { labels: add(label) },
        { labels: remove(label) },
      ]);
      const other = stores.find((other) => other !== store) as Store;
      const [changedSince, before] = [await other.mark(), await other.collection('issues').find()];
      let mayReadTheSame = false;
      // Setting `votes` is a write even if it has that value, and so is the undo of that.
      const reverse = (call: 'undo' | 'redo') => store[call]().then(() => (mayReadTheSame = hasSetSameVotes));
      hasSetSameVotes ||= change.votes === 7 && before.some((row) => row.id === id && row.votes === 7);
      await skipTime();
      await dice.pick<() => Promise<unknown>>([
        () => rows.upsert(id, change as never),
        () => rows.upsert(id, change as never),
        () => rows.insert({ id, title: label }, { ifMissing: true }),
        () => reverse('undo'),
        () => reverse('redo'),
        () => (dice.chance(0.4) ? rows.delete(id) : store.export().then((file) => (backup = file))),
        async () => dice.chance(0.3) && store.restore(backup).then(() => (mayReadTheSame = true)),
      ])();
      await meet(...(stores as [Store, Store]));
      const selected = idsOf(await other.collection('issues').find({ changedSince }));
      const after = await other.collection('issues').find();
      const differs = (row: Issue) => !before.some((earlier) => stateOf(earlier) === stateOf(row));
      // A restore may also write a row anew that reads the same.
      const expected = after.filter((row) => differs(row) || (mayReadTheSame && selected.includes(row.id)));
      expect({ step, selected }).toEqual({ step, selected: idsOf(expected) });
      for (const id of ['a', 'b']) {
        const { title, votes, labels } = (await rows.get(id)) ?? {};
        const entries = (await rows.history({ id }).ready).toReversed();
        expect({ step, ...Object.fromEntries(entries.map(({ field, to }) => [field, to])) }).toEqual({
          step,
          title,
          votes,
          labels,
        });
      }
    }
  },
);
