/**
 * The outbox: the calls of a tab on their way to the leader. They are sent in order. Those that may
 * be sent twice have a request id. A new leader gets all unanswered calls again.
 */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { Failure } from '../ts/basics/errors.js';
import { scopeOf } from '../ts/hosts/requests/host.js';
import { rowRequest } from '../ts/hosts/requests/row-request.js';
import type { ForwardedRequest } from '../ts/hosts/tabs/messages.js';
import { Outbox, type OutgoingCall } from '../ts/hosts/tabs/outbox.js';
import { write } from './requests.js';

const read = (key: string) => ({ call: 'has' as const, key });
const lost: Failure = { code: 'Superseded', message: 'lost' };

/** Returns an outbox that sends its calls to a list. */
function routedOutbox(hasOtherTabs = true) {
  const outbox = new Outbox(7);
  outbox.hasOtherTabs = hasOtherTabs;
  const sent: OutgoingCall[] = [];
  const route = () => outbox.route((call) => sent.push(call));
  route();
  return { outbox, sent, route };
}

/** Describes a sent call by its key and, if it has one, its request number. */
function summarize({ request }: OutgoingCall): string {
  const key = scopeOf(request);
  const n = request.call === 'write' ? request.requestId?.n : undefined;
  return n === undefined ? `${key}` : `${key} ${n}`;
}

describe('calls', () => {
  it('are sent in order, wait while there is no leader, and are answered', async () => {
    const outbox = new Outbox(7);
    const sent: OutgoingCall[] = [];
    const first = outbox.call(write('a'));
    const second = outbox.call(read('a'));
    outbox.hasOtherTabs = true;
    outbox.route((call) => sent.push(call));
    expect(sent.map(summarize)).toEqual(['a 1', 'a']);
    outbox.resolve(sent[1]?.id ?? 0, true);
    outbox.reject(sent[0]?.id ?? 0, lost);
    expect(await second).toBe(true);
    await expect(first).rejects.toBe(lost);
    await outbox.drained();
  });

  it('are sent again with their request ids, before later calls', () => {
    const { outbox, sent, route } = routedOutbox();
    for (const key of ['a', 'b']) void outbox.call(write(key));
    void outbox.call(read('c'));
    outbox.resolve(sent[0]?.id ?? 0, undefined);
    outbox.requeue(lost);
    void outbox.call(write('d'));
    sent.length = 0;
    route();
    expect(sent.map(summarize)).toEqual(['b 2', 'c', 'd 3']);
  });

  const row = { call: 'query', ...rowRequest('cards', 'a') } as const;
  const deletion = { ...write('a'), operations: [{ delete: ['cards', 'a', undefined] }] } satisfies ForwardedRequest;

  it.each<[string, ForwardedRequest, ForwardedRequest]>([
    ['a key', read('a'), write('a')],
    ['a range', { call: 'scan', prefix: 'a', reverse: false, limit: 9, values: true }, write('a')],
    ['a row', row, deletion],
    ['anything', read('a'), { call: 'import', snapshot: new Uint8Array() }],
  ])('wait for an earlier read of %s that they write, which the next leader may repeat', async (_, read, change) => {
    const { outbox, sent, route } = routedOutbox();
    for (const request of [read, write('b'), change]) void outbox.call(request);
    outbox.requeue(lost);
    route();
    await setImmediate();
    expect(sent.map(({ id }) => id)).toEqual([1, 2, 1, 2]);
    outbox.resolve(1, false);
    await setImmediate();
    expect(sent.map(({ id }) => id)).toEqual([1, 2, 1, 2, 3]);
  });

  it('that write a row do not wait for a view of it, which may wait for a peer', () => {
    const { outbox, sent } = routedOutbox();
    void outbox.call({ ...row, isFirstPage: true });
    void outbox.call(deletion);
    expect(sent).toHaveLength(2);
  });

  it('without a request id fail instead, unless they only read', async () => {
    const { outbox, sent, route } = routedOutbox(false);
    const written = outbox.call(write('a'));
    void outbox.call(read('b'));
    outbox.requeue(lost);
    await expect(written).rejects.toBe(lost);
    sent.length = 0;
    route();
    expect(sent.map(summarize)).toEqual(['b']);
  });

  it('with request ids never run more than 64 numbers ahead of the oldest unanswered one, and neither do later reads', () => {
    const { outbox, sent } = routedOutbox();
    for (let n = 0; n < 70; n += 1) void outbox.call(write(`${n}`));
    void outbox.call(read('last'));
    expect(sent).toHaveLength(64);
    // This answer is not for the oldest call.
    outbox.resolve(sent[5]?.id ?? 0, undefined);
    expect(sent).toHaveLength(64);
    outbox.resolve(sent[0]?.id ?? 0, undefined);
    expect(sent).toHaveLength(65);
    for (const { id } of [...sent]) outbox.resolve(id, undefined);
    expect(sent.slice(-2).map(summarize)).toEqual(['69 70', 'last']);
  });
});

describe('the undo record of a former leader', () => {
  it.each([
    ['is used if the next leader has found the write stored', true, Uint8Array.of(1)],
    ['is dropped if the next leader has executed the write itself', false, undefined],
  ])('%s', async (_, isIrreversible, undoRecord) => {
    const { outbox } = routedOutbox();
    const written = outbox.call(write('a'));
    outbox.onExecuted({ caller: 7, n: 1 }, Uint8Array.of(1));
    outbox.requeue();
    outbox.route(() => {});
    outbox.resolve(1, { revision: 1, failures: [], isIrreversible });
    expect(await written).toEqual({ revision: 1, failures: [], isIrreversible: false, undoRecord });
  });
});
