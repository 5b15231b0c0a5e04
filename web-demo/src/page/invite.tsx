import { QrCode } from 'lucide-react';
import { useRef, useState } from 'react';
import { encode } from 'uqr';
import { useBoard } from '../board/context.js';
import { Dialog } from './dialog.js';

/** Links stay in histories and messages, where others may find them. */
const VALID_MS = 7 * 24 * 60 * 60 * 1_000;

const LOOPBACK = ['localhost', '127.0.0.1', '[::1]'];

interface Invitation {
  readonly link: string;
  readonly expires: Date;
}

/** @param page the address of this page for other devices */
export function Invite({ page }: { page: string | undefined }) {
  const { store } = useBoard();
  const [shown, setShown] = useState<Invitation | 'no relay'>();
  const invite = async () => {
    const { relays } = store.status;
    if (relays.length === 0) return setShown('no relay');
    // By a clock that is far behind, the link would have expired for everybody else.
    const expires = new Date(
      Date.now() + Math.max(0, ...relays.map(({ clockAheadMs = 0 }) => clockAheadMs)) + VALID_MS,
    );
    setShown({ link: await store.link({ expires, page }), expires });
  };
  return (
    <>
      <button type="button" className="button primary" onClick={invite}>
        <QrCode /> Invite
      </button>
      {shown && (
        <Dialog title="Invite somebody" onClose={() => setShown(undefined)}>
          {shown === 'no relay' ? (
            <p>
              This site has no relay, so other devices cannot find this board. Its owner can{' '}
              <a href="docs/deploy.html#the-demo-site">set one up</a>.
            </p>
          ) : (
            <Link {...shown} />
          )}
        </Dialog>
      )}
    </>
  );
}

function Link({ link, expires }: Invitation) {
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
      <p>
        Anybody who opens the link until {expires.toLocaleDateString('en-GB', { day: 'numeric', month: 'long' })} can
        read and change this board, and stays a member.
      </p>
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
