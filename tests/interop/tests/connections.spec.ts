// Tests of how direct connections open and close.
import { DIRECTIONS, expect, openStream, type Side, test } from '../fixtures.ts';

/**
 * Number of streams that are opened at once. js-libp2p accepts 10 streams before it is ready to
 * handle them, including some of its own.
 */
const EARLY_STREAMS = 6;

for (const direction of DIRECTIONS) {
  test.describe(`${direction.dialler} dials ${direction.listener}`, () => {
    test.use(direction);

    test('opens a direct connection with streams from both sides', async ({ pair: { dialler, listener } }) => {
      expect(await dialler.peer.paths(listener.id)).toContain('direct');
      expect(await listener.peer.paths(dialler.id)).toContain('direct');
      expect(await dialler.peer.countEchoes(listener.id, 1)).toBe(1);
      expect(await listener.peer.countEchoes(dialler.id, 1)).toBe(1);
    });

    test('accepts streams that are opened right after the dial', async ({ start, relay }) => {
      const listener = await start(direction.listener, { relay });
      const dialler = await start(direction.dialler, {});
      const args = [await listener.peer.address(), listener.id, EARLY_STREAMS] as const;
      const echoes = dialler.page.evaluate(async ([address, id, count]) => {
        await window.peer?.dial(address);
        return window.peer?.countEchoes(id, count);
      }, args);
      expect(await echoes).toBe(EARLY_STREAMS);
    });

    for (const closer of ['dialler', 'listener'] as const) {
      test(`the other side notices when the ${closer} closes the connection`, async ({ pair }) => {
        await close(pair[closer], closer === 'dialler' ? pair.listener : pair.dialler);
      });
    }
  });
}

async function close(closing: Side, other: Side): Promise<void> {
  const [, theirs] = await openStream(closing, other);
  // The states that the browser has reported when the peer notices the end of the connection.
  const states = other.page.evaluate(
    async ([kind, id, stream]) => {
      // In js-libp2p, the streams end at once, but the connection does not. It only checks the
      // browser's `connectionState`, which does not distinguish a closed connection from silence.
      // Two js-libp2p peers behave in the same way.
      if (kind === 'js') await window.peer?.readToEnd(stream).catch(() => {});
      else await window.peer?.disconnected(id);
      return window.monitor.states();
    },
    [other.kind, closing.id, theirs] as const,
  );
  await closing.peer.disconnect(other.id);
  expect(await states).toEqual(['connecting', 'connected']);
  await closing.peer.disconnected(other.id);
  await other.peer.disconnected(closing.id);
}
