/**
 * When the application is asked for a token. `tests/e2e/tests/admission.spec.ts` has the real
 * relay.
 */
import { GossipStore } from '@gossipstore/core';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { subscribeToTokens } from '../ts/hosts/relays/tokens.js';

const HOUR_MS = 3_600_000;

/** Returns a token for an hour, of an issuer whose clock is `aheadMs` ahead. */
function issue(aheadMs = 0, hasIssueTime = true): string {
  const iat = (Date.now() + aheadMs) / 1_000;
  const claims = { sub: 'änn', exp: iat + 3_600, ...(hasIssueTime && { iat }) };
  return `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.signature`;
}

function subscribe(provider: () => string | Promise<string>, isRefused = () => false) {
  const store = { setToken: vi.fn(), setTokenProblem: vi.fn() };
  return { ...store, ...subscribeToTokens(provider, store, isRefused) };
}

describe('tokens', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it.each([0, -24 * HOUR_MS, 24 * HOUR_MS])('are renewed in time if the clocks differ by %d ms', async (aheadMs) => {
    const times: number[] = [];
    subscribe(() => (times.push(Date.now()) && issue(aheadMs)) as string);
    await vi.advanceTimersByTimeAsync(10 * HOUR_MS);
    expect(times.length).toBeLessThan(17);
    for (const [i, time] of [...times.slice(1), Date.now()].entries())
      expect(time - (times[i] as number)).toBeLessThan(HOUR_MS);
  });

  it('are renewed in time after the clock was set back', async () => {
    const provider = vi.fn(() => issue());
    subscribe(provider);
    await vi.advanceTimersByTimeAsync(0);
    vi.setSystemTime(Date.now() - 24 * HOUR_MS);
    await vi.advanceTimersByTimeAsync(HOUR_MS);
    expect(provider).toHaveBeenCalledTimes(2);
  });

  it('are renewed in time if the provider keeps each until its last minute', async () => {
    let cached = { token: '', expiresAt: 0 };
    const provider = vi.fn(() => {
      if (cached.expiresAt - Date.now() < 60_000) cached = { token: issue(), expiresAt: Date.now() + HOUR_MS };
      return cached.token;
    });
    subscribe(provider);
    for (let minute = 0; minute < 300; minute += 1) {
      await vi.advanceTimersByTimeAsync(60_000);
      expect(cached.expiresAt).toBeGreaterThan(Date.now());
    }
    expect(provider.mock.calls.length).toBeLessThan(30);
  });

  it('are shared by the stores of one provider, and forgotten with the last', async () => {
    const provider = vi.fn(() => issue(0, false));
    const stores = Array.from({ length: 50 }, () => subscribe(provider));
    await vi.advanceTimersByTimeAsync(0);
    expect([provider.mock.calls.length, ...new Set(stores.map(({ setToken }) => setToken.mock.calls.length))]).toEqual([
      1, 1,
    ]);
    for (const store of stores) store.end();
    await vi.advanceTimersByTimeAsync(10 * HOUR_MS);
    expect([provider.mock.calls.length, vi.getTimerCount()]).toEqual([1, 0]);
    expect(subscribe(provider).setToken).not.toHaveBeenCalled();
  });

  it('are asked for again for a later store, whose user may be another one', async () => {
    const provider = vi.fn(() => issue());
    subscribe(provider);
    await vi.advanceTimersByTimeAsync(10_000);
    const { setToken } = subscribe(provider);
    await vi.advanceTimersByTimeAsync(0);
    expect(setToken.mock.calls.map(([token]) => token)).toEqual([provider.mock.results[1]?.value]);
  });

  it.each([
    ['throws', () => Promise.reject(new Error('offline')), false],
    ['never answers', () => new Promise<string>(() => {}), false],
    ['returns no token', () => `Bearer ${issue()}`, false],
    ['returns tokens that the relay refuses', () => issue(), true],
  ])('are asked for again and again, but rarely, if the provider %s', async (_, answer, isRefused) => {
    const provider = vi.fn<() => string | Promise<string>>(answer);
    const { setTokenProblem } = subscribe(provider, () => isRefused);
    await vi.advanceTimersByTimeAsync(HOUR_MS);
    expect(provider.mock.calls.length).toBeGreaterThan(40);
    expect(provider.mock.calls.length).toBeLessThan(125);
    expect(setTokenProblem.mock.calls.length > 0).toBe(!isRefused);
    expect(JSON.stringify(setTokenProblem.mock.calls)).not.toContain('signature');
  });
});

it.each([
  [{ token: 'eyJ', relays: [] }, 'must be a function'],
  [{ token: () => 'eyJ' }, 'needs `relays`'],
  [{ connection: 'private' }, '`shared` or `own`'],
])('refuses the options %o', async (options, reason) => {
  await expect(GossipStore.open('notes', options as object)).rejects.toThrow(reason);
});
