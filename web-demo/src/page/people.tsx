// The people of this board, and the other boards of this browser.
import type { Account } from '@gossipstore/core/account';
import { useView } from '@gossipstore/core/react';
import { useEffect, useState } from 'react';
import { Face, useBoard, useNameOf, usePeople, usePresent } from '../board/context.js';
import { useTripTitle } from '../board/trip-title.js';
import { Dialog } from './dialog.js';
import { MemberList } from './members.js';
import { addressOf, OWN_BOARD, openStore, type Settings } from './open.js';
import { load, save } from './saved.js';
import { loadBoards } from './titles.js';
import { showToast } from './toasts.js';
import { describeError, describeRole, listOf } from './words.js';

const FACES_MAX = 5;

/**
 * The plain address always opens the visitor's own board, which looks like any other new one. So a
 * guest who arrives there is shown the way back.
 */
function offerLastBoard(name: string): void {
  const last = load('lastBoard', name);
  save('lastBoard', name);
  document.querySelector('.site [aria-current]')?.setAttribute('href', location.href);
  if (name !== OWN_BOARD || last === name) return;
  const text = `This is your own board. The last one was ${loadBoards()[last]}.`;
  showToast({ text, stays: true, action: { label: 'Go back', run: () => location.assign(addressOf(last)) } });
}

interface Props {
  readonly settings: Settings;
  readonly account: Account | undefined;
}

export function People({ settings, account }: Props) {
  const { store } = useBoard();
  const [isOpen, setOpen] = useState(false);
  const present = usePresent();
  const nameOf = useNameOf();
  const { data: members = [] } = useView(store.members);
  const all = usePeople().filter(({ id }) => members.some((member) => member.id === id));
  // Earlier devices of one person have the same name and colour.
  const lookOf = (id: string) => `${nameOf(id)} ${all.find((person) => person.id === id)?.colour}`;
  const ids = [...new Set([...present, ...all.map(({ id }) => id)])].filter(
    (id, index, ids) => present.includes(id) || ids.findIndex((other) => lookOf(other) === lookOf(id)) === index,
  );

  const title = useTripTitle();
  const others = listOf(ids.slice(1, FACES_MAX).map(nameOf).sort()) || 'you';
  useEffect(() => {
    save('boards', { ...loadBoards(), [store.name]: `${title}, shared with ${others}` });
    document.title = `${title} · GossipStore`;
  }, [store, title, others]);
  const waitingCount = store.members.get(store.me)?.role === 'admin' ? store.members.waiting.length : 0;
  useEffect(() => {
    if (waitingCount > 0)
      showToast({ text: 'Somebody asks to join.', action: { label: 'Decide', run: () => setOpen(true) } });
  }, [waitingCount]);
  useEffect(() => offerLastBoard(store.name), [store]);
  return (
    <>
      <button type="button" className="faces" aria-label="People and boards" onClick={() => setOpen(true)}>
        {ids.slice(0, FACES_MAX).map((id) => (
          <Face key={id} by={id} isAway={!present.includes(id)} />
        ))}
      </button>
      {isOpen && (
        <Dialog title="People" onClose={() => setOpen(false)}>
          <OwnName account={account} />
          <MemberList present={present} />
          <Boards current={store.name} settings={settings} account={account} />
        </Dialog>
      )}
    </>
  );
}

/** A visitor is no member, and so has no name. */
function OwnName({ account }: Pick<Props, 'account'>) {
  const board = useBoard();
  const { store } = board;
  const me = useView(store.members).data?.find(({ id }) => id === store.me);
  const [typed, setTyped] = useState<string>();
  const rename = (name: string) => {
    setTyped(name);
    // An account gives its name to each board, and would replace one that is set only here.
    return Promise.all([board.rename(name), account?.setName(name)]);
  };
  if (!me) return null;
  return (
    <div className="people">
      <div className="row">
        <Face by={store.me} />
        <input
          className="field grow"
          aria-label="Your name"
          placeholder="Your name"
          maxLength={30}
          value={typed ?? me.name ?? ''}
          onChange={({ target }) => rename(target.value)}
        />
        <span className="hint">{describeRole(me)}</span>
      </div>
    </div>
  );
}

/** An installed app has no address bar, so it needs this way to other boards. */
function Boards({ current, settings, account }: Props & { current: string }) {
  const [problem, setProblem] = useState('');
  const others = Object.entries({ ...loadBoards(), [OWN_BOARD]: 'Your own board' }).filter(
    ([name]) => name !== current,
  );
  const join = async (form: FormData) => {
    const link = String(form.get('link')).trim();
    if (!link.includes('join=')) return setProblem('This is no invitation. Press Invite on the other device.');
    try {
      const store = await openStore(link, settings, account);
      await store.close();
      location.assign(addressOf(store.name));
    } catch (error) {
      setProblem(describeError(error));
    }
  };
  return (
    <>
      <h3>Other boards</h3>
      {others.map(([name, title]) => (
        <a key={name} href={addressOf(name)}>
          {title}
        </a>
      ))}
      <form className="row" action={join}>
        <input className="field grow" name="link" aria-label="Invitation link" placeholder="Paste a link" required />
        <button type="submit" className="button">
          Join
        </button>
      </form>
      <p className="hint" role="status">
        {problem}
      </p>
    </>
  );
}
