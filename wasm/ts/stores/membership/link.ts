/** Links that open a store: the address of a page, with an invitation in the fragment. */
import { checkFlag, checkOptions, checkText, invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { isServer } from '../../basics/platform/server.js';
import { type CheckedOptions, checkOpen } from '../../data/options.js';
import type { Schema } from '../../data/values/schema-types.js';
import { hasStore } from '../on-device/inventory.js';
import { checkJoin, INVITE_OPTIONS, type InviteOptions, type JoinOptions } from './invitation.js';
import { join } from './join.js';
import { INVITATION_FIELD, peekLink } from './link-peek.js';
import type { LinkPreview } from './link-preview.js';
import { readField, withField, withoutField } from './url-fields.js';

/** The options of `store.link`: the role that a link gives, its limits and its page. */
export interface LinkOptions extends InviteOptions {
  /** The address of the page that opens the store. Default: that of this page. */
  page?: string | URL | undefined;
  /**
   * Whether the link has the store's title and your name, for `GossipStore.previewLink`. Anybody
   * who sees the link can read them, also after it has ended. Default: `true`.
   */
  preview?: boolean | undefined;
}

export interface OpenLinkOptions<S extends Schema = Schema> extends JoinOptions<S> {
  /**
   * The name of the visitor's own store, which an address without an invitation opens. A joined
   * store is kept under this name and a part of its id, as in `board (5f0c21d7)`.
   */
  name?: string | undefined;
}

/** The field of the fragment that names a joined store of this browser. */
const NAME_FIELD = 'store';

let isFollowingAddress = false;

/** Returns the options of the invitation, the address of the page, and whether to add a preview. */
export function checkLink(options: LinkOptions | undefined) {
  const { page, preview = true, ...invite } = checkOptions('link', options, [...INVITE_OPTIONS, 'page', 'preview']);
  const address = page ?? globalThis.location?.href;
  const hasPreview = checkFlag('link', 'preview', preview);
  return { page: address === undefined ? '' : checkUrl('link', address), invite, hasPreview };
}

/** See `GossipStore.previewLink`. */
export function previewLink(link: string | { readonly href: string }): LinkPreview | undefined {
  return peekLink(String(typeof link === 'string' ? link : link?.href))?.preview;
}

/** Returns the address that opens the store of an invitation. */
export function toLink(page: string, invitation: string): string {
  if (page === '') return `#${INVITATION_FIELD}=${invitation}`;
  return withField(withoutStore(page), INVITATION_FIELD, invitation);
}

/** Opens the store that a link leads to; see `GossipStore.openLink`. */
export async function openLink<S extends { readonly name: string }>(
  link: string | { readonly href: string },
  options: OpenLinkOptions | undefined,
  open: (checked: CheckedOptions) => Promise<S>,
): Promise<S | undefined> {
  const { name, ...rest } = checkJoin('openLink', options);
  const own = checkOpen(name ?? 'unnamed', rest);
  const text = checkText('openLink', 'link', typeof link === 'string' ? link : link?.href);
  if (text === undefined) throw noUrl('openLink');
  const address = toUrl(text);
  const isPageAddress = address !== undefined && address === globalThis.location?.href;
  if (isPageAddress) reloadOnNewLink();
  const invitation = peekLink(text);
  if (invitation === undefined) {
    const stored = await nameToOpen(checkUrl('openLink', text), name, own);
    return stored === undefined ? undefined : open({ ...own, name: stored });
  }
  const store = await join(text, { ...rest, name }, false, open);
  // Others could read the invitation there. The name lets a reload find the store.
  if (isPageAddress && peekLink(location.href)?.digits === invitation.digits) {
    const page = withoutStore(location.href);
    globalThis.history?.replaceState(
      history.state,
      '',
      store.name === name ? page : withField(page, NAME_FIELD, store.name),
    );
  }
  return store;
}

/** Returns the store that an address without an invitation names, or else the visitor's own. */
async function nameToOpen(
  address: string,
  own: string | undefined,
  { storage, account }: CheckedOptions,
): Promise<string | undefined> {
  const name = readName(address) ?? own;
  if (name === undefined || name === own) return name;
  const has = () => account?.has(name) ?? hasStore(name, storage);
  if (!isServer() && (own === undefined || name.startsWith(`${own} (`)) && (await has())) return name;
  const reason = 'this address names a store of another device, and has no invitation';
  throw new GossipStoreError('NoSuchStore', `${reason}; ask a member for the link that \`link()\` returns`);
}

/** A browser does not load the page again if a link that is pasted differs only in the fragment. */
function reloadOnNewLink(): void {
  if (isFollowingAddress) return;
  isFollowingAddress = true;
  globalThis.addEventListener?.('hashchange', ({ oldURL, newURL }) => {
    const isNew = (read: (url: string) => string | undefined) => ![undefined, read(oldURL)].includes(read(newURL));
    // Back has led to the visitor's own store. A route or an anchor would leave a fragment.
    const isOwn = readName(oldURL) !== undefined && !newURL.includes('#');
    if (isNew((url) => readField(url, INVITATION_FIELD)) || isNew(readName) || isOwn) location.reload();
  });
}

/** Behind a route, the application may have a field `store` of its own, which has no id in it. */
function readName(url: string): string | undefined {
  const name = readField(url, NAME_FIELD, (value) => / \([\da-f]+\)$/.test(value));
  return name ?? (url.includes(`#${NAME_FIELD}=`) ? readField(url, NAME_FIELD) : undefined);
}

export function withoutStore(url: string): string {
  const name = readName(url);
  return withoutField(withoutField(url, INVITATION_FIELD), NAME_FIELD, (value) => value === name);
}

/** Returns the absolute form of an address, or `undefined` if it is none. */
function toUrl(address: string): string | undefined {
  const base = globalThis.location?.href ?? (address.startsWith('#') ? 'about:blank' : undefined);
  try {
    return new URL(address, base).href;
  } catch {
    // That error has the address, which may have an invitation.
    return undefined;
  }
}

function checkUrl(method: string, address: string | URL): string {
  const url = toUrl(checkText(method, 'link', String(address)) as string);
  if (url === undefined) throw noUrl(method);
  return url;
}

function noUrl(method: string): GossipStoreError {
  return invalidOptions(method, 'the address is not a URL; pass that of the page, such as `location`');
}
