// The presence of others: their cursors, and the card that they drag. None of it is stored.
import type { PresenceChannel } from '@gossipstore/core';
import { type PointerEvent, useSyncExternalStore } from 'react';
import * as z from 'zod/mini';
import type { Board } from '../data/board.js';
import { Place } from '../data/place.js';
import { useBoard, usePerson } from './context.js';

const fraction = z.number().check(z.gte(0), z.lte(1));

/** Relative to a card, so that it fits a board of any width. */
const Cursor = z.object({ card: z.string(), x: fraction, y: fraction });

/** A card, and the place at which it would be dropped. */
const Drag = z.object({
  id: z.string().check(z.regex(/^[\w-]{1,64}$/)),
  place: Place,
});
export type Drag = z.infer<typeof Drag>;

/** Each has its own channel, so that a moving cursor renders nothing else. */
const cursors = ({ store }: Board) => store.presence.channel<unknown>('cursor');
export const drags = ({ store }: Board) => store.presence.channel<unknown>('drag');

/** Returns the values of a channel that fit a schema. Other members can publish anything. */
function useValues<T>(channel: PresenceChannel, schema: z.ZodMiniType<T>) {
  return useSyncExternalStore(channel.others.subscribe, () => channel.others.current).flatMap(
    ({ id: tab, by, value }) => {
      const { data } = schema.safeParse(value);
      return data ? [{ ...data, tab, by }] : [];
    },
  );
}

export const useRemoteDrag = () => useValues(drags(useBoard()), Drag)[0];

/** Returns the handlers that publish the cursor while it is over a card. */
export function cursorHandlers(board: Board, card: string) {
  const share = (offset: number, size: number) => Math.min(1, Math.max(0, offset / size));
  return {
    onPointerMove({ currentTarget, clientX, clientY }: PointerEvent) {
      const { left, top, width, height } = currentTarget.getBoundingClientRect();
      cursors(board).set({ card, x: share(clientX - left, width), y: share(clientY - top, height) });
    },
    onPointerLeave: () => cursors(board).set(undefined),
  };
}

export function Cursors({ card }: { card: string }) {
  return useValues(cursors(useBoard()), Cursor)
    .filter((cursor) => cursor.card === card)
    .map(({ tab, by, x, y }) => <Pointer key={tab} by={by} x={x} y={y} />);
}

function Pointer({ by, x, y }: { by: string; x: number; y: number }) {
  const { name, style } = usePerson(by);
  return (
    <span
      className={x > 0.7 ? 'cursor flipped' : 'cursor'}
      style={{ ...style, left: `${x * 100}%`, top: `${y * 100}%` }}
      aria-hidden="true"
    >
      <svg width="22" height="24" aria-hidden="true">
        <path d="M2 2l17 8-7.5 2.5L8 21z" />
      </svg>
      <b>{name}</b>
    </span>
  );
}
