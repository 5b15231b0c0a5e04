import type { LinkPreview } from '@gossipstore/core';

/** The sender of a link chooses these texts. `bdi` keeps them from reordering the words around. */
export function InvitationText({ title, inviter }: LinkPreview) {
  return (
    <>
      {inviter ? (
        <>
          <bdi>{inviter}</bdi> invites you
        </>
      ) : (
        'You are invited'
      )}{' '}
      to{' '}
      {title ? (
        <q>
          <bdi>{title}</bdi>
        </q>
      ) : (
        'a notebook'
      )}
    </>
  );
}
