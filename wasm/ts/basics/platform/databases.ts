/**
 * Opens, lists and deletes the databases of IndexedDB.
 *
 * Each of them retries, has a time limit, and rejects with the browser's error. An error never
 * means that there is no database.
 */
import { cancelOnDeparture } from './departure.js';
import { LogRotation } from './log-rotation.js';
import { resultOf } from './request-result.js';
import { Watchdog } from './watchdog.js';

/** The object store of a store's records. */
export const RECORDS = 'records';

/** The database that all stores share. No store's database can have this name. */
const SHARED_DATABASE = 'gossipstore';

/** The version of a database's structure. The format of its records has a version of its own. */
const VERSION = 1;

/**
 * The prefix of an object store whose name identifies the database. A database that is deleted and
 * created again under the same name gets another one.
 */
const IDENTITY_PREFIX = 'identity/';

/** The key of the store's settings in that object store, where the engine does not look. */
const SETTINGS_KEY = 'settings';

/**
 * The pauses before a retry, in milliseconds. A browser that was killed may hold its files until
 * its last writes are done, and the next process cannot open them before that.
 */
const RETRY_DELAYS_MS = [100, 300, 1_000, 2_000];

/** A connection. The engine (`wasm/src/indexed_db`) calls its methods. */
export class OpenedDatabase {
  readonly database: IDBDatabase;
  /** Tells the database from a later one with the same name. */
  readonly identity: string;
  /**
   * Chromium's message if it has deleted the previous database because it could not read it. It
   * does that with all databases of the origin.
   */
  readonly damage: string | undefined;
  /** The engine calls it before each of its write transactions. */
  onWrite = () => {};

  constructor(database: IDBDatabase, damage: string | undefined) {
    this.database = database;
    this.identity = Array.from(database.objectStoreNames).find((name) => name.startsWith(IDENTITY_PREFIX)) ?? '';
    this.damage = damage;
  }

  /** Makes a new connection. Returns `undefined` if the database was deleted. */
  reopen(): Promise<OpenedDatabase | undefined> {
    return reopenDatabase(this.database.name, this.identity);
  }

  /** See `SettingsRecord`. */
  async readSettings(): Promise<string | undefined> {
    // The engine has to see a database of another layout, so that it can name its format.
    if (!this.database.objectStoreNames.contains(this.identity)) return undefined;
    return this.read(this.identity, (objects) => objects.get(SETTINGS_KEY));
  }

  writeSettings(text: string): Promise<void> {
    return this.write(this.identity, (objects) => objects.put(text, SETTINGS_KEY));
  }

  async hasRecords(first: Uint8Array, end: Uint8Array): Promise<boolean> {
    return (await this.read(RECORDS, (records) => records.count(IDBKeyRange.bound(first, end, false, true)))) > 0;
  }

  /** Returns the result of a request to an object store. */
  async read<T>(name: string, request: (objects: IDBObjectStore) => IDBRequest<T>): Promise<T> {
    const transaction = this.database.transaction(name);
    const result = resultOf(request(transaction.objectStore(name)));
    // The request reports a failure, too.
    endOf(transaction).catch(() => {});
    return unlessSilent(result);
  }

  /** Changes an object store. By default it resolves when that is durable. */
  async write(
    name: string,
    change: (objects: IDBObjectStore) => void,
    durability: IDBTransactionDurability = 'strict',
  ): Promise<void> {
    const transaction = this.database.transaction(name, 'readwrite', { durability });
    change(transaction.objectStore(name));
    return unlessSilent(endOf(transaction));
  }

  /**
   * Returns the bytes that this origin uses and its quota, or nothing if the browser does not tell.
   */
  async estimateUsage(): Promise<number[]> {
    const estimate = await unlessSilent(navigator.storage?.estimate?.()).catch(() => undefined);
    return estimate?.quota ? [estimate.usage ?? 0, estimate.quota] : [];
  }

  newWatchdog(onSilence: () => void): Watchdog {
    return new Watchdog(onSilence);
  }

  newLogRotation(): LogRotation {
    return new LogRotation(async (objectStore) => (await openDatabase(SHARED_DATABASE, objectStore))?.database);
  }
}

/**
 * The messages for `OpenedDatabase.damage`, by the names of the databases. Chromium gives each
 * once, also to an opening that only looks for the database.
 */
const damages = new Map<string, string>();

/** The empty frame whose `indexedDB` is used, after that of the page has failed. */
let frame: HTMLIFrameElement | undefined;

/**
 * The last frames that have worked. They stay in the page, because other stores may still use their
 * connections. The removal of a frame ends those without an event.
 */
const workingFrames = new Set<HTMLIFrameElement>();
const FRAMES_MAX = 4;

/** Returns the name of a store's database. */
export function databaseName(store: string): string {
  return `${SHARED_DATABASE}/${store}`;
}

/** Returns whether an error says that the browser lets this page store nothing. */
export function isForbidden(error: unknown): boolean {
  return nameOf(error) === 'SecurityError';
}

/**
 * Opens a database. If there is none, it creates one with the object store `creates`, or without
 * that argument returns `undefined`.
 */
export function openDatabase(name: string, creates?: string): Promise<OpenedDatabase | undefined> {
  return withRetries((factory) => open(factory, name, creates), 2);
}

/** Opens the database with this identity. Returns `undefined` if that was deleted. */
export async function reopenDatabase(name: string, identity: string): Promise<OpenedDatabase | undefined> {
  const opened = await openDatabase(name);
  if (opened?.identity === identity) return opened;
  opened?.database.close();
  return undefined;
}

/** Returns whether this page can write to a database now. It changes nothing. */
export async function canWrite(name: string): Promise<boolean> {
  const opened = await openDatabase(name).catch(() => undefined);
  if (!opened) return false;
  const written = opened.write(opened.identity, (objects) => {
    objects.put(0, 0);
    objects.delete(0);
  });
  const [{ status }] = await Promise.allSettled([written]);
  opened.database.close();
  return status === 'fulfilled';
}

/** Returns the names of all databases. */
export function databaseNames(): Promise<string[]> {
  return withRetries(async (factory) => {
    const databases = await unlessSilent(factory.databases());
    // Without its connection, WebKit lists no databases instead of failing. An opening does fail.
    if (databases.length === 0) (await open(factory, SHARED_DATABASE))?.database.close();
    // A database whose creation was aborted may be listed with the version 0.
    return databases.flatMap(({ name, version }) => (name && version ? [name] : []));
  }, 2);
}

/** Deletes a database. After a `TimeoutError`, the browser still does that when it can. */
export async function deleteDatabase(name: string): Promise<void> {
  await withRetries((factory) => unlessSilent(resultOf(factory.deleteDatabase(name))), 1);
}

/** Returns the name of an error. That of another frame is no instance of this page's classes. */
export function nameOf(error: unknown): string | undefined {
  return (error as Error | undefined)?.name;
}

async function open(factory: IDBFactory, name: string, creates?: string): Promise<OpenedDatabase | undefined> {
  const request = factory.open(name, VERSION);
  let isMissing = false;
  let isAbandoned = false;
  let isCancelled = false;
  request.onupgradeneeded = (event: IDBVersionChangeEvent & { dataLoss?: string; dataLossMessage?: string }) => {
    if ((event.dataLoss ?? 'none') !== 'none') damages.set(name, event.dataLossMessage ?? '');
    isMissing = creates === undefined || isAbandoned;
    if (creates === undefined || isMissing) return request.transaction?.abort();
    request.result.createObjectStore(creates);
    request.result.createObjectStore(IDENTITY_PREFIX + Math.random().toString(36).slice(2));
  };
  const opened = cancelOnDeparture(resultOf(request), () => {
    if (!request.transaction) return;
    isCancelled = true;
    // Only this ends a creation that is committing. It would wait for the page to handle `success`.
    request.result.close();
    request.transaction.abort();
  });
  try {
    const database = await unlessSilent(opened);
    if (isCancelled) throw departureError();
    const damage = damages.get(name);
    damages.delete(name);
    return new OpenedDatabase(database, damage);
  } catch (error) {
    if (isMissing) return undefined;
    // A request cannot be withdrawn. If it is answered late, it must not keep the database open.
    isAbandoned = true;
    opened.then(
      (database) => database.close(),
      () => {},
    );
    throw error;
  }
}

function endOf(transaction: IDBTransaction): Promise<void> {
  const ended = new Promise<void>((resolve, reject) => {
    transaction.oncomplete = () => resolve();
    transaction.onabort = () => reject(transaction.error ?? departureError());
  });
  return cancelOnDeparture(ended, () => transaction.abort());
}

function departureError(): DOMException {
  return new DOMException('the page was left meanwhile', 'AbortError');
}

/** @param timeoutsMax how often the browser may be silent */
async function withRetries<T>(use: (factory: IDBFactory) => Promise<T>, timeoutsMax: number): Promise<T> {
  for (let attempt = 0, timeouts = 0; ; attempt += 1) {
    const used = frame;
    try {
      const result = await use(used?.contentWindow?.indexedDB ?? indexedDB);
      if (used) workingFrames.add(used);
      return result;
    } catch (error) {
      if (isForbidden(error) || nameOf(error) === 'QuotaExceededError') throw error;
      // Several stores fail together, and only the first of them replaces the frame.
      if (attempt === 0 && used === frame) replaceFrame();
      const delay = RETRY_DELAYS_MS[attempt];
      if (delay === undefined || (nameOf(error) === 'TimeoutError' && ++timeouts >= timeoutsMax)) throw error;
      await new Promise((resolve) => setTimeout(resolve, delay));
    }
  }
}

/**
 * When WebKit has lost the process that manages its databases, the `indexedDB` of a page stays dead
 * (until WebKit's change 309386 of March 2026). That of a new frame connects anew.
 */
function replaceFrame(): void {
  if (frame && !workingFrames.has(frame)) frame.remove();
  for (const oldest of [...workingFrames].slice(0, -FRAMES_MAX)) {
    workingFrames.delete(oldest);
    oldest.remove();
  }
  frame = globalThis.document?.createElement('iframe');
  if (!frame) return;
  frame.style.display = 'none';
  // Not in the body, which frameworks replace.
  document.documentElement.append(frame);
}

/** Rejects with a `TimeoutError` if the browser does not answer. */
function unlessSilent<T>(answer: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const watchdog = new Watchdog(() => reject(new DOMException('the browser does not answer', 'TimeoutError')));
    const id = watchdog.begin(0);
    Promise.resolve(answer)
      .then(resolve, reject)
      .finally(() => watchdog.end(id));
  });
}
