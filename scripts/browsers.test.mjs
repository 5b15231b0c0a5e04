import assert from 'node:assert/strict';
import { test } from 'node:test';
import { oldestBrowsers, unsupported } from './browsers.mjs';

const BROWSERS = oldestBrowsers('It runs in Chrome and Edge 103, Firefox 126, Safari 16.4, and later.');

test('finds static members, constructors and methods that an old browser lacks', () => {
  const code = 'URL.canParse(a); new Float16Array(1); b.isSubsetOf(c); new URL(a).toString(); Object.hasOwn(a, b);';
  const found = [...unsupported(code, BROWSERS).keys()];
  assert.deepEqual(found.sort(), ['.canParse()', '.isSubsetOf()', 'Float16Array', 'URL.canParse']);
});
