// A shared task board.
import {
  between,
  defineCollection,
  defineSchema,
  GossipStore,
  increment,
  type Row,
  type RowConflict,
  typed,
} from '@gossipstore/core';
import { useField, useView } from '@gossipstore/core/react';
import { type DragEvent, StrictMode, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { copyLink, showFailure } from '../page.js';
import { seed } from '../seed.js';
import { relays } from '../settings.js';
import { sample } from './sample.js';

const CARD = { title: '', notes: '', assignee: '', done: false, column: '', order: '', likes: 0 };
const collections = {
  cards: defineCollection(typed<typeof CARD>(), { defaults: CARD }),
  comments: defineCollection(typed<{ card: string; text: string }>()),
};
const schema = defineSchema({ collections, presence: typed<string>() });
const store = await GossipStore.openLink(location, { name: 'tasks', relays, schema }).catch(showFailure);
await seed(store, sample);
const cards = store.collection('cards');
const comments = store.collection('comments');

function Board() {
  const [name, setName] = useState('Guest');
  useEffect(() => store.presence.set(name), [name]);
  const online = [name, ...(useView(store.presence.others).data ?? []).map(({ value }) => value)];
  return (
    <StrictMode>
      <header>
        I am <input aria-label="My name" value={name} onChange={({ target }) => setName(target.value)} />
        <button onClick={({ target }) => copyLink(store, target)}>Copy link</button>
        <output>Online: {online.join(', ')}</output>
      </header>
      {['To do', 'Doing', 'Done'].map((column) => (
        <Column key={column} name={column} />
      ))}
      <DeletedEdits />
    </StrictMode>
  );
}

/** A delete wins over a concurrent edit. The edit stays, and applies if the card comes back. */
function DeletedEdits() {
  const [edits, setEdits] = useState<RowConflict<typeof CARD>[]>([]);
  const refresh = async () => setEdits((await cards.conflicts()).filter(({ deleted }) => deleted));
  useEffect(() => cards.view().subscribe(refresh), []);
  return edits.map(({ id, fields }) => (
    <p key={id} role="alert" className="conflict">
      A deleted card has an edit: {Object.values(fields).map(([first]) => `“${first?.value}” `)}
      <button onClick={() => cards.insert({ id, column: 'To do', order: between() })}>Bring it back</button>{' '}
      <button onClick={() => cards.delete(id).then(refresh)}>Discard</button>
    </p>
  ));
}

function Column({ name }: { name: string }) {
  const { data: here = [] } = useView(cards.view({ where: { column: name }, orderBy: 'order' }));
  const end = between(here.at(-1)?.order);
  const drop = (event: DragEvent, order: string) => {
    event.stopPropagation();
    cards.update(event.dataTransfer.getData('text'), { column: name, order });
  };
  return (
    <section aria-label={name} onDragOver={(event) => event.preventDefault()} onDrop={(event) => drop(event, end)}>
      <h2>{name}</h2>
      {here.map((card, at) => (
        <div key={card.id} onDrop={(event) => drop(event, between(here[at - 1]?.order, card.order))}>
          <Card card={card} />
        </div>
      ))}
      <button onClick={() => cards.insert({ column: name, order: end })}>Add card</button>
    </section>
  );
}

function Card({ card }: { card: Row<typeof CARD> }) {
  const { id, done, likes, conflicts } = card;
  // Nobody could choose between two positions, so the winner stays.
  const { order: _, ...choices } = conflicts;
  const comment = (form: FormData) => void comments.insert({ card: id, text: String(form.get('text')) });
  return (
    <article draggable onDragStart={(event) => event.dataTransfer.setData('text', id)}>
      <input type="checkbox" checked={done} onChange={() => cards.update(id, { done: !done })} />
      <input placeholder="Title" {...useField(cards, card, 'title')} />
      <button onClick={() => cards.update(id, { likes: increment(1) })}>♥ {likes}</button>
      <button onClick={() => cards.delete(id)}>Delete</button>
      {Object.entries(choices).flatMap(([field, versions]) =>
        versions.map(({ value, by }) => (
          <button key={field + by} className="conflict" onClick={() => cards.update(id, { [field]: value })}>
            Keep {field} “{String(value)}”
          </button>
        )),
      )}
      <textarea placeholder="Notes" {...useField(cards, card, 'notes')} />
      <input placeholder="Assignee" {...useField(cards, card, 'assignee')} />
      <ul>
        {useView(comments.view({ where: { card: id } })).data?.map(({ id, text }) => (
          <li key={id}>{text}</li>
        ))}
      </ul>
      <form action={comment}>
        <input name="text" placeholder="Comment" required />
      </form>
    </article>
  );
}

createRoot(document.getElementById('root') as HTMLElement).render(<Board />);
