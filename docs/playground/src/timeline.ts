// A lane for each replica, with its writes and the messages that brought those of others.
import { html, svg } from 'lit';
import { NAMES, type Person, peopleOf } from './layout.js';
import { colourOf } from './stage.js';
import { covers, type Hop, type World, type Write } from './world.js';

const WIDTH = 1056;
const LEFT = 130;
const LANE = 34;

/** The shortest and the longest time that is shown, in milliseconds. */
const SPAN_MIN = 16_000;
const SPAN_MAX = 40_000;

export function timeline(world: World, pointed: Write | undefined, point: (write: Write | undefined) => void) {
  const { now } = world.network;
  const people = peopleOf(world.layout);
  const start = Math.max(0, now - SPAN_MAX);
  const x = (time: number) =>
    LEFT + (Math.max(0, time - start) / Math.max(SPAN_MIN, now - start)) * (WIDTH - LEFT - 30);
  const y = (person: Person) => 24 + people.indexOf(person) * LANE;
  const height = 8 + people.length * LANE;
  const hop = ({ from, to, sentAt, at, isGossip, dots }: Hop) => {
    const colour = isGossip ? colourOf(world.personOf(dots[0]?.by)) : 'var(--brand)';
    return svg`<g opacity=${!pointed || covers(dots, pointed.dot) ? 1 : 0.15} fill=${colour} stroke=${colour}>
      <path d="M${x(sentAt)} ${y(from)}L${x(at)} ${y(to)}" stroke-width=${isGossip ? 1.4 : 3.5} />
      <circle cx=${x(at)} cy=${y(to)} r="3" />
    </g>`;
  };
  const partition = ({ from, until = now }: World['partitions'][number]) => {
    const width = Math.max(4, x(until) - x(from));
    return svg`<rect class="partition" x=${x(from)} y=${y('B') + 9} width=${width} height="16" rx="4" />
      <text x=${x(from) + width - 6} y=${y('B') + 21} text-anchor="end">${width > 70 ? 'partition' : ''}</text>`;
  };
  const write = (write: Write, index: number, all: Write[]) => {
    const { at, person, label } = write;
    const isCrowded = all.slice(0, index).some((other) => other.person === person && x(at) - x(other.at) < 100);
    const [enter, leave] = [() => point(write), () => point(undefined)];
    return svg`<g class="write" tabindex="0" role="img" aria-label=${describe(world, write)} fill=${colourOf(person)}
        @pointerenter=${enter} @focus=${enter} @pointerleave=${leave} @blur=${leave}>
      <circle cx=${x(at)} cy=${y(person)} r="7" />
      <text x=${x(at) - 10} y=${y(person) + 4} text-anchor="end">${isCrowded ? '' : label}</text>
    </g>`;
  };
  return html`<div class="timeline">
    <p class="legend">
      <b>What happened</b>
      <span class="grow">${pointed ? describe(world, pointed) : 'Point at a write to see who had it, and when'}</span>
      <span><i class="dot"></i> write</span> <span><i class="line"></i> gossip</span> <span><i class="line session"></i> anti-entropy</span>
    </p>
    <svg viewBox="0 0 ${WIDTH} ${height}" role="group" aria-label="Time line">
      ${world.partitions.filter(({ until = now }) => until >= start).map(partition)}
      ${people.map((person) => svg`<path class="lane" d="M52 ${y(person)}H${WIDTH}" /><text class="name" y=${y(person) + 4} fill=${colourOf(person)}>${NAMES[person]}</text>`)}
      ${world.hops.filter(({ at }) => at >= start).map(hop)}
      <path class="now" d="M${x(now)} 12V${height}" />
      ${world.writes.filter(({ at }) => at >= start).map(write)}
    </svg>
  </div>`;
}

function describe({ hops }: World, { person, label, at, dot }: Write): string {
  const arrivals = hops
    .filter(({ dots }) => covers(dots, dot))
    .map((hop) => `${NAMES[hop.to]} after ${((hop.at - at) / 1_000).toFixed(1)} s`);
  return `${NAMES[person]}: ${label}. It reached ${arrivals.join(', ') || 'nobody yet'}.`;
}
