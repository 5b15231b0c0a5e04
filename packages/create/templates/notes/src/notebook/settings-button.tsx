import { GossipStoreError } from '@gossipstore/core';
import type { Account, AccountStore } from '@gossipstore/core/account';
import { useStatus, useView } from '@gossipstore/core/react';
import { Ellipsis } from 'lucide-react';
import { download } from '../data/download';
import { canEdit, type Notebook } from '../data/notebook';
import { DialogButton } from '../ui/dialog';
import { Field, Form } from '../ui/form';
import { hrefOf } from '../ui/route';

interface Props {
  account: Account;
  notebook: Notebook;
  entry: AccountStore;
}

export function SettingsButton({ account, notebook, entry: { title, hidden } }: Props) {
  const isEditable = canEdit(useStatus(notebook));
  return (
    <DialogButton className="icon" aria-label="Notebook settings" label={<Ellipsis />} heading="Notebook settings">
      {(close) => (
        <>
          {isEditable && (
            <Form submit="Rename" onSubmit={({ title }) => notebook.setTitle(title).then(close)}>
              <Field label="Name" name="title" defaultValue={title} maxLength={40} />
            </Form>
          )}
          <Form
            submit={hidden ? 'Unarchive' : 'Archive'}
            tone="plain"
            onSubmit={() => account.hide(notebook.name, !hidden).then(close)}
          >
            <p>The archive tidies up your own list. It changes nothing for other members.</p>
          </Form>
          <Form submit="Export" tone="plain" onSubmit={() => download(notebook, title)}>
            <p>An export has all notes and photos, without encryption. A new notebook can start from it.</p>
          </Form>
          <Leave notebook={notebook} />
        </>
      )}
    </DialogButton>
  );
}

function Leave({ notebook }: { notebook: Notebook }) {
  const { data: members = [] } = useView(notebook.members);
  const isOwner = notebook.members.get(notebook.me)?.isOwner;
  if (isOwner && members.length > 1) return <p>You own this notebook. To delete it, first remove its other members.</p>;

  async function leave(discard: boolean) {
    if (isOwner && !discard) {
      // Somebody may have joined while this device was away, and `clear` would delete their notes.
      await notebook.synced({ signal: AbortSignal.timeout(10_000) }).catch((cause) => {
        throw new GossipStoreError('UnsavedWrites', 'the notebook is not synced', { cause });
      });
      if (notebook.members.current.length > 1) return;
      await notebook.clear({ everywhere: true });
    }
    await notebook.leave({ discard });
    location.replace(hrefOf());
  }

  const verb = isOwner ? 'Delete' : 'Leave';
  return (
    <DialogButton className="button danger" label={`${verb} notebook`} heading={`${verb} this notebook?`}>
      {() => (
        <Form
          submit={`${verb} on all my devices`}
          tone="danger"
          onSubmit={(_, isForced) => leave(isForced)}
          force={{ after: 'UnsavedWrites', label: `${verb} and lose these changes` }}
        >
          <p>
            {isOwner
              ? 'Its notes cannot be restored. Go online first, or anybody who has joined meanwhile keeps it without an owner.'
              : 'The others keep all notes. To come back, you need a new link.'}
          </p>
        </Form>
      )}
    </DialogButton>
  );
}
