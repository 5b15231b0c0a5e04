/** Helpers for the tests of accounts: real relays, and devices that each have a directory. */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { programsFolder } from '../../scripts/paths.mjs';
import { freePort, startRelay } from '../../scripts/relay.mjs';

/** A relay that can be stopped and started with its mailboxes. */
export class Relay {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), 'gossipstore-accounts-')));
  #port: number;
  #running: { stop(): Promise<void> } | undefined;
  #devices = 0;
  readonly #options: string[];

  /** `options` are further arguments for the command. The default `port` is a free one. */
  constructor({ port = 0, options = [] as string[] } = {}) {
    this.#port = port;
    this.#options = options;
  }

  get url(): string {
    return `ws://127.0.0.1:${this.#port}`;
  }

  /** `options` are further arguments for this start. */
  async start(options: string[] = []): Promise<this> {
    this.#port ||= await freePort();
    this.#running ??= await startRelay({
      binary: join(programsFolder('dev'), 'gossipstore-relay'),
      port: this.#port,
      identity: join(this.folder, 'identity'),
      options: ['--data', join(this.folder, 'data'), '--no-stun', ...this.#options, ...options],
    });
    return this;
  }

  async stop(): Promise<void> {
    await this.#running?.stop();
    this.#running = undefined;
  }

  async destroy(): Promise<void> {
    await this.stop();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Returns the options of a new device, which shares no connection with the others. */
  device() {
    const directory = join(this.folder, `device-${this.#devices++}`);
    return { relays: [this.url], storage: { directory }, connection: 'own' as const };
  }
}

export type DeviceOptions = ReturnType<Relay['device']>;
