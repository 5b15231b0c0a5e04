import { download } from '../data/download';
import type { Notebook } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Form } from '../ui/form';
import { hrefOf } from '../ui/route';

/** Lets the person save what this device has of a notebook that another device has given up. */
export function Remains({ notebook, title }: { notebook: Notebook; title: string | undefined }) {
  const remove = () => notebook.forget({ discard: true }).then(() => location.replace(hrefOf()));
  return (
    <div className="banner">
      <p role="alert">You have left or deleted this notebook. What you wrote here last may be nowhere else.</p>
      <button type="button" className="button" onClick={() => download(notebook, title)}>
        Export
      </button>
      <DialogButton label="Remove" heading="Remove this notebook?">
        {() => (
          <Form submit="Remove from this device" tone="danger" onSubmit={remove}>
            <p>To keep its notes, export it first. A new notebook can start from the export.</p>
          </Form>
        )}
      </DialogButton>
    </div>
  );
}
