/** Answers the first views of a page from its last visit, until the engine has opened the store. */
import { engineChoice } from '../../basics/platform/engine-choice.js';
import { setRealTimeout } from '../../basics/platform/timers.js';
import { compileEngine } from '../engine/load.js';
import { findDatabase } from '../engine/open-engine.js';
import { type AnyPage, StoredPages } from '../engine/stored-pages.js';
import { type Calls, mayWrite, type Request } from '../requests/host.js';
import { mayHaveScreen, readDiskState, SCREEN_KEY, type ScreenRecord } from './screen-record.js';

/** The end of each record; see `core/src/disk/record.rs`. */
const CHECKSUM_BYTES = 8;

/** How long the engine waits for further views. A framework creates them in a later task. */
const PAUSE_MS = 30;

/** How many such pauses it waits at most. */
const PAUSES_MAX = 4;

export class StoredScreen {
  readonly opened: ScreenRecord['opened'];
  readonly #preview: ScreenRecord['preview'];
  /** `undefined` after a write, which no later read may overtake. */
  #pages: StoredPages | undefined;
  #hasAnswered = false;
  #onEngineNeeded = () => {};

  private constructor({ opened, preview }: ScreenRecord, pages: StoredPages) {
    this.opened = opened;
    this.#preview = preview;
    this.#pages = pages;
  }

  /**
   * Returns the screen if the engine would open the store just as it says. The caller must hold the
   * leader's lock. It never rejects: the engine meets the same failure, and reports it.
   */
  static async read(request: Calls['open']['request']): Promise<StoredScreen | undefined> {
    if (engineChoice().hasStarted || !mayHaveScreen(request)) return undefined;
    const isCompiled = compileEngine();
    const database = await findDatabase(request.name).catch(() => undefined);
    if (!database) return undefined;
    try {
      const [record, disk] = await Promise.all([
        database.read<ScreenRecord | undefined>(database.identity, (objects) => objects.get(SCREEN_KEY)),
        readDiskState(database, request),
      ]);
      if (!record || record.digest !== disk?.digest) return undefined;
      const [offset] = record.preview;
      const payloads = [disk.base, disk.patch.subarray(offset)].map((bytes) => bytes.subarray(0, -CHECKSUM_BYTES));
      const pages = StoredPages.decode(payloads);
      return pages && (await isCompiled) && isValid(record.preview) ? new StoredScreen(record, pages) : undefined;
    } catch {
      return undefined;
    } finally {
      database.database.close();
    }
  }

  /** Resolves when no further view has come for a moment, or a call needs the engine. */
  shown(): Promise<void> {
    return new Promise((resolve) => {
      this.#onEngineNeeded = resolve;
      const pause = (count: number) => {
        this.#hasAnswered = false;
        setRealTimeout(() => (this.#hasAnswered && count < PAUSES_MAX ? pause(count + 1) : resolve()), PAUSE_MS);
      };
      pause(1);
    });
  }

  /** Takes each request of the tab. Returns its answer, if that is stored. */
  find(request: Request): AnyPage | undefined {
    if (mayWrite(request) || !isValid(this.#preview)) this.#pages = undefined;
    const page = request.call === 'query' || request.call === 'scan' ? this.#pages?.find(request, 0) : undefined;
    if (page) this.#hasAnswered = true;
    // No view waits for the collections of the package itself.
    else if (request.call !== 'query' || !request.collection.startsWith('\x01')) this.#onEngineNeeded();
    return page;
  }
}

function isValid([, from, until]: ScreenRecord['preview']): boolean {
  return from <= Date.now() && Date.now() < until;
}
