// The place of a card: the number of its day, a slash and an order key, as in `1/a0V`.
import { between } from '@gossipstore/core';
import * as z from 'zod/mini';

export const OrderKey = z.string().check(z.refine(isOrderKey));
export const Place = z.string().check(z.refine((place) => /^[0-2]\//.test(place) && isOrderKey(place.slice(2))));

export const dayOf = (place: string): number => Number(place[0]);

/** Returns the range of a day's places, for `where`. */
export const rangeOf = (day: number) => ({ gte: `${day}/`, lt: `${day + 1}/` });

/** Returns a place between two others of a day. `undefined` stands for the beginning or the end. */
export function placeBetween(day: number, before?: string, after?: string): string {
  return `${day}/${between(before?.slice(2), after?.slice(2))}`;
}

/** Returns whether `between` accepts a text. Any other would keep people from adding beside it. */
function isOrderKey(text: string): boolean {
  try {
    return /^[\dA-Za-z]+$/.test(text) && between(text) > text;
  } catch {
    return false;
  }
}
