/** The kinds of hosts. `vitest.hosts.config.ts` runs the same tests on each of them. */

export interface Host {
  readonly runsIn: 'chromium' | 'node';
  /** The option `storage`. A `directory` is a new one for each test. */
  readonly storage: 'indexeddb' | 'memory' | 'directory';
  /** What `status` must report, so that no row tests another host by mistake. */
  readonly status: { readonly tab: 'leader' | 'follower'; readonly storage: { readonly kind: string } };
}

export const HOSTS = {
  leader: { runsIn: 'chromium', storage: 'indexeddb', status: { tab: 'leader', storage: { kind: 'indexeddb' } } },
  follower: { runsIn: 'chromium', storage: 'indexeddb', status: { tab: 'follower', storage: { kind: 'indexeddb' } } },
  folder: { runsIn: 'node', storage: 'directory', status: { tab: 'leader', storage: { kind: 'file' } } },
  memory: { runsIn: 'node', storage: 'memory', status: { tab: 'leader', storage: { kind: 'memory' } } },
  // Node has no IndexedDB.
  fallback: { runsIn: 'node', storage: 'indexeddb', status: { tab: 'leader', storage: { kind: 'memory' } } },
} as const satisfies Record<string, Host>;

declare module 'vitest' {
  interface ProvidedContext {
    /** `undefined` in the projects of `vitest.config.ts`. */
    host: Host | undefined;
  }
}
