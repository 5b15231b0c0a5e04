// The tests that every database of abstract-level has to pass.
import { GossipStore } from '@gossipstore/core';
import { GossipLevel } from '@gossipstore/core/level';
import suite from 'abstract-level/test/index.js';
import test from 'tape';

let opened = 0;
const open = () => GossipStore.open(`level ${opened++}`, { relays: [] });
suite({ test, factory: (options) => new GossipLevel(open(), options) });
