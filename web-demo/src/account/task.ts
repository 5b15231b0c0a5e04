// The state of a call that a person has started, and its error in words.
import type { ErrorCode } from '@gossipstore/core';
import { useEffect, useRef, useState } from 'react';
import { describeError } from '../page/words.js';

export type Words = Partial<Record<ErrorCode, string>>;

export interface Task {
  readonly isBusy: boolean;
  /** Why the last call has failed. */
  readonly failure: { readonly code: ErrorCode | undefined; readonly text: string } | undefined;
  /** Starts a call, unless one is running. Its signal aborts when the component is removed. */
  run(call: (signal: AbortSignal) => Promise<unknown>): void;
}

const ERRORS: Words = {
  NoSuchAccount: 'That does not open your account. Check the words and their order, or choose another passkey.',
  NotAllowed: 'No passkey was confirmed. Please try again.',
  PasskeyUnsupported: 'This browser cannot use your passkey. Please type your 12 words.',
  LockedOut: 'Another device has signed this one out. Please sign in again.',
};

/** @param words the texts of errors that have a special meaning for this call */
export function useTask(words?: Words): Task {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<{ code?: ErrorCode }>();
  const running = useRef<AbortController>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const run: Task['run'] = async (call) => {
    if (running.current?.signal.aborted === false) return;
    const controller = new AbortController();
    running.current = controller;
    setBusy(true);
    setError(undefined);
    try {
      await call(controller.signal);
    } catch (error) {
      if (controller.signal.aborted) return;
      console.warn(error);
      setError(Object(error));
    }
    controller.abort();
    setBusy(false);
  };
  const code = error?.code;
  const failure = error && { code, text: (code && { ...ERRORS, ...words }[code]) ?? describeError(error) };
  return { isBusy, failure, run };
}
