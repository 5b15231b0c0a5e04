/** One schedule in which old and new versions of an app edit one field. Each word is unique. */
import type { GossipStore, Row } from '@gossipstore/core';
import type { Dice } from '../../../scripts/random.mjs';
import { check, checkEqual, type Device, expectNoEvent, setOnline, TAG_FIELDS, type World } from './world.js';

type Tagged = Record<string, string | Iterable<string>>;

const rowsOf = ({ store }: Device) => (store as unknown as GossipStore).collection('tagged');
const wordsOf = (value: unknown = []) => (typeof value === 'string' ? [value] : [...(value as Iterable<string>)]);

export async function runUpgrades(world: World, id: string, dice: Dice, log: string[]): Promise<void> {
  const { devices, network, code } = world;
  const read = async (device: Device) => {
    const row = (await rowsOf(device).get(id)) as Row<Tagged>;
    const field = TAG_FIELDS[device.version] as string;
    const all = [row[field], ...(row.conflicts[field] ?? []).map(({ value }) => value)].flatMap((value) =>
      wordsOf(value),
    );
    return { row, field, shown: wordsOf(row[field]), all };
  };
  const newest = devices.at(-1) as Device;
  await rowsOf(devices[0] as Device).insertMany([{ id, tag: 'first' }]);
  await network.settle();
  checkEqual((await read(newest)).shown, ['first'], 'an old value is shown');
  const unsubscribe = dice.chance(0.5)
    ? rowsOf(newest)
        .row(id)
        .subscribe(() => {})
    : undefined;

  const words = new Set(['first']);
  for (let step = 2 + dice.below(14); step > 0; step -= 1) {
    const device = dice.pick(devices);
    const kind = dice.pick(['sync', 'sync', 'toggle', 'set', 'set', 'add', 'add', 'write back']);
    const word = `w${step}`;
    const { row, field, shown, all } = await read(device);
    log.push(`${devices.indexOf(device)} (${field}): ${kind} ${word}, seeing ${all}`);
    if (kind === 'sync') await network.settle();
    else if (kind === 'toggle') setOnline(world, device, !device.isOnline);
    else if (kind === 'write back')
      await expectNoEvent(world, 'writing back makes no event', () => rowsOf(device).update(id, row));
    else if (kind === 'add' && field === 'tags') {
      await rowsOf(device).update(id, { tags: code.add(word) });
      checkEqual((await read(device)).shown.sort(), [...shown, word].sort(), 'an operator starts from the shown value');
      words.add(word);
    } else {
      await rowsOf(device).update(id, { [field]: [word, [word], new Set([word])][device.version] });
      checkEqual((await read(device)).all, [word], 'a new value replaces all that were seen');
      for (const seen of all) words.delete(seen);
      words.add(word);
    }
  }
  for (const device of devices) setOnline(world, device, true);
  await network.settle();
  const { all, row } = await read(newest);
  for (const word of words) check(all.includes(word), `an edit is shown or in conflict (${word} is not in ${all})`);
  checkEqual((await rowsOf(newest).conflicts()).length, row.conflicts.tags ? 1 : 0, 'conflicts are listed');
  const oldest = devices[0] as Device;
  if ('tags' in (await read(oldest)).row) check(oldest.store.status.outdated, 'an old version is told');
  check(!newest.store.status.outdated, 'the newest version is not outdated');
  unsubscribe?.();
  await rowsOf(newest).deleteMany([id]);
}
