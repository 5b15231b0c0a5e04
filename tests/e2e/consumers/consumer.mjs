/**
 * Installs the package in a small project as a user would, builds the project and visits its page.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { chromium } from '@playwright/test';
import { CHROMIUM_FLAGS } from '../../../scripts/chromium.mjs';
import { start } from '../../../scripts/console.mjs';
import { findChromium } from '../../../scripts/paths.mjs';
import { freePort } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';

const HERE = import.meta.dirname;

/** Ends a program that a closed store keeps running. */
const COMMAND_TIMEOUT_MS = 300_000;

/**
 * Runs a command and returns its output. The error of a failed one has all that it printed.
 * @param {string | { cwd: string, env?: object, timeout?: number }} place
 *   a folder, optionally with variables and a timeout in milliseconds
 */
export function runIn(place, command, ...args) {
  const cwd = place.cwd ?? place;
  const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1', NUXT_TELEMETRY_DISABLED: '1', ...place.env };
  const timeout = place.timeout ?? COMMAND_TIMEOUT_MS;
  try {
    return execFileSync(command, args, { cwd, env, encoding: 'utf8', stdio: 'pipe', timeout });
  } catch (error) {
    throw new Error(`${command} ${args.join(' ')} failed:\n${error.stdout}\n${error.stderr}`);
  }
}

/** A copy of a project, with the package installed. */
export class Consumer {
  /** @param versions replace those in the project's `package.json` */
  constructor(project, tarball, versions = {}) {
    this.folder = mkdtempSync(join(tmpdir(), `gossipstore-${project}-`));
    cpSync(join(HERE, project), this.folder, { recursive: true });
    for (const name of ['visits.js', 'members.js', 'network.js']) cpSync(join(HERE, name), join(this.folder, name));
    const path = join(this.folder, 'package.json');
    const manifest = JSON.parse(readFileSync(path, 'utf8'));
    Object.assign(manifest.devDependencies ?? {}, versions);
    writeFileSync(path, JSON.stringify(manifest));
    this.scripts = manifest.scripts;
    this.run('npm', 'install', '--no-audit', '--no-fund', '--loglevel=error', tarball);
  }

  run(command, ...args) {
    return runIn(this.folder, command, ...args);
  }

  /** Serves the built page, from `folder` or by the project's own server. */
  async serve(folder = 'dist') {
    if (folder === 'file') return { url: pathToFileURL(join(this.folder, 'index.html')).href, close() {} };
    const command = ['start', 'dev'].find((name) => this.scripts?.[name] && folder === name);
    if (!command) {
      const { origin, close } = await serve(join(this.folder, folder));
      return { url: origin, close };
    }
    const port = await freePort();
    const child = start('npm', ['run', command], { cwd: this.folder, detached: true, env: { PORT: `${port}` } });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
    const url = `http://127.0.0.1:${port}/`;
    while (!(await fetch(url).catch(() => undefined))) {
      if (child.exitCode !== null) throw new Error(`npm run ${command} ended:\n${output}`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    // npm starts the server in processes of its own.
    return { url, close: () => process.kill(-child.pid) };
  }

  remove() {
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Visits a page until it has a title, calls `between`, and reloads it. Returns both titles. */
export async function visitTwice(url, between) {
  // Electron lets pages from the disk load modules. Chromium needs a flag for it.
  const args = [...CHROMIUM_FLAGS, '--allow-file-access-from-files'];
  const browser = await chromium.launch({ executablePath: findChromium(), args });
  try {
    return await titlesOf(await browser.newPage(), url, between);
  } finally {
    await browser.close();
  }
}

/** As {@link visitTwice}, for the popup of an extension. It needs the full browser of the soak. */
export async function visitExtension(folder) {
  const args = [...CHROMIUM_FLAGS, `--disable-extensions-except=${folder}`, `--load-extension=${folder}`];
  const context = await chromium.launchPersistentContext('', { executablePath: findChromium(), args });
  try {
    const worker = context.serviceWorkers()[0] ?? (await context.waitForEvent('serviceworker'));
    return await titlesOf(await context.newPage(), new URL('popup.html', worker.url()).href);
  } finally {
    await context.close();
  }
}

async function titlesOf(page, url, between) {
  const title = () => page.waitForFunction(() => document.title).then((found) => found.jsonValue());
  await page.goto(url);
  const first = await title();
  await between?.(page);
  await page.reload();
  return [first, await title()];
}
