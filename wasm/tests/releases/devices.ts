/** The browser and the command line as devices of the sample store. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import type { BrowserContext, Page } from 'playwright-core';
import { onTestFinished } from 'vitest';
import { programsFolder } from '../../../scripts/paths.mjs';
import { emptyTabIn, newProfile, type SiteData } from '../tabs.js';

declare global {
  var sample: typeof import('./sample.js');
}

/** Opens a tab in a new profile, with the module `sample` as a global variable. */
export async function sampleTab(data?: SiteData): Promise<Page> {
  const entryPoints = [join(import.meta.dirname, 'sample.ts')];
  const { outputFiles } = await build({ entryPoints, bundle: true, write: false, format: 'esm' });
  const profile = await newProfile(data);
  onTestFinished(() => profile.close());
  // A page that a route serves counts as public, and could not reach the relay.
  await profile.grantPermissions(['local-network-access']);
  await profile.route('**/sample.js', (route) =>
    route.fulfill({ contentType: 'text/javascript', body: outputFiles[0]?.text ?? '' }),
  );
  return tabIn(profile);
}

/** Opens another such tab in the same profile. */
export function anotherTab(first: Page): Promise<Page> {
  return tabIn(first.context());
}

/** Saves the records and not the browser's files, which depend on its version and on the origin. */
export async function saveSiteData(page: Page, path: string) {
  const { origins } = await page.context().storageState({ indexedDB: true });
  writeFileSync(path, gzipSync(JSON.stringify(origins[0])));
}

async function tabIn(profile: BrowserContext): Promise<Page> {
  const page = await emptyTabIn(profile);
  await page.evaluate(`import('/sample.js').then((module) => { globalThis.sample = module; })`);
  return page;
}

/** Runs the command line, and returns its output. */
export async function commandLine(args: string[], env: Record<string, string> = {}): Promise<string> {
  const program = join(programsFolder('dev'), 'gossipstore');
  return (await promisify(execFile)(program, args, { env: { ...process.env, ...env } })).stdout.trim();
}
