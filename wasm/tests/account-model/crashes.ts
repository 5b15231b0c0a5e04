/**
 * Crashes a device between two steps of an account's call. A step opens a store, calls the engine
 * or deletes a store. The crash copies the device's files, and fails all its later steps.
 */
import { cpSync, existsSync, rmSync } from 'node:fs';
import { GossipStore } from '@gossipstore/core';

interface Store {
  readonly internals: { readonly scheduler: { call(request: { call: string; account?: unknown }): Promise<unknown> } };
}

interface Steps {
  open(options: { storage: unknown }): Promise<Store>;
  forget(name: string, storage: unknown, ...options: unknown[]): Promise<void>;
}

interface Fuse {
  stepsLeft: number;
  readonly copy: string;
}

const fuses = new Map<string | undefined, Fuse>();

/** Lets a directory crash after so many steps. Returns a function that stops the count. */
export function arm(directory: string, stepsLeft: number, copy: string): () => void {
  fuses.set(directory, { stepsLeft, copy });
  return () => hasCrashed(directory) || fuses.delete(directory);
}

export function hasCrashed(directory: string): boolean {
  return (fuses.get(directory)?.stepsLeft ?? 0) < 0;
}

/** Copies a device while LevelDB may be deleting a file. */
export function copyDevice(from: string, to: string, attemptsLeft = 5): void {
  try {
    if (existsSync(from)) cpSync(from, to, { recursive: true });
  } catch (error) {
    if (attemptsLeft === 0) throw error;
    rmSync(to, { recursive: true, force: true });
    copyDevice(from, to, attemptsLeft - 1);
  }
}

function step(storage: unknown): void {
  const { directory } = storage as { directory?: string };
  const fuse = fuses.get(directory);
  if (!fuse || --fuse.stepsLeft >= 0) return;
  if (fuse.stepsLeft === -1) copyDevice(directory as string, fuse.copy);
  throw new Error('crashed');
}

const steps = (GossipStore as unknown as { accounts: Steps }).accounts;
const { open, forget } = steps;

steps.forget = async (name, storage, ...options) => {
  step(storage);
  return forget(name, storage, ...options);
};

steps.open = async (options) => {
  step(options.storage);
  const store = await open(options);
  const { scheduler } = store.internals;
  const call = scheduler.call.bind(scheduler);
  scheduler.call = async (request) => {
    if (typeof request.account === 'object' && request.account && !('useKeys' in request.account))
      step(options.storage);
    return call(request);
  };
  return store;
};
