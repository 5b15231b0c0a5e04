// `<gossipstore-playground scene="siblings">`. With the attribute `page` it is a whole page, whose
// address names the scene or contains a script.
import { html, LitElement, nothing, unsafeCSS } from 'lit';
import { FIVE, THREE } from './layout.js';
import { Player } from './player.js';
import { scenesOf } from './scenes.js';
import { type Action, parseScript, type Script, toFragment } from './script.js';
import { stage } from './stage.js';
import styles from './style.css?inline';
import { timeline } from './timeline.js';
import type { Write } from './world.js';

/** A narrower element has three replicas. The style sheet has the same limit. */
const FIVE_WIDTH_MIN = 1_150;

const DELAYS = [100, 600, 1_500];
const LOSSES = [0, 30, 100];

/** How many sentences a screen reader can look back. */
const LOG_LINES = 12;

class Playground extends LitElement {
  static override styles = unsafeCSS(styles);

  /** `undefined` while a scene is being opened. */
  player: Player | undefined;
  #editing: string | undefined;
  #pointed: Write | undefined;
  #notice = '';
  #openings = 0;

  override connectedCallback(): void {
    super.connectedCallback();
    if (this.hasAttribute('page')) addEventListener('hashchange', this.#start);
    this.#start();
  }

  override disconnectedCallback(): void {
    super.disconnectedCallback();
    removeEventListener('hashchange', this.#start);
    this.#openings += 1;
    void this.player?.close();
  }

  readonly #start = (): void => {
    const fields = new URLSearchParams(this.hasAttribute('page') ? location.hash.slice(1) : '');
    const script = parseScript(fields.get('script') ?? '');
    this.#notice = fields.has('script') && !script ? 'This link is incomplete, so the playground starts anew.' : '';
    const scene = fields.get('scene') ?? this.getAttribute('scene') ?? 'tour';
    void this.#open(script ?? { scene, layout: this.clientWidth >= FIVE_WIDTH_MIN ? FIVE : THREE });
  };

  async #open(script: Parameters<typeof Player.open>[0]): Promise<void> {
    const opening = ++this.#openings;
    try {
      const player = await Player.open(script, () => this.requestUpdate());
      const isLatest = opening === this.#openings;
      void (isLatest ? this.player : player)?.close();
      if (isLatest) this.player = player;
    } catch (error) {
      this.#notice = `The replicas could not start: ${(error as Error).message}`;
    }
    this.requestUpdate();
  }

  override render() {
    const { player } = this;
    if (!player) return html`<p class="loading" role="status">${this.#notice || 'Starting the replicas…'}</p>`;
    const { world } = player;
    const act = (...actions: Action[]) => void player.act(actions);
    const point = (write: Write | undefined) => {
      this.#pointed = write;
      this.requestUpdate();
    };
    return html`<div class="playground ${world.layout === FIVE ? 'five' : 'three'}" aria-busy=${!world.network.isSettled}>
      ${this.#guide(player)}
      <div class="scene">
        ${this.#tools(player, act)}
        <div class="scroller">${stage(world, { editing: this.#editing, edit: this.#edit, act })}</div>
        ${world.layout === FIVE ? timeline(world, this.#pointed, point) : nothing}
      </div>
      ${this.#results(player)}
    </div>
    <div class="visually-hidden" role="log" aria-label="What happened">${world.log.slice(-LOG_LINES).map((line) => html`<p>${line}</p>`)}</div>`;
  }

  #guide(player: Player) {
    const { scene, step, outcome, beforeStep } = player;
    const next = scene.steps[step];
    const again = async (script: Script) => {
      await this.#open(script);
      await this.player?.next();
    };
    const startOver = () => {
      // The address may still have a copied scene.
      if (this.hasAttribute('page')) history.replaceState(null, '', `#scene=${player.name}`);
      return this.#open({ scene: player.name, layout: player.world.layout });
    };
    return html`<div class="guide">
      ${this.hasAttribute('page') ? html`<h1>${scene.title}</h1>` : nothing}
      <p class="intro">${scene.intro}</p>
      <ol>
        ${scene.steps.map(({ title, term }, index) => {
          const isDone = index < step - 1 || (index === step - 1 && outcome !== undefined);
          return html`<li class=${isDone ? 'done' : ''} aria-current=${index === Math.max(0, step - 1) ? 'step' : 'false'}>
            <span class="number">${isDone ? '✓' : index + 1}</span> <span class="grow">${title}</span> <small>${isDone ? term : nothing}</small>
          </li>`;
        })}
      </ol>
      <div class="outcome">
        <p role="status">${outcome ?? (step > 0 ? 'Watch the dots…' : nothing)}</p>
        <button class="button primary" @click=${() => (next ? player.next() : startOver())}>
          ${next ? (step > 0 ? `Next: ${next.title.toLowerCase()}` : next.title) : 'Start over'}
        </button>
        ${beforeStep ? html`<button class="button" @click=${() => again(beforeStep)}>Repeat</button>` : nothing}
      </div>
    </div>`;
  }

  #results({ world: { score }, scene, step, name, world }: Player) {
    const choose = ({ target }: Event) => {
      location.hash = `scene=${(target as HTMLSelectElement).value}`;
    };
    const scenes = Object.entries(scenesOf(world.layout));
    return html`<div class="results">
      <div class="score">
        <p><b>${score.made.toLocaleString('en')}</b> ${score.made === 1 ? 'write' : 'writes'} made</p>
        <p><b class="good">${score.lost}</b> lost here</p>
        <p><b class="bad">${score.lostIfLastWon}</b> lost if the last write won</p>
      </div>
      <pre><small>This step in your code</small>${scene.steps[Math.max(0, step - 1)]?.code}</pre>
      ${
        this.hasAttribute('page')
          ? html`<label class="button">Scene <select @change=${choose}>
              ${scenes.map(([key, { title }]) => html`<option value=${key} .selected=${key === name}>${key === 'tour' ? 'The tour' : title}</option>`)}
            </select></label>`
          : nothing
      }
    </div>`;
  }

  #tools(player: Player, act: (...actions: Action[]) => void) {
    const { world, isHeld } = player;
    const states = new Set(world.replicas.map(({ counts }) => JSON.stringify(counts))).size;
    const select = (kind: 'delay' | 'loss', label: string, values: number[], unit: string) =>
      html`<label class="button">${label} <select @change=${({ target }: Event) => act([kind, Number((target as HTMLSelectElement).value)])}>
        ${values.map((value) => html`<option value=${value} .selected=${value === world[kind]}>${value} ${unit}</option>`)}
      </select></label>`;
    return html`<div class="tools">
      <p class="grow"><b class=${states > 1 ? 'waiting' : 'good'}>${states > 1 ? `${states} different states` : 'All in sync'}</b> <span role="status">${this.#notice}</span></p>
      <button class="button" @click=${() => act(...world.layout.middle.map((link): Action => ['cut', link]))}>Cut in two</button>
      <button class="button" @click=${() => act(...[...world.cut].map((link): Action => ['mend', link]))}>Mend all</button>
      ${select('delay', 'Delay', DELAYS, 'ms')} ${select('loss', 'Loss', LOSSES, '%')}
      <button class="button" aria-pressed=${isHeld} @click=${() => player.hold(!isHeld)}>Hold messages</button>
      <button class="button" @click=${() => this.#copy(player)}>Copy scene</button>
    </div>`;
  }

  async #copy({ script }: Player): Promise<void> {
    // This file lies beside the page of the playground, also when the docs have loaded it.
    const link = import.meta.url.replace(import.meta.env.DEV ? /src\/.*/ : /[^/]*$/, '') + toFragment(script);
    if (this.hasAttribute('page')) history.replaceState(null, '', link);
    try {
      await navigator.clipboard.writeText(link);
      this.#notice = 'The link is copied.';
    } catch {
      this.#notice = this.hasAttribute('page')
        ? 'The link is in the address bar.'
        : 'The browser does not allow copying.';
    }
    this.requestUpdate();
  }

  readonly #edit = async (value: string | undefined): Promise<void> => {
    const before = this.#editing;
    const hadFocus = this.renderRoot.querySelector('input:focus');
    this.#editing = value;
    this.requestUpdate();
    await this.updateComplete;
    const input = this.renderRoot.querySelector('input');
    input?.focus();
    input?.select();
    if (!value && hadFocus) this.renderRoot.querySelector<HTMLElement>(`[data-edit="${before}"]`)?.focus();
  };
}

customElements.define('gossipstore-playground', Playground);
