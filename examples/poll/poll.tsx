// A poll. Votes are counters, so votes of several people at the same time add up.
import { defineCollection, defineSchema, GossipStore, increment, typed } from '@gossipstore/core';
import { useView } from '@gossipstore/core/react';
import { useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { copyLink, showFailure } from '../page.js';
import { seed } from '../seed.js';
import { relays } from '../settings.js';
import { sample } from './sample.js';

const schema = defineSchema({
  collections: { options: defineCollection(typed<{ text: string; votes: number }>(), { defaults: { votes: 0 } }) },
  keys: typed<{ question: string }>(),
});
const store = await GossipStore.openLink(location, { name: 'poll', relays, schema }).catch(showFailure);
await seed(store, sample);
const options = store.collection('options');

function Poll() {
  const { data: question = '' } = useView(store.view('question'));
  const { data: rows = [] } = useView(options.view());
  const all = rows.reduce((sum, { votes }) => sum + votes, 0);
  const add = (form: FormData) => void options.insert({ text: String(form.get('text')) });
  return (
    <>
      <button onClick={({ target }) => copyLink(store, target)}>Copy link</button>
      <h1>
        <textarea
          rows={1}
          aria-label="Question"
          placeholder="Question"
          value={question}
          onChange={({ target }) => store.set('question', target.value.replaceAll('\n', ''))}
        />
      </h1>
      <Versions question={question} />
      {rows.map(({ id, text, votes }) => (
        <p key={id}>
          <button onClick={() => options.update(id, { votes: increment(1) })}>{text}</button>{' '}
          <meter aria-label={text} value={votes} max={Math.max(all, 1)} /> {votes}
        </p>
      ))}
      <form action={add}>
        <input name="text" placeholder="Option" required />
      </form>
    </>
  );
}

/** Offers the questions that two people have written without knowing of each other. */
function Versions({ question }: { question: string }) {
  const [siblings, setSiblings] = useState<Awaited<ReturnType<typeof read>>>();
  const read = () => store.getSiblings('question');
  const refresh = () => void read().then(setSiblings);
  useEffect(() => {
    refresh();
    store.addEventListener('conflict', refresh);
    return () => store.removeEventListener('conflict', refresh);
  }, [question]);
  if (!siblings || siblings.values.length < 2) return null;
  const keep = (value: string) => store.set('question', value, { context: siblings.context }).then(refresh);
  return siblings.values.map(({ value, by }) => (
    <button key={by} className="conflict" onClick={() => keep(value)}>
      Keep “{value}”
    </button>
  ));
}

createRoot(document.getElementById('root') as HTMLElement).render(<Poll />);
