/** The schedule of the function `ice`. `network-access.spec.ts` follows its answers to WebRTC. */
import { afterEach, expect, it, vi } from 'vitest';

vi.useFakeTimers();
const { renewIce } = await import('../ts/hosts/relays/ice-renewal.js');

afterEach(() => void vi.restoreAllMocks());

const servers = (username: string) => [{ urls: ['turn:turn.test'], username, credential: 'secret' }];

it('asks once for all stores, again after ten minutes, and not after their end', async () => {
  const provider = vi.fn(() => servers(`user ${provider.mock.calls.length}`));
  const stores = [vi.fn(), vi.fn()];
  const ends = stores.map((use) => renewIce(provider, use));
  await vi.advanceTimersByTimeAsync(11 * 60_000);
  for (const use of stores) expect(use.mock.calls).toEqual([[servers('user 1')], [servers('user 2')]]);
  for (const end of ends) end();
  await vi.advanceTimersByTimeAsync(60 * 60_000);
  expect(provider).toHaveBeenCalledTimes(2);
});

it.each([() => Promise.reject(new Error('offline')), () => ({ iceServers: [] })])(
  'reports a failure, passes nothing on, and asks again soon',
  async (failing) => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
    const [provider, use] = [vi.fn(() => servers('user')).mockImplementationOnce(failing as never), vi.fn()];
    const end = renewIce(provider, use);
    await vi.advanceTimersByTimeAsync(30_000);
    expect([warn.mock.calls.length, use.mock.calls]).toEqual([1, [[servers('user')]]]);
    end();
  },
);
