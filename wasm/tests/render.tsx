/** Renders with the real React, in StrictMode. */
import { type ReactElement, StrictMode } from 'react';
// @ts-expect-error it has no types
import { act, create } from 'react-test-renderer';
import { expect } from 'vitest';

Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true });

export { act };

export async function render(element: ReactElement): Promise<{
  root: { findByType(type: string): { props: unknown } };
  toJSON(): unknown;
  update(element: ReactElement): void;
  unmount(): void;
}> {
  let rendered: unknown;
  await act(async () => {
    rendered = create(<StrictMode>{element}</StrictMode>);
  });
  return rendered as never;
}

/** Lets React render until it shows a text. */
export const shows = (rendered: { toJSON(): unknown }, text: string) =>
  expect
    .poll(async () => {
      await act(async () => {});
      return rendered.toJSON();
    })
    .toBe(text);
