// The replicas, their links, and the messages on them.
import type { MessageInFlight } from '@gossipstore/core/testing';
import { html, nothing, svg } from 'lit';
import { styleMap } from 'lit/directives/style-map.js';
import { endsOf, NAMES, type Person, type Point, pointAt } from './layout.js';
import { type Action, type TextKey, VALUE_CHARS_MAX } from './script.js';
import type { Replica, World } from './world.js';

export interface StageControls {
  /** The value that is being edited, such as `A lunch`. */
  readonly editing: string | undefined;
  edit(value: string | undefined): void;
  act(...actions: Action[]): void;
}

/** A stack shows its last dots, and a message its first. */
const STACK_DOTS_MAX = 4;
const PARCEL_DOTS_MAX = 5;

const SCISSORS = html`<svg viewBox="0 0 24 24" aria-hidden="true">
  <circle cx="5" cy="6" r="3" /><circle cx="5" cy="18" r="3" /><path d="M7.5 8 21 19M7.5 16 21 5" />
</svg>`;

const CAPTION = html`<small>
  <b>Version vector:</b> a dot for each write, a column for each author. A hollow dot is missing.
</small>`;

/** The stage scales with its font size. */
const em = (pixels: number) => `${pixels / 14}em`;
const at = ([x, y]: Point) => ({ left: em(x), top: em(y) });

export const colourOf = (person: Person) => `var(--${person})`;

export function stage(world: World, controls: StageControls) {
  const { layout, replicas, network } = world;
  const { messages } = network;
  const totals = Object.fromEntries(replicas.map(({ person, counts }) => [person, counts[person] ?? 0]));
  const [width, height] = layout.size;
  return html`<div class="stage" style=${styleMap({ width: em(width), height: em(height) })}>
    <svg viewBox="0 0 ${width} ${height}" aria-hidden="true">
      ${Object.entries(layout.links).map(([link, path]) => {
        const isBusy = messages.some(
          (message) => linkOf(message) === link && !['TXN', 'DIGEST', 'ACK'].includes(message.kind),
        );
        return svg`<polyline class="wire ${world.cut.has(link) ? 'cut' : isBusy ? 'session' : ''}" points=${path.join(' ')} />`;
      })}
    </svg>
    ${replicas.map((replica) => card(world, replica, totals, controls))}
    ${Object.entries(layout.links).map(([link, path]) => {
      const isCut = world.cut.has(link);
      const names = endsOf(link).map((person) => NAMES[person]);
      return html`<button class="scissors ${isCut ? 'cut' : ''}" style=${styleMap(at(pointAt(path, 0.5)))}
        aria-label="${isCut ? 'mend' : 'cut'} the link of ${names.join(' and ')}" @click=${() => controls.act([isCut ? 'mend' : 'cut', link])}>${isCut ? 'mend' : SCISSORS}</button>`;
    })}
    ${layout.caption ? html`<p class="caption" style=${styleMap(at(layout.caption))}>${CAPTION}</p>` : nothing}
    <div aria-hidden="true">${messages.map((message) => parcel(world, message))}</div>
  </div>`;
}

const linkOf = ({ from, to }: MessageInFlight) => [from.name, to.name].sort().join('');

function card(
  world: World,
  { person, texts, likes, counts }: Replica,
  totals: Record<string, number>,
  controls: StageControls,
) {
  const { places, card } = world.layout;
  const lacks = Object.entries(totals).reduce((sum, [author, total]) => sum + total - (counts[author] ?? 0), 0);
  const name = NAMES[person];
  const style = {
    ...at(places[person] as Point),
    width: em(card[0]),
    height: em(card[1]),
    '--colour': colourOf(person),
  };
  const text = (key: TextKey) => {
    const values = texts[key];
    if (controls.editing === `${person} ${key}`) {
      const onKeyDown = (event: KeyboardEvent) => {
        if (event.key !== 'Enter' && event.key !== 'Escape') return;
        event.preventDefault();
        if (event.key === 'Enter')
          controls.act(['write', person, key, (event.target as HTMLInputElement).value.trim()]);
        controls.edit(undefined);
      };
      return html`<input aria-label="${key} at ${name}. Enter writes it, and an empty text deletes it" placeholder="delete" maxlength=${VALUE_CHARS_MAX}
        value=${values[0]?.value ?? ''} @keydown=${onKeyDown} @blur=${() => controls.edit(undefined)} />`;
    }
    return html`<button class=${values.length > 1 ? 'siblings' : ''} data-edit="${person} ${key}" title="Change ${key} at ${name}" @click=${() => controls.edit(`${person} ${key}`)}>
      ${values.map(({ value, by }) => html`<span class="value" data-by=${by} style=${styleMap({ '--colour': colourOf(by) })}>${value}</span>`)}
      ${values.length === 0 ? html`<span class="none">none</span>` : nothing}
    </button>`;
  };
  return html`<div class="replica ${lacks === 0 ? 'complete' : ''}" role="group" aria-label=${name} style=${styleMap(style)}>
    <p class="owner"><span class="face" aria-hidden="true">${person}</span> <b>${name}</b>
      <small>${lacks === 0 ? '✓ has everything' : `lacks ${lacks} write${lacks === 1 ? '' : 's'}`}</small></p>
    <dl>
      <dt>lunch</dt><dd data-key="lunch">${text('lunch')}</dd>
      <dt>likes</dt><dd data-key="likes"><button title="Add a like at ${name}" @click=${() => controls.act(['like', person])}><span class="likes">${likes}</span> <span class="plus">like</span></button></dd>
      <dt>room</dt><dd data-key="room">${text('room')}</dd>
    </dl>
    <div class="vector" role="img" aria-label="Version vector: ${Object.entries(counts)
      .map(([author, count]) => `${NAMES[author as Person]} ${count}`)
      .join(', ')}">
      ${Object.entries(counts).map(([author, count]) => stack(author as Person, count, totals[author] ?? 0))}
    </div>
  </div>`;
}

function stack(author: Person, count: number, total: number) {
  const numbers = Array.from({ length: Math.min(total, STACK_DOTS_MAX) }, (_, index) => total - index);
  return html`<div class="stack" style=${styleMap({ '--colour': colourOf(author) })}>
    ${numbers.map((n) => html`<i class=${n <= count ? 'dot' : 'dot hollow'}></i>`)}
    <span class="count">${count}</span><span class="author">${author}</span>
  </div>`;
}

function parcel(world: World, message: MessageInFlight) {
  const { kind, dots, from, sentAt, arrivesAt, isLost } = message;
  const link = linkOf(message);
  const isCalm = matchMedia('(prefers-reduced-motion: reduce)').matches;
  const progress = isCalm ? 0.25 : (world.network.now - sentAt) / Math.max(1, arrivesAt - sentAt);
  const point = pointAt(world.layout.links[link] as Point[], link.startsWith(from.name) ? progress : 1 - progress);
  const style = styleMap({ ...at(point), opacity: isLost ? Math.max(0, 1 - 1.6 * progress) : 1 });
  if (kind === 'HELLO') return html`<span class="parcel word" style=${style}>vector</span>`;
  if (dots.length === 0) return kind === 'DIGEST' ? html`<span class="digest" style=${style}></span>` : nothing;
  const count = dots.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  const authors = dots.flatMap(({ by, first, last }) =>
    Array<Person>(Math.min(last - first + 1, PARCEL_DOTS_MAX)).fill(world.personOf(by)),
  );
  return html`<span class="parcel ${kind === 'END' ? 'session' : ''}" style=${style}>
    ${authors.slice(0, PARCEL_DOTS_MAX).map((author) => html`<i class="dot" style=${styleMap({ '--colour': colourOf(author) })}></i>`)}
    ${count > PARCEL_DOTS_MAX ? count : nothing}
  </span>`;
}
