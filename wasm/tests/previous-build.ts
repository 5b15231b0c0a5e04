import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT, TARGET } from '../../scripts/paths.mjs';

const run = promisify(execFile);

const COMMITS = {
  '9de12669': '9de126693677e4e2aa8bb5ce039a1218e86b3219',
  ddb4f455: 'ddb4f455f9d02dee226def235fd0240fbdfe6bb4',
};

/**
 * Builds the package of a release, and returns its folder. That takes minutes, once, and needs the
 * history of the repository.
 */
export async function buildReleasedPackage(release: keyof typeof COMMITS): Promise<string> {
  const commit = COMMITS[release];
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
