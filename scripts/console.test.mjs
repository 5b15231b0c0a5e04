// Running other programs: their output, how they end, and the time limit for them and their child
// processes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Failure, run } from './console.mjs';

const node = (script, options) => run('a step', process.execPath, ['--eval', script], { mayFail: true, ...options });

test('returns the output of both streams and the exit code', async () => {
  const { code, output, timedOut } = await node("console.log('out'); console.error('err'); process.exitCode = 3");
  assert.deepEqual([code, timedOut], [3, false]);
  assert.match(output, /out/);
  assert.match(output, /err/);
});

test('rejects if a program fails or does not exist', async () => {
  await assert.rejects(node('process.exitCode = 3', { mayFail: false }), (error) => {
    return error instanceof Failure && /a step failed .*code 3/.test(error.message);
  });
  await assert.rejects(run('a step', '/absent/program', []), /was not found/);
});

test('ends a program that takes too long, together with its child processes', { timeout: 60_000 }, async () => {
  const forever = 'while true; do sleep 0.05; done';
  // The main process exits on SIGTERM. Its child would keep the output open as long as it runs.
  const script = `(trap 'echo the child got SIGTERM; exit 0' TERM; ${forever}) & trap 'exit 0' TERM; ${forever}`;
  const { code, output, timedOut } = await run('a step', 'sh', ['-c', script], { mayFail: true, limitMs: 1_000 });
  assert.deepEqual([code, timedOut], [1, true]);
  assert.match(output, /the child got SIGTERM/);
});

test('kills a program that ignores SIGTERM, even if its child has left the process group', {
  timeout: 60_000,
}, async () => {
  const script = "trap '' TERM; setsid sleep 10 & while true; do sleep 0.05; done";
  const { timedOut } = await run('a step', 'sh', ['-c', script], { mayFail: true, limitMs: 1_000 });
  assert.equal(timedOut, true);
});
