/** One schedule in which old and new versions of an app edit one field. Each word is unique. */
import type { GossipStore, Row } from '@gossipstore/core';
import type { Dice } from '../../../scripts/random.mjs';
import { check, checkEqual, type Device, expectNoEvent, setOnline, TAG_FIELDS, type World } from './world.js';

type Tagged = Record<string, string | Iterable<string>>;

const rowsOf = ({ store }: Device) => (store as unknown as GossipStore).collection('tagged');
const wordsOf = (value: unknown = []) => (typeof value === 'string' ? [value] : [...(value as Iterable<string>)]);

const tagOf = ({ version }: Device, word: string) => [word, [word], new Set([word])][version];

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
  /** The rows of open forms, and the version that has inserted each further row. */
  const forms = new Map<Device, Row<Tagged>>();
  const inserted = new Map<string, number>();
  for (let step = 2 + dice.below(14); step > 0; step -= 1) {
    const device = dice.pick(devices);
    const kind = dice.pick(['sync', 'sync', 'toggle', 'set', 'set', 'add', 'add', 'write back']);
    const word = `w${step}`;
    const { row, field, shown, all } = await read(device);
    log.push(`${devices.indexOf(device)} (${field}): ${kind} ${word}, seeing ${all}`);
    if (kind === 'sync') await network.settle();
    else if (kind === 'toggle') setOnline(world, device, !device.isOnline);
    else if (kind === 'write back') {
      // Outside a copy of the row, the shown value would resolve a conflict.
      const changes = step % 2 === 0 || row.conflicts[field] ? (same: object) => same : { [field]: row[field] };
      await expectNoEvent(world, 'writing back makes no event', () => rowsOf(device).update(id, changes as never));
    } else if (kind === 'add' && field === 'tags') {
      await rowsOf(device).update(id, { tags: code.add(word) });
      checkEqual((await read(device)).shown.sort(), [...shown, word].sort(), 'an operator starts from the shown value');
      words.add(word);
    } else {
      await rowsOf(device).update(id, { [field]: tagOf(device, word) });
      checkEqual((await read(device)).all, [word], 'a new value replaces all that were seen');
      for (const seen of all) words.delete(seen);
      words.add(word);
    }
    // These draw no numbers, because that would change the schedules of the rare seeds.
    if (step % 5 === 0) {
      log.push('  and inserts a row');
      await rowsOf(device).insertMany([{ id: `${id} ${word}`, [field]: tagOf(device, word) }]);
      inserted.set(`${id} ${word}`, device.version);
    }
    if (step % 3 === 0) {
      log.push('  and saves a form, which has been open since its last step');
      const before = await read(device);
      await rowsOf(device)
        .form((forms.get(device) ?? row) as never)
        .save({ ...(forms.get(device) ?? row), other: word });
      checkEqual((await read(device)).all, before.all, 'a form leaves the fields alone that it has not changed');
    }
    forms.set(device, row);
  }
  for (const device of devices) setOnline(world, device, true);
  await network.settle();
  const { all, row } = await read(newest);
  for (const word of words) check(all.includes(word), `an edit is shown or in conflict (${word} is not in ${all})`);
  const hasConflict = Object.keys(row.conflicts).length > 0;
  checkEqual((await rowsOf(newest).conflicts()).length, hasConflict ? 1 : 0, 'conflicts are listed');
  const oldest = devices[0] as Device;
  if ('tags' in (await read(oldest)).row) check(oldest.store.status.outdated, 'an old version is told');
  check(!newest.store.status.outdated, 'the newest version is not outdated');
  for (const device of devices) {
    const leftOut = (await rowsOf(device).conflicts()).filter(({ invalid }) => invalid).map(({ id }) => id);
    for (const [id, version] of inserted) {
      const row = await rowsOf(device).get(id);
      const isNewer = version > device.version;
      checkEqual(
        [!row, leftOut.includes(id)],
        [isNewer, isNewer],
        'just the rows of newer versions are left out, and listed',
      );
      check(
        row ? (TAG_FIELDS[device.version] as string) in row : device.store.status.outdated,
        'a row has its type, or the version is told',
      );
    }
  }
  // Each row that is left out is reported.
  await network.settle();
  const isReport = (error: unknown) => [...inserted.keys()].some((id) => String(error).includes(`the row ${id} of`));
  world.errors.push(...world.errors.splice(0).filter((error) => !isReport(error)));
  unsubscribe?.();
  await rowsOf(newest).deleteMany([id, ...inserted.keys()]);
}
