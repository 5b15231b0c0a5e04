/** One schedule of one note. The oracle knows only who had seen which act, as the guide does. */
import type { OpenDoc } from '@gossipstore/core/yjs';
import { ContentString, decodeUpdate, Item } from 'yjs';
import type { Dice } from '../../../scripts/random.mjs';
import { type Notebook, noteOf, storedUpdates } from '../notes.js';
import { EDITS, type Edited, lettersIn, render } from './edits.js';
import { check, checkEqual, type Device, expectNoEvent, setOnline, type World } from './world.js';

interface Act extends Edited {
  readonly kind: 'edit' | 'insert' | 'delete' | 'undo' | 'restore';
  readonly saw: ReadonlySet<Act>;
  readonly isOffline: boolean;
  /** Of a restore: the content of its backup. */
  readonly content?: string;
  isUndone?: boolean;
}

interface Person {
  readonly device: Device;
  readonly store: Notebook;
  readonly knows: Set<Act>;
  open?: OpenDoc | undefined;
  /** The deletes since the last undo. */
  deletes: Act[];
}

const WEIGHTS = {
  type: 20,
  addBlock: 8,
  erase: 4,
  eraseBlock: 2,
  bold: 3,
  set: 2,
  close: 2,
  sync: 10,
  toggle: 4,
  insert: 4,
  delete: 2,
  undo: 3,
  backup: 4,
  restore: 4,
  copy: 1,
  move: 1,
};
const ALWAYS = ['type', 'sync', 'insert', 'backup'];

type Step = keyof typeof WEIGHTS;

export class TextSchedule {
  readonly #world: World;
  readonly #id: string;
  readonly #dice: Dice;
  readonly #people: Person[];
  readonly #acts: Act[] = [];
  readonly #backups: { file: Blob; knows: Act[]; shown: ReturnType<typeof render> }[] = [];

  constructor(world: World, id: string, dice: Dice) {
    this.#world = world;
    this.#id = id;
    this.#dice = dice;
    this.#people = world.devices.map((device) => ({ device, store: device.store, knows: new Set(), deletes: [] }));
  }

  async run(log: string[]): Promise<void> {
    const dice = this.#dice;
    const first = this.#people[0] as Person;
    // Each schedule leaves out some kinds of steps, so that the others meet more often.
    const steps = Object.entries(WEIGHTS).flatMap(([step, weight]) =>
      ALWAYS.includes(step) || dice.chance(0.75) ? Array<Step>(weight).fill(step as Step) : [],
    );
    await this.#step('insert', first);
    await this.#sync();
    for (let left = 10 + dice.below(60); left > 0; left -= 1) {
      const step = dice.pick(steps);
      const person = dice.pick(this.#people);
      log.push(
        `${this.#people.indexOf(person)} ${person.device.isOnline ? 'online' : 'offline'}: ${step} ${person.open ? render(person.open.doc).content : ''}`,
      );
      await this.#step(step, person);
    }
    for (const { device } of this.#people) setOnline(this.#world, device, true);
    await this.#sync();
    await this.#checkLetters(first);

    await first.store.collection('notes').deleteMany([this.#id]);
    await this.#sync();
    for (const { store } of this.#people)
      checkEqual(await storedUpdates(store, this.#id), [], 'a delete leaves no text');
  }

  async #step(step: Step, person: Person): Promise<unknown> {
    const { store, device } = person;
    const id = this.#id;
    const notes = store.collection('notes');
    if (step === 'sync') return this.#sync();
    if (step === 'toggle') return setOnline(this.#world, device, !device.isOnline);
    if (step === 'close') return person.open?.close();
    if (step === 'restore') return this.#restore(person);
    if (step === 'undo') return this.#undo(person);
    const note = await noteOf(store, id);
    if (step === 'insert') return note ?? notes.insertMany([{ id }]).then(() => this.#record(person, 'insert'));
    if (!note) return;
    if (step === 'delete') return this.#delete(person);
    if (step === 'copy' || step === 'move') return this.#copy(person, step === 'move');
    if (step === 'backup')
      return this.#backups.push({
        file: await store.export(),
        knows: [...person.knows],
        shown: await this.#shown(store),
      });
    await this.#world.network.advance(0);
    if (!person.open || person.open.signal.aborted) {
      person.open = await note.body.open();
      person.open.doc.clientID = 1 + this.#dice.below(2 ** 31);
    }
    return this.#record(person, 'edit', EDITS[step](person.open.doc, this.#dice, this.#acts.length));
  }

  async #sync(): Promise<void> {
    await this.#world.network.advance(0);
    await expectNoEvent(this.#world, 'a device that does not edit writes nothing', () => this.#world.network.settle());
    const online = this.#people.filter(({ device }) => device.isOnline);
    const [first] = online;
    const expected = first && (await noteOf(first.store, this.#id)) && (await this.#shown(first.store));
    for (const { knows, open, store } of online) {
      for (const other of online) for (const act of other.knows) knows.add(act);
      if (open && !open.signal.aborted) checkEqual(render(open.doc), expected, 'open documents show the stored text');
      const text = await (await noteOf(store, this.#id))?.body.text();
      checkEqual(lettersIn(text ?? ''), lettersIn(expected?.content ?? ''), 'all devices show the same text');
    }
  }

  /** Deletes the note, sometimes with a keystroke before the editor has learned of that. */
  async #delete(person: Person): Promise<void> {
    const { store, open } = person;
    await this.#world.network.advance(0);
    const deleted = store.collection('notes').delete(this.#id);
    const isTyping = open && !open.signal.aborted && this.#dice.chance(0.3);
    if (isTyping) open.doc.getText('plain').insert(0, '?');
    await deleted;
    if (isTyping) checkEqual(await open.close().catch(({ code }) => code), 'NoSuchRow', 'typing brings no row back');
    if (isTyping) person.open = undefined;
    person.deletes.push(this.#record(person, 'delete'));
  }

  async #undo(person: Person): Promise<void> {
    const last = person.deletes.splice(0).at(-1);
    if (!last) return;
    // "A deleted row that exists again is left alone."
    const exists = await noteOf(person.store, this.#id);
    await person.store.undo();
    if (exists) return;
    last.isUndone = true;
    this.#record(person, 'undo');
  }

  async #restore(person: Person): Promise<void> {
    const backup = this.#dice.pick(this.#backups);
    if (!backup) return;
    await person.store.restore(backup.file);
    person.deletes = [];
    for (const act of backup.knows) person.knows.add(act);
    this.#record(person, 'restore', backup.shown);
    const { content, blocks } = await this.#shown(person.store);
    checkEqual(content, backup.shown.content, 'a restored document reads like the backup');
    for (const block of backup.shown.blocks)
      check(blocks.includes(block), 'a restored document has the blocks of the backup');
  }

  /** Copies the note to another store, where that may fail. A move does not await the copy. */
  async #copy(person: Person, isMove: boolean): Promise<void> {
    const { store } = person;
    const { elsewhere } = this.#world;
    const id = this.#id;
    const target = elsewhere.collection('notes');
    const before = await this.#shown(store);
    const fault = isMove && this.#dice.pick([undefined, 'exists', 'unstorable', 'unreadable']);
    if (fault === 'exists') await target.insert({ id });
    const photo = Object.assign(new Blob(['photo']), fault === 'unreadable' && { slice: () => new Blob() });
    const copied = target.insert({
      ...(await noteOf(store, id)),
      photo,
      title: fault === 'unstorable' ? (Symbol() as never) : '',
    });
    await Promise.allSettled([copied, isMove && store.collection('notes').delete(id)]);
    if (isMove && !fault) person.deletes.push(this.#record(person, 'delete'));
    checkEqual(await this.#shown(fault ? store : elsewhere).catch(String), before, 'a copied or moved row is whole');
    // After a delete, updates may wait for their base. They are not shown, and not deleted either.
    if (this.#all('delete').length === 0) {
      for (const letter of await this.#storedLetters(elsewhere))
        check(before.content.includes(letter), 'a copy holds no deleted text');
    }
    await target.delete(id);
  }

  async #checkLetters({ store }: Person): Promise<void> {
    const exists = await noteOf(store, this.#id);
    const content = exists && (await this.#shown(store)).content;
    const stored = await this.#storedLetters(store);
    const deletes = this.#all('delete').filter(({ isUndone }) => !isUndone);
    const erased = this.#acts.flatMap(({ erased = [] }) => erased);
    const isLive = (act: Act) => !this.#all('delete').some(({ saw }) => saw.has(act));
    if (exists) check(this.#all('insert', 'undo', 'restore').some(isLive), 'typing brings no row back');
    for (const act of this.#all('edit')) {
      const { letter, path = [] } = act;
      if (!letter) continue;
      const mayCarry = (removal: Act) => (other: Act) =>
        !removal.saw.has(other) && (other.kind !== 'edit' || !other.saw.has(removal));
      const removals = deletes.filter(({ saw }) => saw.has(act));
      if (removals.some((removal) => !this.#all('edit', 'undo', 'restore').some(mayCarry(removal))))
        check(!stored.includes(letter), 'a delete leaves no text');
      const isRemoved =
        removals.length > 0 ||
        [letter, ...path].some((part) => erased.includes(part)) ||
        this.#all('restore').some(({ saw, content }) => saw.has(act) && !content?.includes(letter));
      // The stated limit: a delete that was not undone may remove the updates that online typing
      // builds on.
      const isAtRisk = deletes.length > 0 && !act.isOffline;
      if (exists && !isRemoved && !isAtRisk)
        check(content.includes(letter), `a letter stays (${letter} is not in ${content})`);
    }
  }

  async #shown(store: Notebook) {
    await using open = await (await noteOf(store, this.#id)).body.open();
    return render(open.doc);
  }

  async #storedLetters(store: Notebook): Promise<string[]> {
    const structs = (await storedUpdates(store, this.#id)).flatMap((update) => decodeUpdate(update).structs);
    return structs.flatMap((struct) =>
      struct instanceof Item && struct.content instanceof ContentString ? lettersIn(struct.content.str) : [],
    );
  }

  #all(...kinds: Act['kind'][]): Act[] {
    return this.#acts.filter(({ kind }) => kinds.includes(kind));
  }

  #record({ knows, device }: Person, kind: Act['kind'], details?: Partial<Act>): Act {
    const act = { ...details, kind, saw: new Set(knows), isOffline: !device.isOnline };
    this.#acts.push(act);
    knows.add(act);
    return act;
  }
}
