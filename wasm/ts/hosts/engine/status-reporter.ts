/** Reports the status of an open engine, and the trace of its messages. */

import { setRealTimeout } from '../../basics/platform/timers.js';
import { isWebKit } from '../../basics/platform/webkit.js';
import type { Status, WasmStore } from '../../gossipstore.js';
import type { HostEvent, RequestOf } from '../requests/host.js';
import { SpaceReserve } from './space-reserve.js';
import { StorageQuota } from './storage-quota.js';

/**
 * The shortest time between two status events, in milliseconds. The first change is reported at
 * once. During a sync the status changes with every message, which nobody can read.
 */
export const STATUS_INTERVAL_MS = 100;

export class StatusReporter {
  readonly #store: WasmStore;
  readonly #request: RequestOf<'open'>;
  readonly #emit: (event: HostEvent) => void;
  readonly #reportError: (error: unknown) => void;
  readonly quota: StorageQuota | undefined;
  readonly reserve: SpaceReserve | undefined;
  /** `throttled` for a short time after an event; `dirty` if the status has changed since. */
  #state: 'idle' | 'throttled' | 'dirty' | 'stopped' = 'idle';
  #isTracing = false;

  constructor(
    store: WasmStore,
    request: RequestOf<'open'>,
    emit: (event: HostEvent) => void,
    reportError: (error: unknown) => void,
  ) {
    this.#store = store;
    this.#request = request;
    this.#emit = emit;
    this.#reportError = reportError;
    this.quota = request.storage === 'indexeddb' ? new StorageQuota(() => this.onChanged()) : undefined;
    this.reserve = request.storage === 'indexeddb' && isWebKit() ? new SpaceReserve(() => this.read()) : undefined;
  }

  read(): Status {
    const status = this.#store.status();
    const problem = status.storage.problem ?? this.#request.problem;
    return { ...status, storage: { ...status.storage, ...this.quota?.status(), ...(problem && { problem }) } };
  }

  reportNow(): void {
    const status = this.read();
    this.reserve?.onStatus(status);
    this.#emit({ event: 'status', status });
  }

  /** Reports the status, throttled. */
  onChanged(): void {
    if (this.#state === 'throttled') this.#state = 'dirty';
    if (this.#state !== 'idle') return;
    // A real timer would make two runs of a simulation differ.
    if (!this.#request.simulation) this.#throttle();
    try {
      const messages = this.#isTracing ? this.#store.takeTrace() : [];
      if (messages.length > 0) this.#emit({ event: 'trace', messages });
      this.reportNow();
    } catch (error) {
      this.#reportError(error);
    }
  }

  /** Switches the trace on or off. The store must be loaded. */
  setTracing(isOn: boolean): void {
    if (isOn !== this.#isTracing) this.#store.setTracing(isOn);
    this.#isTracing = isOn;
  }

  stop(): void {
    this.#state = 'stopped';
    this.reserve?.stop();
  }

  #throttle(): void {
    this.#state = 'throttled';
    setRealTimeout(() => {
      const state = this.#state;
      if (state !== 'stopped') this.#state = 'idle';
      if (state === 'dirty') this.onChanged();
    }, STATUS_INTERVAL_MS);
  }
}
