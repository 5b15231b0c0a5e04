import { addItem, invite, list, store } from './store';

function element(tag: string, properties: Partial<HTMLInputElement>, ...children: (Node | string)[]) {
  const element = document.createElement(tag);
  Object.assign(element, properties);
  element.append(...children);
  return element;
}

document.querySelector('#invite')?.addEventListener('click', invite);
document.querySelector('form')?.addEventListener('submit', addItem);
document.querySelector('#app')?.removeAttribute('hidden');

const showArrival = () => document.querySelector('#waiting')?.toggleAttribute('hidden', store.status.arrived);
store.addEventListener('status', showArrival);
showArrival();

list.view.subscribe((items) => {
  const lines = items.map(({ id, text, done, likes }) => {
    const onchange = () => list.setDone(id, !done);
    const box = element('input', { id: `done ${id}`, type: 'checkbox', checked: done, onchange });
    const like = element('button', { id: `like ${id}`, onclick: () => list.like(id) }, `♥ ${likes}`);
    const remove = element('button', { id: `delete ${id}`, onclick: () => list.remove(id) }, 'Delete');
    return element('li', {}, element('label', {}, box, text), like, remove);
  });
  const focused = document.activeElement?.id ?? '';
  document.querySelector('ul')?.replaceChildren(...lines);
  document.getElementById(focused)?.focus();
});
