import type { LinkPreview } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import { joinNotebook } from '../data/account';
import { Dialog } from '../ui/dialog';
import { Form } from '../ui/form';
import { InvitationText } from '../ui/invitation';
import { hrefOf } from '../ui/route';

/** Asks before it accepts the invitation in the address. Either answer removes it from there. */
export function JoinDialog({ account, invitation }: { account: Account; invitation: LinkPreview }) {
  const join = async () => location.replace(hrefOf(await joinNotebook(account, location.href)));
  return (
    <Dialog heading="Join this notebook?" onClose={() => location.replace(hrefOf())}>
      {() => (
        <Form submit="Join" onSubmit={join}>
          <p>
            <InvitationText {...invitation} />. Its members will see your name, and all that you write in it.
          </p>
        </Form>
      )}
    </Dialog>
  );
}
