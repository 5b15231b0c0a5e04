/** Loads and saves the engine's texts for searches (`core/src/rows/search/texts.rs`). */
import type { WasmStore } from '../../gossipstore.js';
import type { Calls } from '../requests/host.js';

/** How many buckets are read at once: some milliseconds of work for 25 MB of texts. */
const BUCKETS_AT_ONCE = 128;

/** The storage reads further buckets while the engine takes some. */
const READS_AT_ONCE = 3;

/** How many documents a tab is asked for at once. */
const MISSING_AT_ONCE = 64;

export class StoredTexts {
  readonly #engine: () => WasmStore;
  readonly #isInMemory: boolean;
  #loaded: Promise<void> | true | undefined;
  #isSaving = false;
  /** The texts since the opening, and their number at which they are saved although more follow. */
  #supplied = 0;
  #saveAt = 1_000;

  /** @param engine throws once the store has ended */
  constructor(engine: () => WasmStore, isInMemory: boolean) {
    this.#engine = engine;
    this.#isInMemory = isInMemory;
  }

  /** Resolves when the engine has the stored texts. `undefined` if it has them already. */
  load(): Promise<void> | undefined {
    let next = 0;
    const loadRest = async () => {
      for (;;) {
        const loading = this.#engine().loadTexts(next, BUCKETS_AT_ONCE);
        if (!loading) return;
        next += BUCKETS_AT_ONCE;
        await loading;
      }
    };
    const load = async () => {
      await Promise.all(Array.from({ length: READS_AT_ONCE }, loadRest));
      this.#loaded = true;
    };
    if (this.#isInMemory || this.#loaded === true) return undefined;
    this.#loaded ??= load().catch((error) => {
      this.#loaded = undefined;
      throw error;
    });
    return this.#loaded;
  }

  /** Takes the texts of a tab, and returns the next documents that lack theirs. */
  async supply({ collection, field, texts }: Calls['texts']['request']): Promise<Calls['texts']['reply']> {
    const engine = this.#engine();
    for (const text of texts) engine.setText(collection, field, ...text);
    this.#supplied += texts.length;
    // Texts are spread over all buckets, so each save rewrites most of them.
    if (this.#supplied >= this.#saveAt) await this.save();
    return this.#engine().missingTexts(collection, field, MISSING_AT_ONCE);
  }

  /** Stores the texts that have changed. Those that cannot be stored are built again next time. */
  async save(): Promise<void> {
    if (this.#isInMemory || this.#isSaving) return;
    this.#isSaving = true;
    try {
      for (let saving = this.#engine().saveTexts(); saving; saving = this.#engine().saveTexts()) await saving;
    } catch {
      // The status reports a storage that fails.
    }
    this.#saveAt = Math.max(this.#saveAt, 4 * this.#supplied);
    this.#isSaving = false;
  }
}
