/**
 * A store in a React component, with the real React in StrictMode, which sets each effect up twice.
 */
import { GossipStore } from '@gossipstore/core';
import { createElement, StrictMode, useEffect, useState } from 'react';
// @ts-expect-error it has no types
import { act, create } from 'react-test-renderer';
import { expect, it } from 'vitest';

Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true });

it('opens a store in an effect and closes it when the component unmounts', async () => {
  const openings: Promise<GossipStore>[] = [];
  const closings: Promise<void>[] = [];
  function List() {
    const [size, setSize] = useState() as [number | undefined, (size: number) => void];
    useEffect(() => {
      const opening = GossipStore.open('list', { relays: [] });
      openings.push(opening);
      opening.then((store) => setSize(store.size));
      return () => {
        closings.push(opening.then((store) => store.close()));
      };
    }, []);
    return String(size);
  }
  const app = createElement(StrictMode, null, createElement(List), createElement(List));
  const shown = await act(async () => create(app, { unstable_isConcurrent: true, unstable_strictMode: true }));
  expect(openings).toHaveLength(4);
  await act(() => Promise.all([...openings, ...closings]));
  expect(shown.toJSON()).toEqual(['0', '0']);
  await (await openings[3])?.set('k', 1);
  await act(() => shown.unmount());
  await Promise.all(closings);
  const again = await GossipStore.open('list', { relays: [] });
  expect([closings.length, again.size]).toEqual([4, 0]);
  await again.close();
});
