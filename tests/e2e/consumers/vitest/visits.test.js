import { expect, test } from 'vitest';
import { visit } from './visits.js';

test('counts a visit', async () => {
  expect(document.title).toBe('');
  expect(await visit()).toBe(1);
});
