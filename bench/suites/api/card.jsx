/** What the pages of both contenders share: the cards, and when they are on the screen. */

import { memo } from 'react';

export const COUNT = 5_000;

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

/**
 * Resolves after the first frame that shows what `isThere` waits for. Returns the milliseconds since
 * 1970.
 */
export async function painted(isThere) {
  do await new Promise(requestAnimationFrame);
  while (!isThere());
  // The frame is painted before the next task runs.
  await new Promise((resolve) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = resolve;
    port2.postMessage(undefined);
  });
  return performance.timeOrigin + performance.now();
}

const cards = () => document.getElementsByTagName('article');

/** Resolves when all cards are on the screen. Returns the milliseconds since the navigation. */
export const allPainted = async () => (await painted(() => cards().length === COUNT)) - performance.timeOrigin;

/** Resolves when the first card has this title on the screen. */
export const titlePainted = (title) => painted(() => cards()[0].querySelector('b').textContent === title);

/**
 * Changes the title of the first card without React or a store. Returns the milliseconds until it
 * is painted, which no store can do without.
 */
export async function retitle(title) {
  const start = performance.timeOrigin + performance.now();
  cards()[0].querySelector('b').textContent = title;
  return (await titlePainted(title)) - start;
}
