import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT, TARGET } from '../../scripts/paths.mjs';

const run = promisify(execFile);

/** Returns the last commit that changed the code of a tab, among those that `options` select. */
async function lastChange(...options: string[]): Promise<string> {
  const { stdout } = await run('git', ['log', '-1', '--format=%H', ...options, '--', 'wasm/ts'], { cwd: ROOT });
  return stdout.trim();
}

/**
 * Builds the last package with a lower `TABS_VERSION`, and returns its folder. That takes minutes,
 * once, and needs the history of the repository.
 */
export async function buildPreviousPackage(): Promise<string> {
  const raised = await lastChange('-G', 'const TABS_VERSION');
  // Its parent may already have the new engine, which the old code of a tab does not fit.
  const commit = await lastChange(`${raised}^`);
  const cwd = join(TARGET, 'previous', commit);
  const dist = join(cwd, 'wasm', 'dist');
  if (existsSync(dist)) return dist;
  mkdirSync(cwd, { recursive: true });
  await run('git', ['init'], { cwd });
  await run('git', ['fetch', '--depth', '1', ROOT, commit], { cwd });
  await run('git', ['checkout', commit], { cwd });
  const target = join(cwd, 'target');
  await run('npm', ['run', 'build', '--', '--dev', 'package'], {
    cwd,
    env: { ...process.env, CARGO_TARGET_DIR: target },
  });
  rmSync(target, { recursive: true });
  return dist;
}
