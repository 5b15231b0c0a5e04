// A file system that is really full, in a mount namespace. `quota.spec.ts` has the browser's side.
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { relayBinary } from '../../../scripts/paths.mjs';
import { test } from '../world.ts';

const SCRIPT = join(import.meta.dirname, '../chaos/full-disk.mjs');

async function onSmallDisk(folder: string, ...args: string[]): Promise<void> {
  const mount = 'mkdir -p "$0" && mount -t tmpfs -o size=64m none "$0" && exec "$@"';
  await promisify(execFile)('unshare', [
    '--mount',
    'sh',
    '-c',
    mount,
    folder,
    process.execPath,
    SCRIPT,
    folder,
    ...args,
  ]);
}

test('a store in Node loses nothing to a full disk, and goes on when there is room', async () => {
  await onSmallDisk(test.info().outputPath('disk'), 'node');
});

test('`gossipstore replicate` goes on when a full disk has room again', async ({ relay }) => {
  const program = join(dirname(relayBinary('dev')), 'gossipstore');
  await onSmallDisk(test.info().outputPath('disk'), program, `ws://127.0.0.1:${relay.port}`);
});
