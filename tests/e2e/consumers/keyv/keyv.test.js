// Keyv's own tests of a storage.
import { GossipStore } from '@gossipstore/core';
import { KeyvGossip } from '@gossipstore/core/keyv';
import suite from '@keyv/test-suite';
import Keyv from 'keyv';
import * as vitest from 'vitest';

suite(vitest, Keyv, () => new KeyvGossip(GossipStore.open('keyv', { relays: [] })));
