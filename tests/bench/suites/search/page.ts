/** An issue tracker with shared texts, searched by the engine and by an index of MiniSearch. */
import { defineCollection, defineSchema, GossipStore, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import MiniSearch from 'minisearch';
import { Doc } from 'yjs';

declare const longTasks: readonly PerformanceEntry[];

export interface Issue {
  readonly title: string;
  readonly body: string;
}

const WORDS = 'railroad commerce';
const EDITS = 500;

const plain = defineCollection(typed<{ state: number }>());
const recorded = defineCollection(typed<{ state: number }>(), { history: ['state'] });
const issues = defineCollection(typed<{ title: string }>(), { docs: { body: yjs }, search: ['title', 'body'] });
const schema = defineSchema({ collections: { issues, plain, recorded } });

const readIssues = async (): Promise<Issue[]> => (await fetch('/issues.json')).json();

/** Resolves when the store is loaded. */
async function open() {
  const store = await GossipStore.open('bench', { schema, relays: [] });
  await store.increment('visits');
  return store;
}

async function timeOf(work: () => unknown): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

/** Inserts the rows, and returns the time of the device's very first search. */
export async function insert() {
  const store = await open();
  const toRow = ({ title, body }: Issue) => {
    const doc = new Doc();
    doc.getText().insert(0, body);
    return { title, body: doc as never };
  };
  await store.collection('issues').insertMany((await readIssues()).map(toRow), { undoable: false });
  return timeOf(() => store.collection('issues').count({ search: WORDS }));
}

export async function searchByEngine() {
  const rows = (await open()).collection('issues');
  const startedAt = performance.now();
  let count = 0;
  const show = async (search: string) => {
    const view = rows.view({ search, limit: 50, count: true });
    await view.ready;
    count = view.total as number;
  };
  const first = await timeOf(() => show(WORDS));
  const keys = await timeOfKeys(show);
  const durations = longTasks.filter(({ startTime }) => startTime >= startedAt).map(({ duration }) => duration);
  const texts = (await readIssues()).map(({ title, body }) => `${title}\n${body}`);
  let expected = 0;
  const scan = await timeOfKeys((search) => {
    const words = search.split(' ');
    expected = texts
      .map((text) => text.toLowerCase())
      .filter((text) => words.every((word) => text.includes(word))).length;
  });
  if (count !== expected) throw new Error(`the engine has found ${count} rows, and a plain scan ${expected}`);
  return { first, keys, scan, longestTask: Math.max(0, ...durations) };
}

/** It reads each text and indexes it, as an app without `search` has to at each visit. */
export async function searchByIndex() {
  const rows = (await open()).collection('issues');
  const index = new MiniSearch({ fields: ['title', 'text'] });
  const search = (words: string) => index.search(words, { prefix: true, combineWith: 'AND' });
  const first = await timeOf(async () => {
    for (const { id, title, body } of await rows.view().ready) index.add({ id, title, text: await body.text() });
    search(WORDS);
  });
  return { first, keys: await timeOfKeys(search) };
}

/** Returns the time of an awaited edit without a history, and with one. */
export async function edit() {
  const store = await open();
  const times = { plain: 0, recorded: 0 };
  for (let state = 0; state < EDITS; state += 1)
    for (const name of ['plain', 'recorded'] as const)
      times[name] += (await timeOf(() => store.collection(name).upsert(`r${state % 50}`, { state }))) / EDITS;
  return times;
}

/** Returns the mean time for each key of a further search. */
async function timeOfKeys(search: (words: string) => unknown): Promise<number> {
  const typed = 'public land';
  return (
    (await timeOf(async () => {
      for (let length = 1; length <= typed.length; length += 1) await search(typed.slice(0, length));
    })) / typed.length
  );
}
