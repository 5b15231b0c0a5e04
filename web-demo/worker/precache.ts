// The cached files of one version of the page. The service worker stores either all of them or
// none, checks them by their hashes, and never mixes versions.
//
// A page of an old version may stay open, and may still be loading, after a new version was
// activated. Names of files in `assets/` contain a hash, so such a file can be served from the
// cache of any version that has it. The cache of an old version is deleted when its last page is
// closed. The page also loads all its files when it starts (one script, one style sheet, and the
// wasm with the first store), so that it does not depend on any cache afterwards.
import { familyOf, versionName } from './messages.js';

/** The list of files, written by the build. */
export interface PrecacheList {
  readonly version: string;
  /**
   * Paths relative to the page's folder. The value is the SHA-256 of the file in hexadecimal
   * digits.
   */
  readonly files: Readonly<Record<string, string>>;
}

/** The browser functions in use. Tests replace them. */
export interface Environment {
  readonly caches: Pick<CacheStorage, 'open' | 'keys' | 'delete' | 'match'>;
  fetch(request: Request | string, init?: RequestInit): Promise<Response>;
}

const INDEX = 'index.html';

export class Precache {
  /** The name of this version's cache. */
  readonly name: string;
  readonly #hashes = new Map<string, string>();

  /** @param scope the URL of the page's folder, which ends with a slash */
  constructor(
    readonly version: string,
    files: PrecacheList['files'],
    private readonly scope: string,
    private readonly environment: Environment,
  ) {
    this.name = versionName(scope, version);
    for (const [path, hash] of Object.entries(files)) this.#hashes.set(new URL(path, scope).href, hash);
  }

  /**
   * Downloads and stores all files. If one is missing or has the wrong hash, this rejects and
   * stores nothing.
   */
  async fill(): Promise<void> {
    const { caches } = this.environment;
    const earlier = await this.#family();
    // The cache exists already if a server went back to an older version whose pages are still
    // open. Do not delete it then.
    const isNew = !earlier.includes(this.name);
    try {
      // Download all files before storing any, so that there is usually nothing to undo.
      const responses = await Promise.all(
        [...this.#hashes].map(async ([url, hash]) => [url, await this.#obtain(url, hash)] as const),
      );
      const cache = await caches.open(this.name);
      await Promise.all(responses.map(([url, response]) => cache.put(url, response)));
    } catch (error) {
      if (isNew) await caches.delete(this.name);
      throw error;
    }
  }

  /** Returns whether all files are cached. */
  async isComplete(): Promise<boolean> {
    if (!(await this.#family()).includes(this.name)) return false;
    const cache = await this.environment.caches.open(this.name);
    const found = await Promise.all([...this.#hashes.keys()].map((url) => cache.match(url)));
    return found.every((response) => response !== undefined);
  }

  /**
   * Returns the URL under which the requested file is cached, or `undefined` if the request is not
   * for a file of this page.
   */
  urlOf({ method, mode, url: requested }: Pick<Request, 'method' | 'mode' | 'url'>): string | undefined {
    if (method !== 'GET' || !requested.startsWith(this.scope)) return undefined;
    const url = new URL(requested);
    const index = new URL(INDEX, this.scope).href;
    const bare = new URL(url.pathname, url).href;
    // The query does not matter: it is the same page.
    if (mode === 'navigate' && (bare === this.scope || bare === index)) return index;
    if (url.search !== '') return undefined;
    return this.#hashes.has(bare) || bare.startsWith(new URL('assets/', this.scope).href) ? bare : undefined;
  }

  /**
   * Returns the file for a URL of `urlOf`: from this version's cache, else from an older version's
   * cache, else from the network.
   */
  async answer(url: string, request: Request): Promise<Response> {
    const { caches, fetch } = this.environment;
    const options = { cacheName: this.name, ignoreVary: true };
    const own = this.#hashes.has(url) ? await caches.match(url, options) : undefined;
    if (own !== undefined) return own;
    for (const name of await this.#family()) {
      const older = await caches.match(url, { ...options, cacheName: name });
      if (older !== undefined) return older;
    }
    return fetch(request);
  }

  /** Deletes the caches of all other versions that are not in use. */
  async prune(inUse: ReadonlySet<string>): Promise<void> {
    for (const name of await this.#family()) {
      if (name !== this.name && !inUse.has(name)) await this.environment.caches.delete(name);
    }
  }

  async #family(): Promise<string[]> {
    const names = await this.environment.caches.keys();
    return names.filter((name) => name.startsWith(familyOf(this.scope)));
  }

  /**
   * Returns a file of this version, checked by its hash. Takes it from an older version's cache if
   * it has not changed, as is often the case for the wasm. Otherwise it is downloaded.
   */
  async #obtain(url: string, hash: string): Promise<Response> {
    const { caches, fetch } = this.environment;
    for (const cacheName of await this.#family()) {
      const cached = await verified(await caches.match(url, { cacheName, ignoreVary: true }), hash);
      if (cached !== undefined) return cached;
    }
    // Many servers redirect from `index.html` to the folder, and a redirected response must not
    // answer a navigation. So request the folder.
    const source = url === new URL(INDEX, this.scope).href ? this.scope : url;
    // Try the HTTP cache first: the page itself has just loaded most files. But the cached file may
    // be of another version, so download it again if the hash is wrong.
    for (const cache of ['default', 'reload'] as const) {
      const fetched = await verified(await fetch(source, { cache }), hash);
      if (fetched !== undefined) return fetched;
    }
    throw new Error(`${url} is missing on the server, or not of this version`);
  }
}

/**
 * Returns the response if the file has this hash. It is a new response without a URL, so that it
 * does not count as redirected.
 */
async function verified(response: Response | undefined, hash: string): Promise<Response | undefined> {
  if (!response?.ok) return undefined;
  const bytes = await response.arrayBuffer();
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', bytes));
  const digits = Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return digits === hash ? new Response(bytes, { headers: response.headers }) : undefined;
}
