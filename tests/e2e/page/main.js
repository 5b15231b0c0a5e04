// The page that the browser tests of the engine drive: a list of plain keys under `item/`. Its
// address is `#join=INVITATION`, or `#list=NAME` with an optional `&relay=ADDRESS` and
// `&storage=memory`.
import { defineCollection, defineSchema, GossipStore } from '@gossipstore/core';
import { rescue } from '@gossipstore/core/inspect';
import { inviteRepeatably } from './repeatable-invitation.js';

/** More entries are stored, but not shown. */
const ROWS_MAX = 1_000;

window.GossipStore = GossipStore;
window.loadAccount = () => import('@gossipstore/core/account');

const byId = (id) => document.getElementById(id);

function element(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

function onEnter(input, submit) {
  input.addEventListener('keydown', ({ key }) => key === 'Enter' && submit(input.value));
  return input;
}

async function open() {
  const link = new URLSearchParams(location.hash.slice(1));
  const relays = link.has('relay') ? link.getAll('relay') : undefined;
  const storage = link.get('storage') ?? undefined;
  if (!link.has('join')) return GossipStore.open(link.get('list') ?? 'my-list', { relays, storage });
  // `readInvitation` would load the engine before `join` can connect to the relay.
  if (link.has('at-once')) return GossipStore.join(link.get('join'));
  const { name } = await GossipStore.readInvitation(link.get('join'));
  const secret = link.has('owner') ? Uint8Array.from(link.get('owner').split('.')) : undefined;
  const store = await GossipStore.join(link.get('join'), { name, secret });
  if (secret) await inviteRepeatably(store);
  history.replaceState(null, '', `#list=${name}`);
  return store;
}

function rowOf(key, item) {
  const text = element('button', { className: 'text' }, item.text);
  text.onclick = () => {
    const editor = element('input', { className: 'editor', value: item.text });
    text.replaceWith(onEnter(editor, (text) => store.set(key, { ...item, text })));
    editor.focus();
  };
  const row = element(
    'li',
    { className: 'row' },
    text,
    element('button', { onclick: () => store.delete(key) }, 'Delete'),
  );
  row.dataset.key = key;
  return row;
}

/** Adds a button for each concurrent value, which keeps that one. */
async function showSiblings(key, row) {
  const { values, context } = await store.getSiblings(key);
  for (const button of row.querySelectorAll('.version')) button.remove();
  for (const { value } of values.length > 1 ? values : []) {
    row.append(
      element('button', { className: 'version', onclick: () => store.set(key, value, { context }) }, value.text),
    );
  }
}

function showStatus({ status: { network, peers, storage } }) {
  const inSync = peers.length > 0 && peers.every((peer) => peer.inSync);
  Object.assign(byId('badge').dataset, { network, peers: peers.length, inSync });
  byId('notice').textContent = storage.problem ?? '';
}

function showPeople() {
  byId('people').replaceChildren(...store.presence.others.current.map(({ value }) => element('li', {}, value)));
}

addEventListener('error', ({ message }) => byId('errors').append(message));

const store = await open();
const rows = new Map();

store.view({ prefix: 'item/', limit: ROWS_MAX }).subscribe((_, { changed, removed }) => {
  for (const key of [...removed, ...changed.map(([key]) => key)]) rows.get(key)?.remove();
  for (const [key, item] of changed) rows.set(key, byId('list').appendChild(rowOf(key, item)));
});
// A sibling that does not win changes no view.
(async () => {
  for await (const { key } of store.changes({ prefix: 'item/' }))
    if (rows.has(key)) await showSiblings(key, rows.get(key));
})().catch(() => {});
onEnter(byId('new-text'), (text) => {
  byId('new-text').value = '';
  return store.set(`item/${crypto.randomUUID()}`, { text, done: false });
});

store.presence.set('Somebody');
store.presence.others.subscribe(showPeople);
showPeople();
onEnter(byId('own-name'), store.presence.set);

store.addEventListener('status', showStatus);
store.addEventListener('error', ({ error }) => byId('errors').append(error.message));
showStatus(store);

// Others see at once that this tab is gone. A page from the back/forward cache needs a new store.
addEventListener('pagehide', () => void store.close());
addEventListener('pageshow', ({ persisted }) => persisted && location.reload());

window.gossipstore = {
  store,
  GossipStore,
  defineCollection,
  defineSchema,
  rescue,
  loadNote: () => import('./note.js'),
  loadInspector: () => import('@gossipstore/inspector'),
};
