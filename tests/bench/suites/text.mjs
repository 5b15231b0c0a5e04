import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Doc } from 'yjs';
import { ROOT } from '../../../scripts/paths.mjs';
import { lower, OURS } from '../harness/rows.mjs';

export const title = 'Shared text';
export const description = `The package in Node, with a store in a folder, in processor time. The text is this project's
protocol. A keystroke includes the disk, compactions and a view of 50 notes. Yjs alone stores nothing; both include a short pause.`;
export const parts = ['package'];

const TEXT = readFileSync(join(ROOT, 'core', 'PROTOCOL.md'), 'utf8').slice(0, 100_000);

export async function measure(harness) {
  const { defineCollection, defineSchema, GossipStore, typed } = await import('@gossipstore/core');
  const { yjs } = await import('@gossipstore/core/yjs');
  const schema = defineSchema({ collections: { notes: defineCollection(typed(), { docs: { body: yjs } }) } });
  const store = await GossipStore.open('text', { schema, relays: [], storage: { directory: harness.folder } });
  harness.defer(() => store.close());
  const notes = store.collection('notes');
  const excerpt = (_, n) => ({ body: docOf(TEXT.slice(16 * n, 16 * n + 2_000)) });
  await notes.insertMany(Array.from({ length: harness.scale(5_000, 50) }, excerpt));
  const list = await processorMs(() => notes.find());
  const all = await notes.find();
  const texts = await processorMs(() => Promise.all(all.map(({ body }) => body.text())));

  notes.view({ orderBy: '-updatedAt', limit: 50 }).subscribe(() => {});
  const { body } = await notes.get((await notes.insert({ body: docOf(TEXT) })).id);
  const docs = { [OURS]: (await body.open()).doc, Yjs: docOf(TEXT) };
  const count = harness.scale(400, 5);
  const { keystroke } = await harness.rounds('typing', 5, Object.keys(docs), async (name) => {
    const total = await processorMs(async () => {
      for (let at = 0; at < count; at += 1) {
        docs[name].getText().insert(50_000 + at, TEXT[at]);
        await setTimeout(10);
      }
    });
    return { keystroke: total / count };
  });
  return [
    lower('a keystroke in a text of 100 KB', 'ms', keystroke, { rival: 'Yjs' }),
    lower('a list of 5,000 notes of 2 KB', 'ms', list),
    lower('… and the plain text of all', 'ms', texts),
  ];
}

function docOf(text) {
  const doc = new Doc();
  doc.getText().insert(0, text);
  return doc;
}

async function processorMs(work) {
  const start = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1_000;
}
