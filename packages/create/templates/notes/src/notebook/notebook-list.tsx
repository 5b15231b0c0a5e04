import type { Account, AccountStore } from '@gossipstore/core/account';
import { Book, Plus, TriangleAlert } from 'lucide-react';
import { checkExport, createNotebook, isArchived } from '../data/account';
import type { Notebook } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Field, Form } from '../ui/form';
import { hrefOf } from '../ui/route';

interface Props {
  account: Account;
  stores: readonly AccountStore[];
  current: string | undefined;
  onChoose(): void;
}

export function NotebookList({ account, stores, current, onChoose }: Props) {
  const archived = stores.filter(isArchived);
  const toLink = ({ id, name, title, left }: AccountStore) => (
    <a key={name} className="item" href={hrefOf(id)} aria-current={id === current} onClick={onChoose}>
      {left ? <TriangleAlert /> : <Book />} {title || 'Untitled'}
    </a>
  );

  async function create(title: string, backup: unknown) {
    const file = backup instanceof File && backup.name ? backup : undefined;
    if (file) await checkExport(file);
    const fill = file && ((notebook: Notebook) => notebook.import(file));
    location.assign(hrefOf(await createNotebook(account, title, fill)));
    onChoose();
  }

  return (
    <nav aria-label="Notebooks">
      {stores.filter((store) => !isArchived(store)).map(toLink)}
      <DialogButton
        className="item quiet"
        heading="New notebook"
        label={
          <>
            <Plus /> New notebook
          </>
        }
      >
        {(close) => (
          <Form submit="Create" onSubmit={({ title, backup }) => create(title, backup).then(close)}>
            <Field label="Name" name="title" maxLength={40} />
            <Field label="Start from an export (optional)" name="backup" type="file" required={false} />
          </Form>
        )}
      </DialogButton>
      {archived.length > 0 && (
        <details>
          <summary>Archive</summary>
          {archived.map(toLink)}
        </details>
      )}
    </nav>
  );
}
