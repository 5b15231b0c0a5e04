/** The answers of password managers. `accounts.spec.ts` uses a browser's own authenticator. */
import { afterEach, expect, it, vi } from 'vitest';
import { createPasskey, readPasskey } from '../ts/extensions/account/passkey.js';

const OUTPUT = crypto.getRandomValues(new Uint8Array(32));

afterEach(() => void vi.unstubAllGlobals());

function ask(get: (options: CredentialRequestOptions) => Promise<unknown>, signal?: AbortSignal) {
  vi.stubGlobal('PublicKeyCredential', class {});
  vi.stubGlobal('navigator', { credentials: { get } });
  return readPasskey({}, signal);
}

const answer = (first: unknown) =>
  ask(async () => ({ getClientExtensionResults: () => ({ prf: { results: { first } } }) }));

it.each([{}, { prf: { enabled: false } }])(
  'takes a passkey that says %j at its creation, and derives at sign-in',
  async (said) => {
    const root = await answer(OUTPUT);
    const create = async () => ({ rawId: new ArrayBuffer(16), getClientExtensionResults: () => said });
    Object.assign(navigator.credentials, { create });
    expect(await createPasskey({ rpId: 'app.test' }, undefined)).toEqual(root);
  },
);

it('derives one root from a buffer, a view and a plain array', async () => {
  const root = await answer(OUTPUT.buffer);
  expect(await answer(Uint8Array.of(1, ...OUTPUT).subarray(1))).toEqual(root);
  expect(await answer([...OUTPUT])).toEqual(root);
});

it.each([
  ['no bytes', new ArrayBuffer(0)],
  ['too few bytes', OUTPUT.slice(1)],
  ['zeros', new ArrayBuffer(32)],
  ['a number', 32],
  ['a text', 'x'.repeat(32)],
  ['other items than bytes', [...OUTPUT].map((byte) => byte + 0.5)],
])('refuses %s', async (_, first) => {
  await expect(answer(first)).rejects.toMatchObject({ code: 'PasskeyUnsupported' });
});

it('does not call a passkey unsupported while another prompt is open', async () => {
  const pending = new DOMException('A request is already pending.', 'OperationError');
  await expect(ask(() => Promise.reject(pending))).rejects.toMatchObject({ code: 'NotAllowed' });
});

it('ends the prompt when the signal aborts', async () => {
  const abort = new AbortController();
  const get = vi.fn((_: CredentialRequestOptions) => new Promise(() => {}));
  const asked = ask(get, abort.signal);
  abort.abort(new Error('enough'));
  await expect(asked).rejects.toThrow('enough');
  expect(get.mock.lastCall?.[0].signal).toBe(abort.signal);
});
