/** The errors of the compiler for the mistakes in `type-cases.ts`. Read a change of them. */
import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { npmBin, ROOT } from '../../scripts/paths.mjs';
import { temporaryFolder } from './store.js';

it('explains each mistake', async () => {
  const cwd = temporaryFolder();
  const source = readFileSync(new URL('type-cases.ts', import.meta.url), 'utf8');
  writeFileSync(join(cwd, 'cases.mts'), source.replaceAll('@ts-expect-error', ''));
  symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'));
  const options = ['--noEmit', '--strict', '--skipLibCheck', '--target', 'es2022', '--module', 'nodenext', 'cases.mts'];
  const { stdout } = await promisify(execFile)(npmBin('tsc'), options, { cwd }).catch((error) => error);
  const report = String(stdout).replace(
    /^cases\.mts\((\d+),\d+\): error \w+:/gm,
    (_, line) => `\n${source.split('\n')[line - 1]?.trim()}\n `,
  );
  await expect(report).toMatchFileSnapshot('type-errors.txt');
});
