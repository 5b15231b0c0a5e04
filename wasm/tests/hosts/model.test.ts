/** The schedules and laws of `../model.test.ts`, on a host in Node. That has no failover. */
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as core from '@gossipstore/core';
import * as testing from '@gossipstore/core/testing';
import { it } from 'vitest';
import * as model from '../model/schedule.js';
import { seeds } from '../random.js';
import { hostStorage } from '../store.js';

const SEEDS = 2;
const SCHEDULES_OR_STORIES = 12;

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;
const collectGarbage = () => setImmediate().then(gc).then(setImmediate);

/** The model pauses by this API of browsers. */
const scheduler = { postTask: setImmediate };

it.for(seeds(SEEDS).flatMap((seed) => Object.entries(model).map(([name, run]) => [name, seed, run] as const)))(
  '%s (GOSSIPSTORE_SEED=%i)',
  { timeout: 300_000 },
  async ([, seed, run]) => {
    Object.assign(globalThis, { core, scheduler, collectGarbage, storageOfModel: hostStorage() });
    await run(testing, seed, SCHEDULES_OR_STORIES);
  },
);
