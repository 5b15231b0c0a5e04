import { execFile } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT, TARGET } from '../../scripts/paths.mjs';

const run = promisify(execFile);

/**
 * Builds the package of the last commit with a lower `TABS_VERSION`, and returns its folder. That
 * takes minutes, once, and needs the history of the repository.
 */
export async function buildPreviousPackage(): Promise<string> {
  const log = await run('git', ['log', '-1', '--format=%P', '-G', 'const TABS_VERSION', '--', 'wasm/ts'], {
    cwd: ROOT,
  });
  const commit = log.stdout.trim();
  const cwd = join(TARGET, 'previous', commit);
  const dist = join(cwd, 'wasm', 'dist');
  if (existsSync(dist)) return dist;
  mkdirSync(cwd, { recursive: true });
  await run('git', ['init'], { cwd });
  await run('git', ['fetch', '--depth', '1', ROOT, commit], { cwd });
  await run('git', ['checkout', commit], { cwd });
  await run('npm', ['run', 'build', '--', '--dev', 'package'], {
    cwd,
    env: { ...process.env, CARGO_TARGET_DIR: join(cwd, 'target') },
  });
  return dist;
}
