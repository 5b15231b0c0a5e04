import { GossipStore } from '@gossipstore/core';
import type { Account } from '@gossipstore/core/account';
import { useStore, useView } from '@gossipstore/core/react';
import { MapPinned, Users } from 'lucide-react';
import type { ReactNode } from 'react';
import { useBoard } from '../board/context.js';
import { schema, TRIP } from '../data/board.js';
import { describeRole, plural } from '../page/words.js';

interface Props {
  /** The name of the board's store. */
  readonly name: string;
  /** Absent for a board that is only on this device. */
  readonly account?: Account;
  /** Makes the row a link. */
  readonly href?: string;
  /** Replaces the facts about the board. */
  readonly problem?: string | undefined;
  readonly children?: ReactNode;
}

/** One board of a list. The title is part of the board's data, so the row opens the board. */
export function BoardRow({ name, account, href, problem, children }: Props) {
  const key = `${account?.id ?? 'device'}/${name}`;
  const { data: store, error } = useStore(key, () => GossipStore.open(name, { schema, account }));
  const trip = useView(store?.collection('trips').row(TRIP));
  const members = useView(store?.members).data ?? [];
  const me = members.find(({ id }) => id === store?.me);
  const isShown = store?.id === useBoard().store.id;
  const title = trip.data?.title || (trip.loading && !error ? 'Opening…' : 'A trip');
  const facts = me ? [describeRole(me), members.length > 1 ? plural(members.length, 'member') : 'only you'] : [];
  return (
    <li className="board-row">
      <span className="tile">{me && !me.isOwner ? <Users /> : <MapPinned />}</span>
      <p className="grow">
        {href ? (
          <a href={href} aria-current={isShown && 'page'}>
            {title}
          </a>
        ) : (
          <b>{title}</b>
        )}
        <small>{problem ?? [...facts, ...(isShown ? ['open now'] : [])].join(' · ')}</small>
      </p>
      {children}
    </li>
  );
}
