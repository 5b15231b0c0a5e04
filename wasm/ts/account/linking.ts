/**
 * Gives a new device the keys of an account, through a store in memory without a mailbox. The
 * device that is signed in shows the link, so that nobody can make it scan a stranger's code.
 */
import { checkFunction, checkOptions, checkSignal, invalidOptions } from '../check.js';
import { GossipStoreError } from '../errors.js';
import { readField, withField, withoutField } from '../membership/url-fields.js';
import { accessErrors } from '../operations/access.js';
import type { CheckedOptions } from '../options.js';
import type { GossipStore } from '../replicated-store.js';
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

const LINK_TTL_MS = 10 * 60_000;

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

/** Returns whether the person has confirmed the new device. */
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
    const link = await channel.link({ role: 'reader', uses: 1, ttl: LINK_TTL_MS, page });
    const invitation = readField(link, 'join') as string;
    const [address] = link.split('#');
    onLink(address ? withField(address, LINK_FIELD, invitation) : `#${LINK_FIELD}=${invitation}`);
    const until = waiter(channel, signals);
    await until(() => channel.status.peers[0]);
    const words = toWords(randomBytes(ROOT_BYTES));
    let isConfirmed: Promise<boolean> | undefined;
    const asked = channel.set(WORDS, words).then(() => confirm(words));
    const onAnswer = () => {
      isConfirmed = asked;
      channel.dispatchEvent(new Event('status'));
    };
    asked.then(onAnswer, onAnswer);
    const answer = (await until(() => isConfirmed && { isConfirmed }).then(({ isConfirmed }) => isConfirmed)) === true;
    await channel.set(ANSWER, answer && (await session.call('member'))[0]);
    // The newcomer closes the store when it has the answer.
    await until(() => channel.status.peers.length === 0 || undefined);
    return answer;
  });
}

/** Returns the membership that the other device sends. */
export async function receiveAccount(
  options: CheckedOptions,
  { link, onWords, signal }: SignInOptions,
): Promise<string> {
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
      let wasLinked = false;
      const receive = (key: string) => {
        const view = channel.view<unknown>(key);
        const stop = view.subscribe(() => channel.dispatchEvent(new Event('status')));
        return until(() => {
          if (view.current !== undefined) return view.current;
          if (accessErrors(channel.status).length > 0) throw ended('another device has used the link');
          const isLinked = channel.status.peers.some(({ role }) => role === 'admin');
          if (wasLinked && !isLinked && view.loaded) throw ended('the other device has closed the link');
          wasLinked ||= isLinked;
          return undefined;
        }).finally(stop);
      };
      onWords?.([await receive(WORDS)].flat().map(String));
      const answer = await receive(ANSWER);
      if (typeof answer === 'string') return answer;
      throw new GossipStoreError(
        'NotAllowed',
        'the other device has declined; show a new code there, and compare the words',
      );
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
        if (expiry.aborted) throw ended('the link has expired');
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

function ended(problem: string): GossipStoreError {
  return new GossipStoreError('InvitationEnded', `${problem}; call \`linkDevice\` again`);
}
