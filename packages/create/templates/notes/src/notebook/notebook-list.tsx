import type { Account, AccountStore } from '@gossipstore/core/account';
import { type Live, useView } from '@gossipstore/core/react';
import { Book, Plus } from 'lucide-react';
import { createNotebook } from '../data/account';
import type { Notebook } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Field, Form } from '../ui/form';
import { hrefOf } from '../ui/route';

type Entry = AccountStore & Live<Notebook>;

interface Props {
  account: Account;
  entries: Entry[];
  current: string | undefined;
  onChoose(): void;
}

export function NotebookList({ account, entries, current, onChoose }: Props) {
  const archived = entries.filter(({ hidden }) => hidden);
  const toLink = ({ id, name, data, error }: Entry) => (
    <a key={name} className="item" href={hrefOf(id)} aria-current={id === current} onClick={onChoose}>
      <Book /> {error ? 'Unavailable' : <NotebookTitle notebook={data} />}
    </a>
  );

  async function create(title: string) {
    location.assign(hrefOf(await createNotebook(account, title)));
    onChoose();
  }

  return (
    <nav aria-label="Notebooks">
      {entries.filter(({ hidden }) => !hidden).map(toLink)}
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
          <Form submit="Create" onSubmit={({ title }) => create(title).then(close)}>
            <Field label="Name" name="title" maxLength={60} />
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

export function NotebookTitle({ notebook }: { notebook: Notebook | undefined }) {
  const { data, loading, error } = useView(notebook?.view('title'));
  if (error) return 'Unavailable';
  return loading ? 'Loading…' : data || 'Untitled';
}
