/** A whole value, a removal or an undo beside a concurrent change of the same field. */
import { add, assign, confirmed, increment, remove } from '@gossipstore/core';
import { connect } from '@gossipstore/core/testing';
import { describe, expect, it } from 'vitest';
import { type Card, type Member, skipTime, two } from './cards.js';
import { member } from './store.js';

const STYLE = { color: 'black', font: 'serif' };

type Step = (actor: Member) => Promise<unknown>;

interface Story {
  readonly initial: Partial<Card>;
  /** Ada's steps, which Ben receives. */
  readonly shared?: Step[];
  /** The concurrent steps. Ben's are later. */
  readonly ada?: Step[];
  readonly ben?: Step[];
  /** Ada's steps after they have met. */
  readonly finally?: Step[];
}

function update(changes: object): Step {
  return ({ cards }) => cards.update('r', changes);
}

function insert(fields: Partial<Card>): Step {
  return ({ cards }) => cards.insert({ id: 'r', ...fields });
}

const deleteRow: Step = ({ cards }) => cards.delete('r');
const undo: Step = ({ store }) => store.undo();

/** Returns all values that a field has in the end, or `undefined` without a row. */
async function valuesAfter(field: keyof Card, story: Story) {
  const { ada, ben, sync } = await two(story.initial);
  const run = async (actor: Member, steps: Step[] = []) => {
    for (const step of steps) {
      await skipTime();
      await step(actor);
    }
  };
  await run(ada, story.shared);
  await sync();
  await run(ada, story.ada);
  await run(ben, story.ben);
  await sync();
  await run(ada, story.finally);
  const row = await ada.cards.get('r');
  return row && (row.conflicts[field]?.map(({ value }) => value) ?? [row[field]]);
}

describe('a whole object', () => {
  const style = (value: unknown) => update({ style: value });
  const red = style(assign({ color: 'red' }));
  const blue = style(assign({ color: 'blue' }));
  const initial = { style: STYLE };

  it.each([
    ['sets the property back', [red], [style(STYLE)]],
    ['sets it back after another object', [red], [style({ color: 'green' }), style(STYLE)]],
    ['sets it back after a removal', [red], [style(undefined), style(STYLE)]],
    ['is confirmed', [], [style(confirmed(STYLE))]],
  ])('is in conflict with a concurrent `assign` if it %s', async (_, shared, ada) => {
    const values = await valuesAfter('style', { initial, shared, ada, ben: [blue] });
    expect(values).toEqual([{ ...STYLE, color: 'blue' }, STYLE]);
  });

  it('that has set a property back merges with a later `assign`', async () => {
    const shared = [red, style(STYLE)];
    const values = await valuesAfter('style', {
      initial,
      shared,
      ada: [style({ ...STYLE, font: 'mono' })],
      ben: [blue],
    });
    expect(values).toEqual([{ color: 'blue', font: 'mono' }]);
  });

  it('that is confirmed is not mixed with a concurrent one', async () => {
    const ben = [style({ color: 'blue' })];
    expect(await valuesAfter('style', { initial, ada: [style(confirmed(STYLE))], ben })).toEqual([
      { color: 'blue' },
      STYLE,
    ]);
  });

  it('keeps its later `assign` beside a concurrent removal of the field', async () => {
    const ada = [style({ ...STYLE, font: 'mono' }), style(assign({ color: undefined }))];
    expect(await valuesAfter('style', { initial, ada, ben: [red, style(undefined)] })).toEqual([{ font: 'mono' }]);
  });

  it.each(['blue', undefined])('is undone below a property that became %s', async (color) => {
    const shared = [red, style({ color: 'green', font: 'sans' })];
    const values = await valuesAfter('style', { initial, shared, ben: [style(assign({ color }))], finally: [undo] });
    expect(values).toEqual([{ color, font: 'serif' }]);
  });
});

describe('an undo', () => {
  const tags = (...elements: string[]) => update({ tags: new Set(elements) });
  const without = (element: string) => update({ tags: remove(element) });
  const added = { initial: { tags: new Set<string>() }, shared: [update({ tags: add('x', 'y') })], finally: [undo] };

  it.each([
    ['a set, beside a concurrent set', [tags('a')], [tags('z')], ['z']],
    ['a set, beside a concurrent removal', [tags('a')], [without('x')], ['y']],
    ['a delete, beside a concurrent set', [deleteRow], [tags('z')], ['z']],
    ['a delete, beside a concurrent removal', [deleteRow], [without('x')], ['y']],
    ['a delete, beside two concurrent removals', [deleteRow], [without('x'), without('y')], []],
  ])('of %s, brings back no element that this has replaced', async (_, ada, ben, expected) => {
    expect(await valuesAfter('tags', { ...added, ada, ben })).toEqual([new Set(expected)]);
  });

  it('puts no element onto a value that the undo of another member has brought back', async () => {
    const shared = [...added.shared, tags('a')];
    expect(await valuesAfter('tags', { ...added, shared, ben: [tags('z'), undo] })).toEqual([new Set(['a'])]);
  });

  it('brings back an element after a hundred removals of others', async () => {
    const many = Array.from({ length: 100 }, (_, at) => `${at}`);
    const ben = [update({ tags: add(...many) }), update({ tags: remove(...many) })];
    const shared = [...added.shared, without('x')];
    expect(await valuesAfter('tags', { ...added, shared, ben })).toEqual([new Set(['x', 'y'])]);
  });

  it('of a delete brings back no value that was removed meanwhile', async () => {
    const edited = { initial: { notes: 'one' }, shared: [update({ notes: 'two' })], finally: [undo] };
    const values = await valuesAfter('notes', { ...edited, ada: [deleteRow], ben: [update({ notes: undefined })] });
    expect(values).toEqual([undefined]);
  });
});

describe('a counted field', () => {
  const likes = (value: unknown) => update({ likes: value });
  const counted = { initial: {}, shared: [likes(increment(100))] };

  it.each([
    ['inserted', undefined, [insert({ likes: 1 })], [1]],
    ['inserted', 0, [insert({ likes: 1 })], [0, 1]],
    ['updated', 0, [insert({}), likes(1)], [0, 1]],
  ])('that is %s after a delete gets no old increments from a concurrent %s', async (_, value, steps, expected) => {
    expect(await valuesAfter('likes', { ...counted, ada: [deleteRow, ...steps], ben: [likes(value)] })).toEqual(
      expected,
    );
  });

  it.each([
    [[], 1],
    [[likes(increment(5))], 6],
  ])('counts on after a removal beside an undone increment (%#)', async (last, expected) => {
    const ben = [likes(undefined), likes(increment(1))];
    expect(await valuesAfter('likes', { ...counted, ada: [undo], ben, finally: last })).toEqual([expected]);
  });

  it('is missing after two concurrent removals', async () => {
    const ada = [likes(increment(5)), likes(undefined)];
    expect(await valuesAfter('likes', { ...counted, ada, ben: [likes(undefined)] })).toEqual([undefined]);
  });

  it('that a delete has left behind does not keep an insert from being undone', async () => {
    // With a link, Ada keeps her author id, and so her subtotal.
    const link: Step = async ({ store }) => connect(store, await member());
    const left = { initial: { likes: 0 }, shared: [link], ada: [likes(increment(10))], ben: [deleteRow] };
    const steps = [insert({ likes: 0 }), likes(increment(100)), undo, undo];
    expect(await valuesAfter('likes', { ...left, finally: steps })).toBeUndefined();
  });
});
