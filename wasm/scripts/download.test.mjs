import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkStatedSizes } from './download.mjs';

const PAGE = '| import | KB |\n|---|---:|\n| `GossipStore`, whole | 500 |\n| `LRUCache` | 2.0 |\n';

test('accepts sizes near the stated ones', () => {
  checkStatedSizes(PAGE, { GossipStore: 504_000, LRUCache: 2_049 });
});

test('rejects a size that is larger, smaller or not stated', () => {
  assert.throws(() => checkStatedSizes(PAGE, { GossipStore: 506_000 }), /has 506 KB.*states 500/);
  assert.throws(() => checkStatedSizes(PAGE, { GossipStore: 494_000 }), /has 494 KB/);
  assert.throws(() => checkStatedSizes('', { GossipStore: 500_000 }), /states no size/);
});
