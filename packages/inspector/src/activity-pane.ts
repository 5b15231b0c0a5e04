// The last changes, messages and errors.
import { html } from 'lit';
import { time } from './format.js';
import { type Pane, type Shell, table, textOf } from './pane.js';
import { DOCS } from './problems.js';
import type { Activity, Session } from './session.js';

/** The filter reaches the older ones. */
const LINES_MAX = 200;

const PAGES = { change: 'guides/data.md', message: 'protocol.md', error: 'errors.md' };

export class ActivityPane implements Pane {
  readonly #session: Session;
  readonly #shell: Shell;
  #filter = '';

  constructor(session: Session, shell: Shell) {
    this.#session = session;
    this.#shell = shell;
  }

  render() {
    const session = this.#session;
    const { update } = this.#shell;
    const matching = session.activity.filter(({ kind, text }) =>
      `${kind} ${text}`.toLowerCase().includes(this.#filter),
    );
    const filter = (event: Event) => {
      this.#filter = textOf(event).toLowerCase();
      update();
    };
    const pause = () => {
      session.isPaused = !session.isPaused;
      update();
    };
    const line = ({ at, kind, text }: Activity) => html`<tr>
      <td class="soft">${time(at)}</td><td><a href=${DOCS + PAGES[kind]} target="_blank" rel="noreferrer">${kind}</a></td>
      <td class="wrap ${kind === 'error' ? 'fault' : ''}">${text}</td></tr>`;
    return html`<div class="bar">
        <input type="search" class="grow" aria-label="Filter" placeholder="Filter, such as error or TXN" @input=${filter} />
        <button aria-pressed=${session.isPaused} @click=${pause}>Pause</button>
      </div>
      ${table(['at', 'kind', 'what'], matching.slice(0, LINES_MAX).map(line), 'Changes and messages are recorded while the inspector is open.')}`;
  }
}
