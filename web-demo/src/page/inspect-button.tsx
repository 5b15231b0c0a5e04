import { Code } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useBoard } from '../board/context.js';

/** This demo ships the inspector on purpose. An app would load it only in development. */
export const loadInspector = () => import('@gossipstore/inspector');

export function InspectButton() {
  const { store } = useBoard();
  const [isShown, setShown] = useState(false);
  useEffect(() => {
    if (!isShown) return;
    const removing = loadInspector().then(({ inspect }) => inspect(store, { open: true }));
    return () => void removing.then((remove) => remove());
  }, [store, isShown]);
  return (
    <button type="button" className="button inspect" aria-pressed={isShown} onClick={() => setShown(!isShown)}>
      <Code /> <span>Inspect</span>
    </button>
  );
}
