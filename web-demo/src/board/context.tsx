// The replica that the components below a `BoardContext` show, and its people.
import { useView } from '@gossipstore/core/react';
import { type CSSProperties, createContext, use, useCallback, useMemo, useSyncExternalStore } from 'react';
import { type Board, canEdit, type Person } from '../data/board.js';
import type { Delivery, DeliveryState } from './delivery.js';

export interface Replica {
  readonly board: Board;
  readonly delivery: Delivery;
}

/** White text has a contrast of at least 4.5 on each. */
const COLOURS = ['#c9412b', '#2a66d9', '#8347cf', '#0b7468', '#b02f7f', '#8a5600', '#43741f', '#4a5d75'];
const UNKNOWN_COLOUR = '#5c676a';

export const BoardContext = createContext<Replica>(undefined as never);

export const useBoard = (): Board => use(BoardContext).board;

export function useDelivery(): DeliveryState {
  const { delivery } = use(BoardContext);
  return useSyncExternalStore(delivery.subscribe, () => delivery.state);
}

/** Unlike `useStatus`, this renders only when the answer changes. */
export function useCanEdit(): boolean {
  const { store } = useBoard();
  const subscribe = useCallback(
    (listener: () => void) => {
      store.addEventListener('status', listener);
      return () => store.removeEventListener('status', listener);
    },
    [store],
  );
  return useSyncExternalStore(subscribe, () => canEdit(store));
}

/**
 * Returns the members, and former ones who have edited. Any writer can change a row, so it supplies
 * the name only of a former member.
 */
export function usePeople(): readonly Person[] {
  const { store, people } = useBoard();
  const { data: rows } = useView(people.view({ limit: 100 }));
  const { data: members = [] } = useView(store.members);
  return useMemo(() => {
    const people = new Map<string, Person>(rows?.map((row) => [row.id, row]));
    for (const { id, name = '' } of members) people.set(id, { id, name, colour: people.get(id)?.colour ?? -1 });
    return [...people.values()];
  }, [rows, members]);
}

export const colourOf = (person: Person | undefined): string =>
  COLOURS[(person?.colour ?? -1) % COLOURS.length] ?? UNKNOWN_COLOUR;

export const nameOf = (person: { name?: string | undefined } | undefined): string =>
  person?.name?.trim().slice(0, 30) || 'Somebody';

export function useNameOf(): (by: string) => string {
  const people = usePeople();
  return (by) => nameOf(people.find(({ id }) => id === by));
}

/** Returns a person's name, and a style that sets `--person` to their colour. */
export function usePerson(by: string): { name: string; style: CSSProperties } {
  const person = usePeople().find(({ id }) => id === by);
  return { name: nameOf(person), style: { '--person': colourOf(person) } as CSSProperties };
}

/** Returns the people who have the board open, this device first. */
export function usePresent(): string[] {
  const { store } = useBoard();
  const { unlinked } = useDelivery();
  const { data: others = [] } = useView(store.presence.others);
  return [...new Set([store.me, ...others.map(({ by }) => by)])].filter((by) => !unlinked.includes(by));
}

export function Face({ by, isAway = false }: { by: string; isAway?: boolean }) {
  const { name, style } = usePerson(by);
  const initial = [...name][0]?.toUpperCase();
  return (
    <span
      className={isAway ? 'face away' : 'face'}
      style={style}
      role="img"
      aria-label={name}
      title={name}
      data-initial={initial}
    />
  );
}
