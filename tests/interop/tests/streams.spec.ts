// Tests of the streams of a direct connection: data transfer, closing, resets, and left-over data
// channels.
import { DIRECTIONS, expect, expectAllStreamsClosed, openStream, type Pair, type Side, test } from '../fixtures.ts';

/** Amount of data for bulk transfers, far more than all buffers of both sides can hold. */
const BULK_BYTES = 10_000_000;

/** Amount of data that no test can transfer before its timeout. */
const ENDLESS_BYTES = 2_000_000_000;

/** Sizes of writes, in bytes: some fit into one message of a data channel, one does not. */
const WRITE_SIZES = [1, 32, 50_000];

/** Returns both directions in which a stream can be opened. */
function bothWays({ dialler, listener }: Pair): [from: Side, to: Side][] {
  return [
    [dialler, listener],
    [listener, dialler],
  ];
}

for (const direction of DIRECTIONS) {
  test.describe(`${direction.dialler} dials ${direction.listener}`, () => {
    test.use(direction);

    test('transfers bulk data, also on a half-closed stream', async ({ pair }) => {
      for (const [from, to] of bothWays(pair)) {
        const [ours, theirs] = await openStream(from, to);
        const request = to.peer.readToEnd(theirs);
        await from.peer.write(ours, BULK_BYTES);
        await from.peer.finish(ours);
        expect(await request).toBe(BULK_BYTES);

        const response = from.peer.readToEnd(ours);
        await to.peer.write(theirs, BULK_BYTES - 1);
        await to.peer.finish(theirs);
        expect(await response).toBe(BULK_BYTES - 1);
      }
      await expectAllStreamsClosed(2, pair.dialler, pair.listener);
    });

    test('transfers bulk data in both directions at once', async ({ pair: { dialler, listener } }) => {
      const [ours, theirs] = await openStream(dialler, listener);
      const received = Promise.all([dialler.peer.readToEnd(ours), listener.peer.readToEnd(theirs)]);
      await Promise.all([dialler.peer.write(ours, BULK_BYTES), listener.peer.write(theirs, BULK_BYTES - 1)]);
      await Promise.all([dialler.peer.finish(ours), listener.peer.finish(theirs)]);
      expect(await received).toEqual([BULK_BYTES - 1, BULK_BYTES]);
      await expectAllStreamsClosed(1, dialler, listener);
    });

    test('delivers a write while the stream stays open', async ({ pair }) => {
      for (const bytes of WRITE_SIZES) {
        for (const [from, to] of bothWays(pair)) {
          const [ours, theirs] = await openStream(from, to);
          await from.peer.write(ours, bytes);
          await expect(to.peer.readExact(theirs, bytes)).resolves.toBe(undefined);
        }
      }
    });

    test('opens 500 streams in a row from each side', async ({ pair }) => {
      test.slow();
      let opened = 0;
      for (const [from, to] of bothWays(pair)) {
        for (let stream = 0; stream < 500; stream += 1) {
          expect(await from.peer.countEchoes(to.id, 1)).toBe(1);
          opened += 1;
          // js-libp2p closes a channel at once, which frees its number. Chromium loses the next
          // stream if that gets the number while the other browser is still closing the channel.
          await expectAllStreamsClosed(opened, from, to);
        }
      }
    });

    test('opens 100 streams at once from each side', async ({ pair }) => {
      const echoes = bothWays(pair).map(([from, to]) => from.peer.countEchoes(to.id, 100));
      expect(await Promise.all(echoes)).toEqual([100, 100]);
      await expectAllStreamsClosed(200, pair.dialler, pair.listener);
    });

    test('one side can stop reading without an error on close', async ({ pair }) => {
      for (const [from, to] of bothWays(pair)) {
        const [ours, theirs] = await openStream(from, to);
        await from.peer.finish(ours);
        expect(await to.peer.readToEnd(theirs)).toBe(0);
        await from.peer.stopReading(ours);
        // In Rust, writing fails as soon as the other side has stopped reading. js-libp2p continues
        // to write, and the data is discarded.
        const written = expect(to.peer.write(theirs, to.kind === 'rust' ? ENDLESS_BYTES : BULK_BYTES));
        if (to.kind === 'rust') await written.rejects.toThrow('the other side has stopped reading');
        else await written.resolves.toBe(undefined);
        await to.peer.finish(theirs);
        await expectAllStreamsClosed(1, from, to);
      }
    });

    for (const resetter of ['the opener', 'the acceptor'] as const) {
      test(`a reset by ${resetter} resets the stream on both sides`, async ({ pair }) => {
        for (const [from, to] of bothWays(pair)) {
          const [ours, theirs] = await openStream(from, to);
          const [resetting, resettingStream, waiting, waitingStream] =
            resetter === 'the opener' ? [from, ours, to, theirs] : [to, theirs, from, ours];
          await resetting.peer.write(resettingStream, 1_000);
          const ended = expect(waiting.peer.readToEnd(waitingStream)).rejects.toThrow(
            'the other side reset the stream',
          );
          await resetting.peer.reset(resettingStream);
          await ended;
          await expect(waiting.peer.write(waitingStream, 1)).rejects.toThrow();
          await expectAllStreamsClosed(1, from, to);
          expect(await from.peer.countEchoes(to.id, 1)).toBe(1);
        }
      });
    }
  });
}
