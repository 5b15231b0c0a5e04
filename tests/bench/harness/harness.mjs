/** Gives a suite its rounds, browsers, sites, relay and Rust benches, and cleans up after it. */

import { once } from 'node:events';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { chromium } from '@playwright/test';
import * as esbuild from 'esbuild';
import { CHROMIUM_FLAGS } from '../../../scripts/chromium.mjs';
import { dim, Failure, run, start } from '../../../scripts/console.mjs';
import { findChromium, npmBin, PACKAGE_DIST, ROOT, relayBinary } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';
import { packagesOf } from '../rivals.mjs';
import { rivalsIn } from './report.mjs';
import { runRounds } from './statistics.mjs';
import { measureSlowdown } from './yardstick.mjs';

/** The time limit of one call into a page. Only a failure takes so long. */
const CALL_TIMEOUT_MS = 300_000;

/** Long tasks are recorded from the first script on. A later script would miss earlier tasks. */
const HTML = `<!doctype html><title>bench</title><div id="root"></div><script>
window.longTasks = [];
new PerformanceObserver((list) => longTasks.push(...list.getEntries())).observe({ type: 'longtask', buffered: true });
window.loaded = import('/index.js');
</script>`;

export class Harness {
  /** The temporary folder of this suite. */
  folder = mkdtempSync(join(tmpdir(), 'gossipstore-bench-'));
  /** The versions of the programs that the suite has used. */
  versions = new Set([`Node ${process.versions.node}`]);
  #profile;
  #browser;
  #cleanups = [];

  /** Runs a suite. Returns its rows, and where and when they were measured. */
  static async run(suite, profile) {
    const harness = new Harness(profile);
    // Also after an interruption: browser profiles take hundreds of megabytes.
    process.once('exit', () => rmSync(harness.folder, { recursive: true, force: true, maxRetries: 5 }));
    try {
      const before = measureSlowdown();
      const measured = await suite.measure(harness);
      // A guard only gets stricter, so a slower machine keeps the stated limits.
      const slowdown = Math.min(1, Number(((before + measureSlowdown()) / 2).toFixed(2)));
      const rows = measured.map((row) => (row.guard?.followsProcessor ? { ...row, slowdown } : row));
      const machine = `${cpus()[0].model.trim()}, ${cpus().length} cores`;
      const versions = [...harness.versions, ...rivalsIn(rows).flatMap(packagesOf)];
      return { date: new Date().toISOString().slice(0, 10), machine, versions, rows };
    } finally {
      for (const cleanup of harness.#cleanups.reverse()) await cleanup();
    }
  }

  /** @param {'dev' | 'release'} profile `dev` makes a quick run. */
  constructor(profile) {
    this.#profile = profile;
    this.relayBinary = process.env.GOSSIPSTORE_RELAY ?? relayBinary(profile);
  }

  /** Returns the first value, or the second in a quick run. */
  scale(full, quick) {
    return this.#profile === 'dev' ? quick : full;
  }

  /** Prints a label and calls `runRounds`. A quick run has one round. */
  rounds(label, count, contenders, measure) {
    console.log(dim(`  … ${label}`));
    return runRounds(this.scale(count, 1), contenders, measure);
  }

  /** Registers a function that is called after the suite. */
  defer(cleanup) {
    this.#cleanups.push(cleanup);
  }

  /** Builds a site for production from a module, whose path starts at `suites/`. */
  async bundle(module) {
    const folder = mkdtempSync(join(this.folder, 'site-'));
    // The package loads its wasm relative to the script.
    cpSync(PACKAGE_DIST, folder, { recursive: true });
    writeFileSync(join(folder, 'index.html'), HTML);
    await esbuild.build({
      entryPoints: [join(ROOT, 'tests', 'bench', 'suites', module)],
      outfile: join(folder, 'index.js'),
      allowOverwrite: true,
      bundle: true,
      minify: true,
      format: 'esm',
      target: 'es2022',
      jsx: 'automatic',
      // One copy for all, even if other packages ask for other versions.
      alias: { react: join(ROOT, 'node_modules', 'react') },
      define: { global: 'globalThis', 'process.env.NODE_ENV': '"production"' },
      logLevel: 'error',
    });
    return folder;
  }

  /** Bundles a module and serves it from its own origin. Returns the origin. */
  async serve(module) {
    const server = await serve(await this.bundle(module));
    this.defer(() => server.close());
    return server.origin;
  }

  /** Serves the module of each contender. Returns the origins by contender. */
  async serveEach(modules) {
    const origins = {};
    for (const [contender, module] of Object.entries(modules)) origins[contender] = await this.serve(module);
    return origins;
  }

  /** Starts a relay without mailboxes, so that all data comes from members. Returns its address. */
  async startRelay() {
    const identity = join(this.folder, 'relay.key');
    const port = await freePort();
    const relay = await startRelay({ binary: this.relayBinary, port, identity, options: ['--no-mailboxes'] });
    this.defer(() => relay.stop());
    return relay.address;
  }

  /** Starts a relay with mailboxes. Returns its port, its data folder and its process id. */
  async startMailboxRelay() {
    const folder = mkdtempSync(join(this.folder, 'relay-'));
    const port = await freePort();
    const relay = await startRelay({ binary: this.relayBinary, port, identity: join(folder, 'relay.key') });
    this.defer(() => relay.stop());
    return { port, folder, pid: relay.pid };
  }

  /** Starts the signaling server of y-webrtc. Returns its port. */
  async startSignaling() {
    const port = await freePort();
    const server = start(npmBin('y-webrtc-signaling'), [], { env: { PORT: String(port) } });
    this.defer(() => server.kill());
    // Its first output means that it is listening.
    await once(server.stdout, 'data');
    return port;
  }

  /** Returns a new context of the suite's browser, or of a new browser with a profile folder. */
  async newContext(profile) {
    const options = { executablePath: findChromium(), args: [...CHROMIUM_FLAGS, '--js-flags=--expose-gc'] };
    if (!options.executablePath) throw new Failure('Chromium was not found', 'run `npm run setup`');
    if (!profile && !this.#browser) {
      this.#browser = await chromium.launch(options);
      this.defer(() => this.#browser.close());
    }
    const context = await (profile ? chromium.launchPersistentContext(profile, options) : this.#browser.newContext());
    this.defer(() => context.close());
    this.versions.add(`Chromium ${context.browser().version()}`);
    return context;
  }

  /**
   * Opens a site, by default in a new context that is closed with the tab. `call(name, ...args)`
   * calls a function that the site's module exports.
   */
  async openTab(url, sharedContext) {
    const context = sharedContext ?? (await this.newContext());
    const page = await context.newPage();
    await page.goto(url);
    await page.evaluate(async () => void (await window.loaded));
    const call = (name, ...args) =>
      Promise.race([
        page.evaluate(async ([name, args]) => (await window.loaded)[name](...args), [name, args]),
        setTimeout(CALL_TIMEOUT_MS, undefined, { ref: false }).then(() => {
          throw new Failure(`${name} timed out in ${url}`);
        }),
      ]);
    return { page, call, close: () => (sharedContext ? page : context).close() };
  }

  /** Opens a tab, makes one call and closes the tab. Returns the result of the call. */
  async callOnce(url, name, { args = [], context }) {
    const tab = await this.openTab(url, context);
    return tab.call(name, ...args).finally(tab.close);
  }

  /**
   * Runs a Rust bench of a crate, and returns the JSON objects that it prints, one on each line.
   * These benches use tiny sizes in the `dev` profile.
   */
  async cargoBench(crate, bench, args = [], options = {}) {
    const target = ['--locked', '--profile', this.#profile, '-p', `gossipstore-${crate}`, '--bench', bench];
    if (options.features) target.push('--features', options.features);
    const env = { ...options.env, CRITERION_HOME: join(this.folder, 'criterion') };
    const { output } = await run(bench, 'cargo', ['bench', ...target, '--', ...args], { env });
    this.versions.add((await run('version of Rust', 'rustc', ['--version'])).output.trim());
    return (output.match(/^\{.*\}$/gm) ?? []).map((line) => JSON.parse(line));
  }
}
