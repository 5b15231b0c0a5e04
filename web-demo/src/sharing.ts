// Sharing a list: creating an invitation link, and joining a list through a pasted link.
import type { GossipStore } from '@gossipstore/core';
import { byId, element } from './dom.js';
import { formatInvitation, formatList, parsePasted } from './link.js';
import { openList } from './opening.js';
import { showError, showInfo } from './toast.js';

/**
 * How long an invitation link is valid. Links stay in browser histories and messages, and anyone
 * who finds a valid one there can join.
 */
const VALID_DAYS = 7;
const DAY_MS = 24 * 60 * 60 * 1_000;

/**
 * Enables the button that copies an invitation link. A list without relays cannot be shared,
 * because nobody could connect to it.
 */
export async function enableShareButton(store: GossipStore): Promise<void> {
  const button = byId('share', HTMLButtonElement);
  if (store.status.relays.length === 0) {
    button.title = 'This list cannot be shared, because it has no relay';
    return;
  }
  let address = '';
  // The link is created before the click. Browsers allow a page to use the clipboard only for a
  // moment after a click.
  const createLink = async () => {
    // If this device's clock is behind, correct the expiry by the relay's clock. Otherwise the link
    // would already have expired for everyone else.
    const clockBehindMs = Math.max(0, ...store.status.relays.map(({ clockAheadMs = 0 }) => clockAheadMs));
    const expires = new Date(Date.now() + clockBehindMs + VALID_DAYS * DAY_MS);
    address = new URL(formatInvitation(await store.invite({ expires })), location.href).href;
  };
  await createLink();
  for (const type of ['pointerenter', 'focus']) button.addEventListener(type, () => void createLink().catch(() => {}));
  button.addEventListener('click', async () => {
    try {
      await navigator.clipboard.writeText(address);
      showInfo(`Link copied. Anyone who opens it within ${VALID_DAYS} days can join this list.`);
    } catch {
      // The clipboard is not available without permission or a secure context. Show the link, so
      // that the user can copy it by hand.
      const field = element('input', {
        type: 'text',
        readonly: true,
        class: 'link',
        'aria-label': 'Link to this list',
      });
      field.value = address;
      byId('notice', HTMLElement).replaceChildren('Copy this link: ', field);
      byId('notice', HTMLElement).hidden = false;
      field.select();
    }
  });
  button.disabled = false;
}

/**
 * Joins the list of a pasted link. Pasted links never appear in the address bar, so the browser's
 * history does not contain the invitation.
 */
export function enableJoinForm(): void {
  const field = byId('join-link', HTMLInputElement);
  byId('join', HTMLFormElement).addEventListener('submit', async (event) => {
    event.preventDefault();
    try {
      const { store } = await openList({ invitation: parsePasted(field.value) });
      field.value = '';
      await store.close();
      // The address names the list that the page opens.
      location.hash = formatList(store.name);
    } catch (error) {
      showError('Not joined', error);
    }
  });
}
