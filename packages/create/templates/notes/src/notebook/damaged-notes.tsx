import { useEffect, useState } from 'react';
import { findDamaged, type Notebook, repair } from '../data/notebook';

/** Offers to repair the notes that the schema leaves out. The store reports each by an event. */
export function DamagedNotes({ notebook, isEditable }: { notebook: Notebook; isEditable: boolean }) {
  const [ids, setIds] = useState<string[]>([]);
  useEffect(() => {
    const mounted = new AbortController();
    // If the notebook cannot be read, its list says so.
    const find = () => findDamaged(notebook).then(setIds, () => {});
    notebook.addEventListener('error', ({ error }) => error.code === 'InvalidRow' && find(), {
      signal: mounted.signal,
    });
    void find();
    return () => mounted.abort();
  }, [notebook]);
  if (ids.length === 0) return null;
  return (
    <div className="banner">
      <p role="alert">{ids.length === 1 ? 'One note' : `${ids.length} notes`} cannot be shown.</p>
      {isEditable && (
        <button
          type="button"
          className="button"
          onClick={() =>
            findDamaged(notebook)
              .then((ids) => repair(notebook, ids))
              .then(() => setIds([]))
          }
        >
          Repair
        </button>
      )}
    </div>
  );
}
