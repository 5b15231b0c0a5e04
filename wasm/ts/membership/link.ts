/** Links that open a store: the address of a page, with an invitation in the fragment. */
import { checkOptions, checkText, invalidOptions } from '../check.js';
import { type CheckedOptions, checkOpen } from '../options.js';
import { type InviteOptions, type JoinOptions, join } from './invitation.js';

export interface LinkOptions extends InviteOptions {
  /** The address of the page that opens the store. Default: that of this page. */
  page?: string | URL | undefined;
}

export interface OpenLinkOptions extends JoinOptions {
  /** The name under which the store is kept in this browser, if no other store has it. */
  name: string;
}

/** The fields of the fragment. Browsers do not send the fragment to the server. */
const INVITATION_FIELD = 'join';
const NAME_FIELD = 'store';

/** Returns the options of `link` for `invite`, and the address of the page. */
export function checkLink(options: LinkOptions | undefined): { page: URL; invite: InviteOptions } {
  const { page, ...invite } = checkOptions('link', options, ['expires', 'withoutRelays', 'page']);
  return { page: toUrl('link', page ?? globalThis.location?.href), invite };
}

/** Returns the address that opens the store of an invitation. */
export function toLink(page: URL, invitation: string): string {
  const link = new URL(page);
  link.hash = `${INVITATION_FIELD}=${invitation}`;
  return link.href;
}

/** Opens the store that a link leads to; see `GossipStore.openLink`. */
export async function openLink<S extends { readonly name: string }>(
  link: string | { readonly href: string },
  options: OpenLinkOptions,
  open: (checked: CheckedOptions) => Promise<S>,
): Promise<S> {
  const { name, ...rest } = options;
  const address = typeof link === 'string' ? link : link.href;
  const { invitation, name: localName = name } = readLink(address);
  if (invitation === undefined) return open(checkOpen(localName, rest));
  const store = await join(invitation, options, false, open);
  removeInvitationFromUrl(address, store.name, name);
  return store;
}

/** Returns the invitation in a link, or the name of a store in this browser. */
function readLink(link: string): { invitation: string | undefined; name: string | undefined } {
  const fields = new URLSearchParams(toUrl('openLink', link).hash.slice(1));
  return { invitation: fields.get(INVITATION_FIELD) ?? undefined, name: fields.get(NAME_FIELD) ?? undefined };
}

/**
 * Removes the invitation from the page's address, where others could read it. If the store has
 * another name than the page expects, the address keeps the name for a reload.
 */
function removeInvitationFromUrl(link: string, name: string, expected: string): void {
  const { location, history } = globalThis;
  if (!history || link !== location?.href) return;
  const page = new URL(location.href);
  page.hash = name === expected ? '' : `${NAME_FIELD}=${encodeURIComponent(name)}`;
  history.replaceState(history.state, '', page);
}

function toUrl(method: string, address: string | URL | undefined): URL {
  const text = address === undefined ? undefined : checkText(method, 'link', String(address));
  const base = globalThis.location?.href;
  if (text !== undefined && URL.canParse(text, base)) return new URL(text, base);
  throw invalidOptions(method, `\`${text}\` is not a URL; pass that of the page, such as \`location\``);
}
