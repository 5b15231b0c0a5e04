/**
 * The scheduler: plain writes that are made in one turn reach the engine as one transaction, in
 * order with all other calls.
 */
import { describe, expect, it, vi } from 'vitest';
import type { Failure } from '../ts/basics/errors.js';
import { Scheduler } from '../ts/calls/scheduler.js';
import { unpack } from '../ts/data/codec/packed-values.js';
import type { Reply, Request, StoreHost } from '../ts/hosts/requests/host.js';
import { put, targetsOf } from '../ts/hosts/requests/operation.js';
import { engineOf } from './cards.js';
import { write } from './requests.js';
import { failure, open } from './store.js';

const KIB = 1024;
const FULL: Failure = { code: 'QuotaExceeded', message: 'no room' };

/** A host that records its requests. It answers writes with their position. */
class RecordingHost implements StoreHost {
  readonly endedBy = undefined;
  readonly requests: Request[] = [];
  failure: Failure | undefined;

  async call<R extends Request>(request: R): Promise<Reply<R>> {
    this.requests.push(request);
    if (this.failure) throw this.failure;
    return { revision: this.requests.length, failures: [] } as unknown as Reply<R>;
  }

  subscribe(): () => void {
    return () => {};
  }

  /** The keys of each transaction, and the names of the other calls. */
  get log(): string[] {
    return this.requests.map((request) =>
      request.call === 'write' ? request.operations.flatMap(targetsOf).join(' ') : request.call,
    );
  }
}

function scheduled() {
  const host = new RecordingHost();
  const destination = { host };
  const newScheduler = () => new Scheduler(destination, async () => undefined);
  const scheduler = newScheduler();
  const set = (key: string, value: Uint8Array | null = Uint8Array.of(1)) =>
    scheduler.send(write(key, value ?? undefined));
  return { host, scheduler, newScheduler, set };
}

describe('writes of one turn', () => {
  it('are one transaction with their values in order', async () => {
    const { host, set } = scheduled();
    const done = [set('a', Uint8Array.of(1)), set('b', Uint8Array.of()), set('a', Uint8Array.of(2, 3))];
    expect(host.requests).toEqual([]);
    expect((await Promise.all(done)).map(({ revision }) => revision)).toEqual([1, 1, 1]);
    const [sent] = host.requests;
    const [operation] = sent?.call === 'write' ? sent.operations : [];
    if (!operation || !('puts' in operation)) throw new Error('expected packed values');
    expect(host.log).toEqual(['a b a']);
    expect(unpack(operation.puts).map((value) => [...(value ?? [])])).toEqual([[1], [], [2, 3]]);
  });

  it('are sent before any other call', async () => {
    const { host, scheduler, set } = scheduled();
    void set('a');
    void scheduler.call({ call: 'has', key: 'a' });
    void set('b');
    void scheduler.call({ ...write('c'), operations: [put('c'), put('d')] });
    await set('e');
    expect(host.log).toEqual(['a', 'has', 'b', 'c d', 'e']);
  });

  it('are not mixed with deletions, which a full storage still accepts', async () => {
    const { host, set } = scheduled();
    await Promise.all([set('a'), set('b', null), set('c', null), set('d')]);
    expect(host.log).toEqual(['a', 'b c', 'd']);
  });

  it('are at most 256, and 32 KiB', async () => {
    const { host, set } = scheduled();
    await Promise.all(Array.from({ length: 257 }, () => set('k')));
    expect(host.log.map((keys) => keys.split(' ').length)).toEqual([256, 1]);
    host.requests.length = 0;
    await Promise.all([set('a', new Uint8Array(20 * KIB)), set('b', new Uint8Array(20 * KIB)), set('c')]);
    expect(host.log).toEqual(['a', 'b c']);
    host.requests.length = 0;
    await Promise.all([set('a'), set('b', new Uint8Array(33 * KIB)), set('c')]);
    expect(host.log).toEqual(['a', 'b', 'c']);
  });

  it('fail together', async () => {
    const { host, set } = scheduled();
    host.failure = FULL;
    const results = await Promise.allSettled([set('a'), set('b')]);
    expect(results).toEqual([
      { status: 'rejected', reason: FULL },
      { status: 'rejected', reason: FULL },
    ]);
  });

  it('keep their order among the calls of another opening', async () => {
    const { host, newScheduler, set } = scheduled();
    const other = newScheduler();
    await Promise.all([
      set('a'),
      other.send(write('b', Uint8Array.of(1))),
      set('c'),
      other.call({ call: 'has', key: 'c' }),
    ]);
    expect(host.log).toEqual(['a b c', 'has']);
  });
});

it('does not copy the values of a large transaction into one buffer', async () => {
  const { host, scheduler } = scheduled();
  const request = { ...write('a'), isAtomic: true, operations: Array(300).fill(put('a', new Uint8Array(30 * KIB))) };
  await scheduler.send(request);
  expect(host.requests.map((sent) => sent.call === 'write' && sent.operations.length)).toEqual([300]);
});

describe('a write that is being prepared', () => {
  it.each<[string, Request, boolean]>([
    ['a read of its key', { call: 'has', key: 'ab' }, true],
    ['a read of a shorter key', { call: 'has', key: 'a' }, false],
    ['a scan of its prefix', { call: 'scan', prefix: 'a', values: false }, true],
    ['a scan of a longer prefix', { call: 'scan', prefix: 'abc', values: false }, false],
    [
      'a transaction that has read it',
      { ...write('b'), isAtomic: true, expectedKeys: [['ab', Uint8Array.of()]] },
      true,
    ],
    ['`clear`', { call: 'clear' }, true],
    ['a call without a scope', { call: 'addingFiles' }, false],
  ])('holds back only conflicting calls: %s', async (_, request, isHeld) => {
    const { host, scheduler } = scheduled();
    await Promise.all([scheduler.send(write('ab'), async () => write('ab')), scheduler.call(request)]);
    expect(host.log.indexOf('ab')).toBe(isHeld ? 0 : 1);
  });
});

describe('a store', () => {
  it('sends writes alone if they have a condition or replace certain values only', async () => {
    const store = await open();
    const { context } = await store.getSiblings('a');
    const calls = vi.spyOn(engineOf(store), 'call');
    const replace = (key: string) => store.transaction(async (tx) => tx.set(key, (await tx.get(key)) ?? 0));
    await Promise.all([store.set('a', 1, { context }), store.set('a', 2, { context }), replace('b'), replace('c')]);
    expect(calls.mock.calls.filter(([{ call }]) => call === 'write')).toHaveLength(4);
  });

  it('lets an addition fail alone', async () => {
    const store = await open();
    await Promise.all([store.set('a', 'x'), failure('NotACounter', () => store.increment('a')), store.set('b', 1)]);
    expect(await store.getMany(['a', 'b'])).toEqual(['x', 1]);
  });

  it('reports the last value that a key got in one turn', async () => {
    const store = await open();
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
    const store = await open();
    const keys = ['a', 'é', '\u{1F600}', '日本', 'a\0', 'é\u{1F600}b', 'z'];
    await Promise.all(keys.map((key, i) => store.set(key, i)));
    expect(await store.getMany(keys)).toEqual(keys.map((_, i) => i));
    await store.setMany(keys.map((key, i) => [key, -i]));
    expect(await store.getMany(keys)).toEqual(keys.map((_, i) => -i));
    expect(store.size).toBe(keys.length);
  });

  it('has the bytes that a value had when it was set', async () => {
    const store = await open();
    const value = Uint8Array.of(1, 2);
    const done = store.set('a', value);
    value[0] = 9;
    await done;
    expect(await store.get('a')).toEqual(Uint8Array.of(1, 2));
  });
});
