/**
 * The write buffer: plain writes that are made in one turn reach the engine as one transaction, in
 * order with all other calls.
 */
import { describe, expect, it } from 'vitest';
import { unpack } from '../ts/codec/packed-values.js';
import type { Failure, Reply, Request, StoreHost } from '../ts/engine/host.js';
import { WriteBuffer } from '../ts/engine/write-buffer.js';
import { open } from './store.js';

const KIB = 1024;
const FULL: Failure = { code: 'QuotaExceeded', message: 'no room' };

/** A host that keeps what it is asked. It answers writes with their position. */
class RecordingHost implements StoreHost {
  readonly hasEnded = false;
  readonly requests: Request[] = [];
  failure: Failure | undefined;

  async call<R extends Request>(request: R): Promise<Reply<R>> {
    this.requests.push(request);
    if (this.failure) throw this.failure;
    return this.requests.length as unknown as Reply<R>;
  }

  subscribe(): () => void {
    return () => {};
  }

  /** The keys of each transaction, and the names of the other calls. */
  get log(): string[] {
    return this.requests.map((request) => (request.call === 'transact' ? request.keys.join(' ') : request.call));
  }
}

function buffered() {
  const host = new RecordingHost();
  const buffer = new WriteBuffer(host);
  const set = (key: string, value: Uint8Array | null = Uint8Array.of(1)) =>
    buffer.call({ call: 'transact', keys: [key], values: [value] });
  return { host, buffer, set };
}

describe('writes of one turn', () => {
  it('are one transaction with their values in order', async () => {
    const { host, set } = buffered();
    const done = [set('a', Uint8Array.of(1)), set('b', Uint8Array.of()), set('a', Uint8Array.of(2, 3))];
    expect(host.requests).toEqual([]);
    expect(await Promise.all(done)).toEqual([1, 1, 1]);
    const [sent] = host.requests;
    if (sent?.call !== 'transact' || !('bytes' in sent.values)) throw new Error('expected packed values');
    expect(sent.keys).toEqual(['a', 'b', 'a']);
    expect(unpack(sent.values).map((value) => [...(value ?? [])])).toEqual([[1], [], [2, 3]]);
  });

  it('are sent before any other call', async () => {
    const { host, buffer, set } = buffered();
    void set('a');
    void buffer.call({ call: 'has', key: 'a' });
    void set('b');
    void buffer.call({ call: 'transact', keys: ['c', 'd'], values: [null, null] });
    await set('e');
    expect(host.log).toEqual(['a', 'has', 'b', 'c d', 'e']);
  });

  it('are not mixed with deletions, which a full storage still accepts', async () => {
    const { host, set } = buffered();
    await Promise.all([set('a'), set('b', null), set('c', null), set('d')]);
    expect(host.log).toEqual(['a', 'b c', 'd']);
  });

  it('are at most 256, and 32 KiB', async () => {
    const { host, set } = buffered();
    await Promise.all(Array.from({ length: 257 }, () => set('k')));
    expect(host.requests.map((request) => request.call === 'transact' && request.keys.length)).toEqual([256, 1]);
    host.requests.length = 0;
    await Promise.all([set('a', new Uint8Array(20 * KIB)), set('b', new Uint8Array(20 * KIB)), set('c')]);
    expect(host.log).toEqual(['a', 'b c']);
    host.requests.length = 0;
    await Promise.all([set('a'), set('b', new Uint8Array(33 * KIB)), set('c')]);
    expect(host.log).toEqual(['a', 'b', 'c']);
  });

  it('fail together', async () => {
    const { host, set } = buffered();
    host.failure = FULL;
    const results = await Promise.allSettled([set('a'), set('b')]);
    expect(results).toEqual([
      { status: 'rejected', reason: FULL },
      { status: 'rejected', reason: FULL },
    ]);
  });

  it('stay alone if they have a condition or replace certain values only', async () => {
    const { host, buffer } = buffered();
    const write = { call: 'transact', keys: ['a'], values: [Uint8Array.of(1)] } as const;
    void buffer.call({ ...write, contexts: [undefined] });
    void buffer.call({ ...write, values: [5] });
    void buffer.call({ ...write, expected: [['a'], ['']] as never });
    expect(host.requests.length).toBe(3);
  });
});

describe('a store', () => {
  it('reports the last value that a key got in one turn', async () => {
    const store = await open<number>();
    const changes = store.changes();
    await Promise.all([store.set('a', 1), store.set('b', 2), store.set('a', 3)]);
    expect(await store.get('a')).toBe(3);
    const received = [(await changes.next()).value, (await changes.next()).value];
    expect(received.map((change) => [change?.key, change?.value, change?.previous]).sort()).toEqual([
      ['a', 3, undefined],
      ['b', 2, undefined],
    ]);
  });

  it('keeps keys of any characters apart', async () => {
    const store = await open<number>();
    const keys = ['a', 'é', '\u{1F600}', '日本', 'a\0', 'é\u{1F600}b', 'z'];
    await Promise.all(keys.map((key, i) => store.set(key, i)));
    expect(await store.getMany(keys)).toEqual(keys.map((_, i) => i));
    await store.setMany(keys.map((key, i) => [key, -i]));
    expect(await store.getMany(keys)).toEqual(keys.map((_, i) => -i));
    expect(store.size).toBe(keys.length);
  });

  it('has the bytes that a value had when it was set', async () => {
    const store = await open<Uint8Array>();
    const value = Uint8Array.of(1, 2);
    const done = store.set('a', value);
    value[0] = 9;
    await done;
    expect(await store.get('a')).toEqual(Uint8Array.of(1, 2));
  });
});
