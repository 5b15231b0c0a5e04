import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEMO_DIST, NOTES_DIST, ROOT, relayBinary } from '../../../scripts/paths.mjs';
import { freePort, startRelay } from '../../../scripts/relay.mjs';
import { serve } from '../../../scripts/serve.mjs';

/** The site and its relay. While they are stopped, browsers of all kinds are offline. */
export class Deployment {
  #folder = mkdtempSync(join(tmpdir(), 'gossipstore-notes-'));
  #app = join(this.#folder, 'app');
  #relayPort;
  #relay;
  #site;

  constructor() {
    cpSync(NOTES_DIST, this.#app, { recursive: true });
  }

  get url() {
    return `${this.#site.origin}/notes/`;
  }

  async start() {
    this.#relayPort ??= await freePort();
    const binary = process.env.GOSSIPSTORE_RELAY ?? relayBinary('dev');
    this.#relay = await startRelay({ binary, port: this.#relayPort, identity: join(this.#folder, 'relay.key') });
    const settings = { relays: [`ws://127.0.0.1:${this.#relayPort}`] };
    this.#site = await serve({ '/notes': this.#app, '': DEMO_DIST }, this.#site?.port ?? (await freePort()), {
      settings,
    });
  }

  async stopRelay() {
    await this.#relay?.stop();
  }

  async stop() {
    await Promise.all([this.stopRelay(), this.#site?.close()]);
  }

  /** Builds the app again with a text of its sources replaced. The old files are deleted. */
  async update(before, after) {
    const { build } = await import('vite');
    const transform = { filter: { id: /\.tsx$/ }, handler: (code) => code.replaceAll(before, after) };
    await build({
      configFile: join(ROOT, 'packages/create/site/vite.config.js'),
      logLevel: 'error',
      plugins: [{ name: 'next-version', transform }],
      build: { outDir: this.#app },
    });
  }

  async destroy() {
    await this.stop();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
