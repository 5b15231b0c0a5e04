// The storage of a page's store: writes with their outcome, and reported errors.
import type { GossipStore, GossipStoreError } from '@gossipstore/core';
import type { Page } from '@playwright/test';
import type { Person } from './world.ts';

/** Options for a list without other members. */
export const ALONE = { fragment: '#list=alone' };

/** The longest time until the store retries a failed write, plus a margin for a busy machine. */
export const RECOVERY_MS = 10_000;

declare global {
  interface Window {
    /** The `error` events of the page's store. */
    recordedErrors?: { code: string; message: string }[];
  }
}

/** The result of a write. */
export interface Outcome {
  /** `stored`, or the code of the error. */
  code: string;
  message: string;
}

/** Records the `error` events of the store from here on. */
export async function recordErrors(page: Page): Promise<void> {
  await page.evaluate(() => {
    const errors: { code: string; message: string }[] = [];
    window.recordedErrors = errors;
    const store = window.gossipstore?.store as GossipStore;
    store.addEventListener('error', ({ error: { code, message } }) => errors.push({ code, message }));
  });
}

/** Returns the recorded `error` events. */
export const recordedErrors = (page: Page) => page.evaluate(() => window.recordedErrors ?? []);

/** Writes one value. */
export function set(page: Page, key: string, value: string): Promise<Outcome> {
  const write = async ({ key, value }: { key: string; value: string }) => {
    try {
      await (window.gossipstore as { store: GossipStore }).store.set(key, value);
      return { code: 'stored', message: '' };
    } catch (error) {
      const { code, message } = error as GossipStoreError;
      return { code, message };
    }
  };
  return page.evaluate(write, { key, value });
}

export function keys(page: Page, prefix = ''): Promise<string[]> {
  return page.evaluate(async (prefix) => {
    const found: string[] = [];
    for await (const key of (window.gossipstore as { store: GossipStore }).store.keys({ prefix })) found.push(key);
    return found;
  }, prefix);
}

/** Reloads the page, so that all data is read from the disk again. */
export async function reload({ page }: Person): Promise<void> {
  await page.reload();
  await page.waitForFunction(() => window.gossipstore !== undefined);
}

export const storageOf = async (person: Person) => (await person.status).storage;
