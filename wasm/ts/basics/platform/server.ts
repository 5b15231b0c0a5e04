/** The parts of the platform that differ in a server process. */

/**
 * Returns whether this is Node, Deno or Bun. They load modules from files, and not all of them can
 * read those with `fetch`. A window of Electron counts as a page.
 */
export function isServer(): boolean {
  const { process } = globalThis as { process?: { versions?: { node?: string }; type?: string } };
  return process?.versions?.node !== undefined && process.type !== 'renderer';
}

/**
 * Imports a module that only servers have. A function, because bundlers for browsers resolve the
 * names of all imports that they can tell.
 */
export function importOnServer<T>(name: string): Promise<T> {
  return import(/* @vite-ignore */ /* webpackIgnore: true */ name);
}
