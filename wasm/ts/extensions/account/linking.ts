/**
 * Gives a new device the keys of an account. The two devices talk through the *channel*: a
 * temporary store in memory, without a mailbox.
 *
 * 1. The signed-in device shows an invitation to the channel, which admits one member.
 * 2. It writes random words, and the person confirms that both screens show them. If a stranger has
 *    used the invitation first, the person's new device cannot read the words.
 * 3. It writes the *membership*: its keys for the account's own store, as text.
 *
 * The signed-in device shows the link and never scans one. Otherwise an attacker could get the keys
 * by making the person scan the attacker's QR code.
 */
import { checkFunction, checkOptions, checkSignal, invalidOptions } from '../../basics/check.js';
import { GossipStoreError } from '../../basics/errors.js';
import { accessErrors } from '../../calls/access.js';
import type { CheckedOptions } from '../../data/options.js';
import type { Status } from '../../hosts/requests/status.js';
import type { GossipStore } from '../../replicated-store.js';
import { readField, withField, withoutField } from '../../stores/membership/url-fields.js';
import { core, randomBytes, randomHex, withStore } from './calls.js';
import type { SignInOptions } from './options.js';
import { ROOT_BYTES, toWords } from './phrase.js';
import type { Session } from './session.js';

/** The field of the link's fragment. It is not `join`, so that `openLink` leaves it alone. */
const LINK_FIELD = 'device';

/**
 * The key with random words. Only the one member that the link lets in can read them, so no other
 * device can show them.
 */
const WORDS = 'words';

/** The key with the membership, or with `false` if the person has declined. */
const ANSWER = 'answer';

/** The key that the new device sets when it has signed in. */
const SIGNED_IN = 'signed-in';

const LINK_TTL_MS = 10 * 60_000;

/** How long the new device looks for the other one. Both have to be online at the same time. */
const CONTACT_TIMEOUT_MS = 30_000;

/** How long the new device waits until the other one has the news of its sign-in. */
const REPORT_TIMEOUT_MS = 5_000;

/** The options of `account.linkDevice`, whose link signs another device in. */
export interface LinkDeviceOptions {
  /** Show this link as a QR code. It works once, for ten minutes. */
  onLink: (link: string) => void;
  /** Ask the person whether the new device shows the same four words. */
  confirm: (words: readonly string[]) => boolean | PromiseLike<boolean>;
  /** The address of the page that calls `Account.signIn` with the link. Default: this page. */
  page?: string | URL | undefined;
  /** Aborting it ends the link, and throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** Returns `true` when the new device has signed in, and `false` if the person has declined it. */
export async function offerAccount(session: Session, options: LinkDeviceOptions, ended: AbortSignal): Promise<boolean> {
  const { onLink, confirm, page, signal } = checkOptions('linkDevice', options, [
    'onLink',
    'confirm',
    'page',
    'signal',
  ]);
  checkFunction('linkDevice', 'onLink', onLink);
  checkFunction('linkDevice', 'confirm', confirm);
  const signals = [checkSignal('linkDevice', signal), ended];
  const opening = openChannel({ ...session.replicas.options, relays: session.relays });
  return withStore(opening, async (channel) => {
    const link = await channel.link({ role: 'writer', uses: 1, ttl: LINK_TTL_MS, page });
    const invitation = readField(link, 'join') as string;
    const address = withoutField(link, 'join');
    onLink(address ? withField(address, LINK_FIELD, invitation) : `#${LINK_FIELD}=${invitation}`);
    const until = waiter(channel, signals);
    await until(() => channel.status.peers[0]);
    const words = toWords(randomBytes(ROOT_BYTES));
    let isConfirmed: Promise<boolean> | undefined;
    const asked = channel.set(WORDS, words).then(() => confirm(words));
    // `confirm` is not awaited directly, because the wait must also end if the new device leaves or
    // the link expires. The `status` event only makes `until` check its condition again.
    const onAnswer = () => {
      isConfirmed = asked;
      channel.dispatchEvent(new Event('status'));
    };
    asked.then(onAnswer, onAnswer);
    const hasLeft = () => channel.status.peers.length === 0;
    await until(() => isConfirmed !== undefined || hasLeft() || undefined);
    if (hasLeft()) throw linkEnded('the new device has gone away');
    const answer = (await isConfirmed) === true;
    await channel.set(ANSWER, answer && (await session.call('member'))[0]);
    // The newcomer closes the store when it has signed in, or has failed to.
    await until(() => hasLeft() || undefined);
    if (answer && !(await channel.has(SIGNED_IN))) {
      throw linkEnded('the new device may have got the keys, but has not confirmed its sign-in');
    }
    return answer;
  });
}

/**
 * Calls `signIn` with the membership that the other device sends, and reports the success to it.
 */
export async function receiveAccount<T>(
  options: CheckedOptions,
  { link, onWords, signal }: SignInOptions,
  signIn: (membership: string) => Promise<T>,
): Promise<T> {
  checkFunction('signIn', 'onWords', onWords);
  const address = String(typeof link === 'string' ? link : link?.href);
  const invitation = readField(address, LINK_FIELD);
  if (invitation === undefined) throw invalidOptions('signIn', '`link` is no link of `linkDevice`');
  if (address === globalThis.location?.href) history.replaceState(history.state, '', withoutField(address, LINK_FIELD));
  const { store, relays } = await core.decode(invitation);
  return withStore(
    openChannel({ ...options, invitation, store, relays: options.relays ?? relays }),
    async (channel) => {
      const until = waiter(channel, [signal]);
      const contactTimeout = AbortSignal.timeout(CONTACT_TIMEOUT_MS);
      contactTimeout.addEventListener('abort', () => channel.dispatchEvent(new Event('status')));
      let wasLinked = false;
      const receive = (key: string) => {
        const view = channel.view<unknown>(key);
        const stop = view.subscribe(() => channel.dispatchEvent(new Event('status')));
        return until(() => {
          if (view.current !== undefined) return view.current;
          if (accessErrors(channel.status).length > 0) throw linkEnded(whyRefused(channel.status));
          const isLinked = channel.status.peers.some(({ role }) => role === 'admin');
          if (wasLinked && !isLinked && view.loaded) throw linkEnded('the other device has closed the link');
          wasLinked ||= isLinked;
          if (!wasLinked && contactTimeout.aborted)
            throw linkEnded('the link was used or closed, or the other device is offline');
          return undefined;
        }).finally(stop);
      };
      onWords?.([await receive(WORDS)].flat().map(String));
      const answer = await receive(ANSWER);
      if (typeof answer !== 'string') {
        const problem = 'the other device has declined; show a new code there, and compare the words';
        throw new GossipStoreError('NotAllowed', problem);
      }
      const account = await signIn(answer);
      // This device is signed in, even if the other one never hears of it.
      await channel
        .set(SIGNED_IN, true)
        .then(() => channel.synced({ peers: 1, signal: AbortSignal.timeout(REPORT_TIMEOUT_MS) }))
        .catch(() => {});
      return account;
    },
  );
}

function openChannel(options: CheckedOptions): Promise<GossipStore> {
  return core.open({ ...options, name: randomHex(), storage: 'memory', mailbox: false, connection: 'own' });
}

/** Returns a function that waits for a result, until a signal aborts or the link expires. */
function waiter(channel: GossipStore, signals: (AbortSignal | undefined)[]) {
  const expiry = AbortSignal.timeout(LINK_TTL_MS);
  return async <T>(read: () => T | undefined): Promise<T> => {
    const done = new AbortController();
    let wake = () => {};
    const listen = { signal: done.signal };
    channel.addEventListener('status', () => wake(), listen);
    for (const signal of [...signals, expiry]) signal?.addEventListener('abort', () => wake(), listen);
    const unsubscribe = channel.members.subscribe(() => wake());
    try {
      for (;;) {
        for (const signal of signals) signal?.throwIfAborted();
        if (expiry.aborted) throw linkEnded('the link has expired');
        const result = read();
        if (result !== undefined) return result;
        await new Promise<void>((resolve) => (wake = resolve));
      }
    } finally {
      done.abort();
      unsubscribe();
    }
  };
}

function whyRefused({ invitationRefused }: Status): string {
  if (invitationRefused === 'usedUp') return 'another device has used the link';
  return invitationRefused === 'expired' ? 'the link has expired' : 'the other device has closed the link';
}

function linkEnded(problem: string): GossipStoreError {
  return new GossipStoreError('InvitationEnded', `${problem}; call \`linkDevice\` again`);
}
