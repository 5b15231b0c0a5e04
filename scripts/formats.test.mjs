import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { presentFormats } from './format-versions.ts';
import { addNewFiles, findChanges, LEDGER } from './formats.ts';

const SAMPLE = 'wasm/tests/vectors/releases/one/sample.backup';
const VECTOR = 'core/tests/vectors/disk-9.json';

/** Returns a repository whose only commit has a sample, some vectors and their ledger. */
function repository() {
  const folder = mkdtempDisposableSync(join(tmpdir(), 'gossipstore-'));
  const write = (path, text) => {
    mkdirSync(dirname(join(folder.path, path)), { recursive: true });
    writeFileSync(join(folder.path, path), text);
  };
  const git = (...args) => execFileSync('git', args, { cwd: folder.path, stdio: 'pipe' });
  const commit = () => {
    git('add', '.');
    git('-c', 'user.name=test', '-c', 'user.email=test@example.org', 'commit', '--no-gpg-sign', '-m', 'test');
  };
  for (const path of [SAMPLE, VECTOR, 'net/tests/vectors/sync-1.hex', 'relay/tests/vectors/index-3.hex'])
    write(path, 'released');
  write(LEDGER, '');
  addNewFiles(folder.path);
  git('init');
  commit();
  return { ...folder, write, commit };
}

test('no released sample and no golden vector has changed', () => {
  assert.deepEqual(findChanges(), []);
});

for (const path of [SAMPLE, VECTOR]) {
  test(`notices a change of ${path}, also if it is recorded anew or deleted`, () => {
    using copy = repository();
    const assertNoticed = () => assert.match(findChanges(copy.path).join(), RegExp(`^${path} has changed`));
    copy.write(path, 'releaseD');
    addNewFiles(copy.path);
    assertNoticed();
    copy.write(LEDGER, '');
    addNewFiles(copy.path);
    copy.commit();
    assertNoticed();
    rmSync(join(copy.path, path));
    assertNoticed();
  });
}

test('takes the vectors of a new version once they are listed', () => {
  using copy = repository();
  copy.write('core/tests/vectors/disk-10.2.json', 'new');
  assert.match(findChanges(copy.path).join(), /disk-10.2.json is not in/);
  addNewFiles(copy.path);
  assert.deepEqual(findChanges(copy.path), []);
  assert.equal(presentFormats(copy.path), 'disk-10.2\nindex-3\nsync-1\n');
});
