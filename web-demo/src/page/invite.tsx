import { QrCode } from 'lucide-react';
import { useRef, useState } from 'react';
import { encode } from 'uqr';
import { useBoard } from '../board/context.js';
import { Dialog } from './dialog.js';
import { describeError } from './words.js';

const LOOPBACK = ['localhost', '127.0.0.1', '[::1]'];

/** The kinds of links: their options, and their rights. */
const KINDS = {
  'Can edit': [{}, 'For some days, the first ten who open the link join this board and can change it.'],
  'Can view': [{ role: 'reader' }, 'For a week, the first ten who open the link join this board and can view it.'],
  Public: [{ public: true }, 'Anybody can view this board with the link, without joining, until you end it.'],
} as const;

type Kind = keyof typeof KINDS;

/** @param page the address of this page for other devices */
export function Invite({ page }: { page: string | undefined }) {
  const { store } = useBoard();
  const [isOpen, setOpen] = useState(false);
  const [kind, setKind] = useState<Kind>();
  const [links, setLinks] = useState<Partial<Record<Kind, string>>>({});
  const [problem, setProblem] = useState('');
  const isAdmin = store.status.access === 'admin';
  const show = async (kind: Kind) => {
    try {
      const link = links[kind] ?? (await store.link({ ...KINDS[kind][0], page }));
      setLinks({ ...links, [kind]: link });
      setProblem('');
    } catch (error) {
      setProblem(describeError(error));
    }
    setKind(kind);
  };
  const open = () => {
    setOpen(true);
    // An admin chooses first, because each link stays valid for days.
    if (!isAdmin) void show('Can edit');
  };
  const close = () => {
    setOpen(false);
    setKind(undefined);
    setProblem('');
    // A link may be ended before the dialog is opened again.
    setLinks({});
  };
  const link = kind && links[kind];
  return (
    <>
      <button type="button" className="button primary" onClick={open}>
        <QrCode /> Invite
      </button>
      {isOpen && (
        <Dialog title="Invite somebody" onClose={close}>
          {store.status.relays.length === 0 ? (
            <p>
              This site has no relay, so other devices cannot find this board. Its owner can{' '}
              <a href="docs/deploy.html#the-demo-site">set one up</a>.
            </p>
          ) : (
            <>
              {isAdmin && (
                <fieldset className="choice" aria-label="Kind of link">
                  {(Object.keys(KINDS) as Kind[]).map((option) => (
                    <button type="button" key={option} aria-pressed={option === kind} onClick={() => show(option)}>
                      {option}
                    </button>
                  ))}
                </fieldset>
              )}
              {isAdmin && !kind && <p>Choose what the people with your link may do.</p>}
              {link ? (
                <Link key={link} link={link} text={isAdmin ? KINDS[kind][1] : 'This is the link that you came by.'} />
              ) : (
                problem && <p role="alert">{problem}</p>
              )}
            </>
          )}
        </Dialog>
      )}
    </>
  );
}

/** Shows a link as a QR code, and to copy. */
export function Link({ link, text }: { link: string; text: string }) {
  const field = useRef<HTMLInputElement>(null);
  const [result, setResult] = useState('');
  const copy = async () => {
    field.current?.select();
    try {
      await navigator.clipboard.writeText(link);
      setResult('The link is copied.');
    } catch {
      setResult('The link is selected: please copy it by hand.');
    }
  };
  const { size, data } = encode(link, { border: 3 });
  const modules = data.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : ''))).join('');
  return (
    <>
      <svg className="qr" viewBox={`0 0 ${size} ${size}`} role="img" aria-label="The link as a QR code">
        <path d={modules} />
      </svg>
      <p>{text}</p>
      <div className="row">
        <input ref={field} className="field grow" aria-label="Link" readOnly value={link} />
        <button type="button" className="button primary" onClick={copy}>
          Copy link
        </button>
      </div>
      <p className="hint" role="status">
        {result}
      </p>
      {LOOPBACK.includes(new URL(link).hostname) && (
        <p className="hint">
          This link works only on this computer: try a private window. For a phone, run <code>npm start -- --lan</code>.
        </p>
      )}
    </>
  );
}
