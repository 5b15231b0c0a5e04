// The steps of an update. The page reloads only after the user accepted, and only when everything
// is saved.
import { expect, test } from 'vitest';
import { Update } from './update.js';

function pageWithUpdate() {
  const seen = { offers: 0, reloads: 0, activations: 0 };
  const page = {
    saving: false,
    offer: () => void seen.offers++,
    isSaving: () => page.saving,
    reload: () => void seen.reloads++,
  };
  return { update: new Update(page), page, seen, activate: () => void seen.activations++ };
}

test('offers a new version and activates it when the user accepts', () => {
  const { update, seen, activate } = pageWithUpdate();
  update.onWaiting(activate);
  update.onSaved();
  expect(seen).toEqual({ offers: 1, reloads: 0, activations: 0 });
  update.accept();
  expect(seen).toEqual({ offers: 1, reloads: 0, activations: 1 });
  update.onActivated();
  expect(seen.reloads).toBe(1);
});

test('offers a version that another tab accepted, without reloading', () => {
  const { update, seen, activate } = pageWithUpdate();
  update.onWaiting(activate);
  update.onActivated();
  update.onSaved();
  expect(seen.reloads).toBe(0);
  update.accept();
  expect(seen).toMatchObject({ reloads: 1, activations: 0 });
});

test('a reload waits until everything is saved', () => {
  const { update, page, seen, activate } = pageWithUpdate();
  update.onWaiting(activate);
  page.saving = true;
  update.accept();
  update.onActivated();
  update.onSaved();
  expect(seen.reloads).toBe(0);
  page.saving = false;
  update.onSaved();
  update.onSaved();
  expect(seen.reloads).toBe(1);
});

test('does not reload before the new version is active', () => {
  const { update, seen, activate } = pageWithUpdate();
  update.onWaiting(activate);
  update.accept();
  update.onSaved();
  expect(seen.reloads).toBe(0);
});

test('does not reload later if the user chose to stay', () => {
  const { update, seen, activate } = pageWithUpdate();
  update.onWaiting(activate);
  update.accept();
  update.onActivated();
  update.onSaved();
  update.onActivated();
  expect(seen.reloads).toBe(1);
});
