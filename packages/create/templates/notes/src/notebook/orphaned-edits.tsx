import { useEffect, useState } from 'react';
import { discardEdits, findOrphanedEdits, type Notebook, recover } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Form } from '../ui/form';

interface Props {
  notebook: Notebook;
  isEditable: boolean;
  /** The number of notes. It changes when a delete arrives. */
  count: number;
}

/** Offers to recover the notes that somebody has edited while another person deleted them forever. */
export function OrphanedEdits({ notebook, isEditable, count }: Props) {
  const [ids, setIds] = useState<string[]>([]);
  useEffect(() => {
    // If the notebook cannot be read, its list says so.
    findOrphanedEdits(notebook).then(setIds, () => {});
  }, [notebook, count]);
  if (ids.length === 0) return null;
  return (
    <div className="banner">
      <p role="alert">{ids.length === 1 ? 'One note was' : `${ids.length} notes were`} deleted during an edit.</p>
      {isEditable && (
        <>
          <button type="button" className="button" onClick={() => recover(notebook, ids)}>
            Recover
          </button>
          <DialogButton label="Discard" heading="Discard these edits?">
            {() => (
              <Form
                submit="Discard for all members"
                tone="danger"
                onSubmit={() => discardEdits(notebook, ids).then(() => setIds([]))}
              >
                <p>Their text and their photos cannot be restored.</p>
              </Form>
            )}
          </DialogButton>
        </>
      )}
    </div>
  );
}
