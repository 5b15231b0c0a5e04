/** The cards of both contenders, and the times at which they are painted. */

import { memo } from 'react';

export const COUNT = Number(new URLSearchParams(location.search).get('cards'));

export const newCard = (n) => ({
  title: `Card number ${n}`,
  notes: `What has to be done for card ${n}, in a few words`,
  assignee: ['Ada', 'Ben', 'Eve'][n % 3],
  done: n % 4 === 0,
  order: String(n).padStart(6, '0'),
});

export const Card = memo(({ title, notes, assignee, done }) => (
  <article>
    <input type="checkbox" checked={done} readOnly />
    <b>{title}</b>
    <p>{notes}</p>
    <i>{assignee}</i>
  </article>
));

/** Waits for the first frame in which `isShown` is true. Returns the milliseconds since 1970. */
async function painted(isShown) {
  do await new Promise(requestAnimationFrame);
  while (!isShown());
  // The frame is painted before the next task runs.
  await new Promise((resolve) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = resolve;
    port2.postMessage(undefined);
  });
  return performance.timeOrigin + performance.now();
}

const cards = () => document.getElementsByTagName('article');

const allPainted = painted(() => cards().length === COUNT);

/** Resolves when all cards are on the screen. Returns the milliseconds since the navigation. */
export const timeToAllPainted = async () => (await allPainted) - performance.timeOrigin;

/** Resolves when the first card has this title on the screen. */
export const titlePainted = (title) => painted(() => cards()[0].querySelector('b').textContent === title);

/**
 * Changes the title of the first card without React or a store. Returns the milliseconds until it
 * is painted, which no store can do without.
 */
export async function timeDomEdit(title) {
  const start = performance.timeOrigin + performance.now();
  cards()[0].querySelector('b').textContent = title;
  return (await titlePainted(title)) - start;
}
