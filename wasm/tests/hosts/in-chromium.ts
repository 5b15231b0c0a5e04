/** Prepares a page for the tests of the API. */
import { beforeEach, type TestContext } from 'vitest';

let test: TestContext;

beforeEach((context) => {
  test = context;
});

function skip(): never {
  return test.skip('it needs Node');
}

Object.assign(globalThis, {
  // `vitest.hosts.config.ts` takes all imports of Node from this object.
  onlyInNode: new Proxy({}, { get: () => skip }),
  // A busy machine must not make a follower take over.
  [Symbol.for('@gossipstore/core stall factor')]: 30,
});
