// This tab, its peers, its relays and their mailboxes.
import type { Status } from '@gossipstore/core';
import { type Dot, vector } from '@gossipstore/core/inspect';
import { html, nothing, svg } from 'lit';
import { bytes, hostOf, plural, show } from './format.js';
import { type Pane, type Shell, table } from './pane.js';
import type { Session } from './session.js';

const DRAWN_MAX = 6;
const AUTHORS_MAX = 50;

const PATHS = { direct: 'direct', turn: 'through a TURN server', relayed: 'through a relay' };

export class NetworkPane implements Pane {
  readonly #session: Session;
  readonly #shell: Shell;
  #vector: readonly Dot[] = [];

  constructor(session: Session, shell: Shell) {
    this.#session = session;
    this.#shell = shell;
  }

  async load(): Promise<void> {
    this.#vector = await vector(this.#session.store);
  }

  render() {
    const { store } = this.#session;
    const { status, presence } = store;
    const nameOf = (by: string | undefined) => this.#session.nameOf(by);
    const reconnect = () => store.disconnect().then(() => store.reconnect());
    const peer = ({
      by,
      path,
      rttMs,
      inSync,
      unresponsive,
      bytesIn,
      bytesOut,
      relayedBecause,
    }: Status['peers'][number]) => html`<tr>
      <th scope="row">${nameOf(by)}</th>
      <td class="wrap">${PATHS[path]} ${relayedBecause ? html`<p class="waiting">${relayedBecause}</p>` : nothing}</td>
      <td>${rttMs === undefined ? '' : `${rttMs} ms`}</td>
      <td class=${inSync ? 'good' : 'waiting'}>${unresponsive ? 'not answering' : inSync ? 'in sync' : 'syncing'}</td>
      <td>${bytes(bytesIn)} in, ${bytes(bytesOut)} out</td>
    </tr>`;
    const relays = status.relays.map(({ address, state, error }) => {
      const mailbox = status.mailboxes.find(({ relay }) => relay === address);
      return html`<tr><th scope="row">${hostOf(address)}</th>
        <td class=${state === 'connected' && !error ? 'good' : 'fault'}>${state}</td>
        <td class=${mailbox?.error ? 'fault' : ''}>${mailbox?.state ?? 'none'}</td></tr>`;
    });
    return html`<div class="bar"><span class="grow">Store <code>${store.id.slice(0, 8)}</code>, member <code>${store.me.slice(0, 6)}</code>. Members see each other only if the store is the same.</span>
        <button @click=${() => this.#shell.run(reconnect)}>Reconnect</button></div>
      ${this.#graph(status)}
      <h3>Peers</h3>
      ${table(['device', 'path', 'round trip', 'state', 'traffic'], status.peers.map(peer), status.relays.length > 0 ? 'Nobody else is connected. Open the result of store.link() in a private window.' : 'Nobody else is connected.')}
      <h3>Relays</h3>
      ${table(['host', 'connection', 'mailbox'], relays, 'This store has no relay, so it stays on this device. Pass relays when you open it.')}
      <h3>Presence</h3>
      ${table(
        ['device', 'value'],
        presence.others.current
          .slice(0, AUTHORS_MAX)
          .map(({ by, value }) => html`<tr><th scope="row">${nameOf(by)}</th><td>${show(value)}</td></tr>`),
        'No other tab publishes a presence.',
      )}
      <h3>Version vector <span class="soft">${plural(this.#vector.length, 'author')}</span></h3>
      ${table(
        ['device', 'author', 'events'],
        this.#vector
          .toSorted((one, other) => other.n - one.n)
          .slice(0, AUTHORS_MAX)
          .map(
            ({ by, author, n }) =>
              html`<tr><th scope="row">${nameOf(by)}</th><td>${author.slice(0, 8)}</td><td>${n}</td></tr>`,
          ),
        'Nothing was written yet.',
      )}`;
  }

  /** The tables say the same, so screen readers skip this. */
  #graph({ peers, relays, tab }: Status) {
    const left = relays
      .slice(0, DRAWN_MAX)
      .map(({ address, state }) => ({ text: hostOf(address), kind: state === 'connected' ? 'good' : 'fault' }));
    const right = peers
      .slice(0, DRAWN_MAX)
      .map(({ by, path }) => ({ text: this.#session.nameOf(by), kind: path === 'direct' ? 'good' : 'waiting' }));
    const height = 40 * Math.max(1, left.length, right.length) + 10;
    const node = (x: number, y: number, text: string) =>
      svg`<rect x=${x - 70} y=${y - 14} width="140" height="28" rx="14" /><text x=${x} y=${y + 4}>${text.slice(0, 20)}</text>`;
    const side = (x: number, nodes: typeof left) =>
      nodes.map(({ text, kind }, index) => {
        const y = height / 2 + 40 * (index - (nodes.length - 1) / 2);
        return svg`<g class=${kind}><path d="M260 ${height / 2}L${x} ${y}" />${node(x, y, text)}</g>`;
      });
    return html`<svg class="graph" viewBox="0 0 520 ${height}" aria-hidden="true">${side(75, left)}${side(445, right)}${node(260, height / 2, `this tab (${tab})`)}</svg>`;
  }
}
