// The network badge and the details behind it. Both show the facts of `store.status` and nothing
// more.
import type { Status } from '@gossipstore/core';
import { element, setText } from './dom.js';

/**
 * How many characters of a peer id are shown. The last ones, since ids of one kind begin with the
 * same characters.
 */
const PEER_ID_CHARS = 6;

/** The progress of a first sync or a catch-up, in entries. */
export interface Progress {
  done: number;
  expected: number;
}

/** Returns the text of the badge: one line. */
export function describe(status: Status, progress?: Progress): string {
  const { network, peers, relays } = status;
  if (relays.length === 0 && peers.length === 0) return 'Only on this device';
  if (peers.length > 0) {
    const others = peers.length === 1 ? '1 other' : `${peers.length} others`;
    if (peers.every((peer) => peer.unresponsive)) return `${others} · not answering`;
    const path = peers.every((peer) => peer.path === 'direct') ? 'direct' : 'via relay';
    return `${others} · ${path} · ${inSync(status) ? 'in sync' : syncing(progress)}`;
  }
  if (network === 'connecting') return 'Connecting…';
  if (network === 'offline') return relays.some((relay) => relay.error) ? 'Offline · relay unreachable' : 'Offline';
  return 'Online · nobody else here';
}

/** Returns whether all connected members are known to be in sync with this device. */
function inSync({ peers }: Status): boolean {
  return peers.length > 0 && peers.every((peer) => peer.inSync);
}

function syncing({ done, expected }: Progress = { done: 0, expected: 0 }): string {
  return expected > 0 && done < expected ? `syncing ${Math.floor((100 * done) / expected)} %` : 'syncing…';
}

/** Updates the badge. The style sheet and the tests use its attributes. */
export function showBadge(badge: HTMLElement, text: HTMLElement, status: Status, progress?: Progress): void {
  badge.dataset.network = status.relays.length === 0 && status.peers.length === 0 ? 'local' : status.network;
  badge.dataset.peers = String(status.peers.length);
  badge.dataset.inSync = String(inSync(status));
  setText(text, describe(status, progress));
}

/**
 * Returns the details behind the badge.
 * @param page lines about the page itself
 */
export function details(status: Status, page: readonly string[]): Node[] {
  return [
    element('h2', {}, 'People'),
    status.peers.length === 0
      ? element('p', { class: 'hint' }, 'Nobody else is connected. Your changes are sent as soon as someone is.')
      : element('ul', { class: 'facts' }, ...status.peers.map(peerLine)),
    element('h2', {}, 'Relays'),
    status.relays.length === 0
      ? element('p', { class: 'hint' }, 'This list has no relay, so it cannot sync with other devices.')
      : element('ul', { class: 'facts' }, ...status.relays.map(relayLine)),
    element('h2', {}, 'This device'),
    element('p', { class: 'hint' }, storageLine(status)),
    element('h2', {}, 'This page'),
    ...page.map((line) => element('p', { class: 'hint' }, line)),
  ];
}

function peerLine(peer: Status['peers'][number]): HTMLElement {
  const facts = [{ direct: 'direct', turn: 'via TURN server', relayed: 'via relay' }[peer.path]];
  if (typeof peer.rttMs === 'number') facts.push(`${Math.round(peer.rttMs)} ms`);
  if (peer.unresponsive) facts.push('not answering');
  else facts.push(peer.inSync ? 'in sync' : 'syncing');
  facts.push(`${bytes(peer.bytesIn)} in, ${bytes(peer.bytesOut)} out`);
  const line = element(
    'li',
    { class: 'peer' },
    element('code', { title: peer.id }, `…${peer.id.slice(-PEER_ID_CHARS)}`),
    element('span', {}, facts.join(' · ')),
  );
  if (peer.relayedBecause) line.append(element('span', { class: 'problem' }, `Not direct: ${peer.relayedBecause}`));
  return line;
}

function relayLine(relay: Status['relays'][number]): HTMLElement {
  const state = { connected: 'connected', connecting: 'connecting…', waiting: 'unreachable, trying again' }[
    relay.state
  ];
  const line = element(
    'li',
    { class: 'relay', 'data-state': relay.state },
    element('code', { class: 'address' }, relay.address),
    element('span', {}, state),
  );
  if (relay.clockAheadMs !== undefined) {
    const hours = Math.round(relay.clockAheadMs / 3_600_000);
    const offset = `${Math.abs(hours)} hours ${hours > 0 ? 'behind' : 'ahead of'}`;
    line.append(element('span', { class: 'problem' }, `This device's clock is ${offset} the relay's. Is it right?`));
  }
  if (relay.error) line.append(element('span', { class: 'problem' }, relay.error));
  return line;
}

function storageLine({ storage, mailboxes, pending }: Status): string {
  const quota = storage.quotaBytes === undefined ? '' : ` of ${bytes(storage.quotaBytes)} allowed`;
  const summary =
    storage.kind === 'memory'
      ? 'Not saved: the list is lost when the last tab that has it open is closed.'
      : `Saved on this device (${bytes(storage.usedBytes)}${quota}).`;
  if (storage.problem) return `${summary} ${storage.problem}.`;
  if (pending === 0)
    return mailboxes.some(({ state }) => state === 'saved') ? `${summary} The relay has an encrypted copy.` : summary;
  const changes = `${pending} ${pending === 1 ? 'change is' : 'changes are'}`;
  return `${summary} ${changes} ${storage.unsaved ? 'being saved' : 'not at the relay yet'}.`;
}

/** Formats a number of bytes for people, in powers of 1,000. */
export function bytes(count: number): string {
  if (count < 1_000) return `${count} B`;
  if (count < 1_000_000) return `${(count / 1_000).toFixed(1)} KB`;
  return `${(count / 1_000_000).toFixed(1)} MB`;
}
