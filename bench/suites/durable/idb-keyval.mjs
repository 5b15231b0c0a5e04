/**
 * idb-keyval with its default database. It does not set the durability of writes, so Chromium uses
 * `relaxed`.
 */

import * as keyval from 'idb-keyval';

/** idb-keyval opens its database when it is first used, which is the first read. */
export async function open() {}

export const get = (key) => keyval.get(key);

export const set = (key, value) => keyval.set(key, value);

export const setAll = (entries) => keyval.setMany(entries);
