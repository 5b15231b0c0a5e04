// A chat with presence: it lists the people online, and marks those that are typing.
import { defineSchema, GossipStore, typed } from '@gossipstore/core';
import { copyLink, remember, showFailure } from '../page.js';
import { seed } from '../seed.js';
import { relays } from '../settings.js';
import { sample } from './sample.js';

/** The presence of one tab. */
interface Me {
  name: string;
  isTyping: boolean;
}

const element = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;
const text = element<HTMLInputElement>('text');

const schema = defineSchema({ presence: typed<Me>() });
const store = await GossipStore.openLink(location, { name: 'chat', relays, schema }).catch(showFailure);
const name = remember(element('name'));
await seed(store, sample);
const messages = store.collection<{ from: string; text: string }>('messages');

// Ids begin with the time, so the rows are in the order in which they were written.
messages.view({ orderBy: '-id', limit: 100 }).subscribe((rows) => {
  const lines = rows.map(({ from, text }) => {
    const line = document.createElement('li');
    line.textContent = `${from}: ${text}`;
    return line;
  });
  // A person who has scrolled up to read stays there.
  const isAtEnd = scrollY + innerHeight >= document.documentElement.scrollHeight - 40;
  element('messages').replaceChildren(...lines.reverse());
  if (isAtEnd) scrollTo(0, document.documentElement.scrollHeight);
});

const publish = () => store.presence.set({ name: name.value, isTyping: text.value !== '' });
publish();
name.oninput = publish;
text.oninput = publish;

store.presence.others.subscribe((tabs) => {
  const others = tabs.map(({ value: { name, isTyping } }) => (isTyping ? `${name} is typing` : name));
  element('others').textContent = others.length > 0 ? `Here: ${others.join(', ')}` : '';
});

element('form').onsubmit = (event) => {
  event.preventDefault();
  messages.insert({ from: name.value, text: text.value });
  text.value = '';
  publish();
};

element('link').onclick = ({ target }) => copyLink(store, target);
