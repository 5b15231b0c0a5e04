import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findMissing } from './pages.mjs';

const FILES = ['README.md', 'core/src/replica/mod.rs', 'docs/page.md'];
const GONE_URL = 'https://github.com/gossipstore/gossipstore/blob/main/gone.md';

const CASES = [
  ['accepts links to files, folders and sections', '[a](../README.md#top) [b](../core/) [c](#top)', []],
  ['accepts whole and shortened paths', '`core/src/` `replica/mod.rs:12` `mod.rs`', []],
  ['accepts generated files', '`core/dist`', []],
  ['ignores other sites and other code', '[a](https://example.org/a.md) `image/png` `store.set` `/webrtc`', []],
  ['reports a link from the wrong folder', '[a](README.md)', ['README.md']],
  ['reports an image', '![a](gone.png)', ['gone.png']],
  ['reports a link to the repository', `[a](${GONE_URL})`, [GONE_URL]],
  ['reports files and folders in a table', '| `od.rs` |\n|-|\n| `core/replica` |', ['od.rs', 'core/replica']],
];

for (const [name, text, expected] of CASES) {
  test(`the check of pages ${name}`, () => {
    assert.deepEqual(
      findMissing('docs/page.md', text, FILES, (path) => path === 'core/dist'),
      expected,
    );
  });
}
