/** One schedule of one note. The oracle knows only who had seen which act, as the guide does. */
import type { OpenDoc } from '@gossipstore/core/yjs';
import { ContentString, createID, decodeUpdate, Item, isDeleted, mergeDeleteSets } from 'yjs';
import type { Dice } from '../../../scripts/random.mjs';
import { type Notebook, noteOf, storedUpdates } from '../notes.js';
import { EDITS, type Edited, lettersIn, render } from './edits.js';
import { check, checkEqual, type Device, expectNoEvent, setOnline, type World } from './world.js';

interface Act extends Edited {
  readonly kind: 'edit' | 'insert' | 'delete' | 'undo' | 'restore' | 'scrub';
  readonly saw: ReadonlySet<Act>;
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

/** At a sync after so many acts, somebody joins. No die decides that, so rare seeds stay valid. */
const ACTS_PER_INVITATION = 5;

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
    await this.#invite();

    await first.store.collection('notes').deleteMany([this.#id]);
    await this.#sync();
    for (const { store } of this.#people)
      checkEqual(await storedUpdates(store, this.#id), [], 'a delete leaves no text');
  }

  async #step(step: Step, person: Person): Promise<unknown> {
    const { store, device } = person;
    const id = this.#id;
    const notes = store.collection('notes');
    if (step === 'sync') {
      await this.#sync();
      return this.#acts.length % ACTS_PER_INVITATION === 0 && this.#invite();
    }
    if (step === 'toggle') return setOnline(this.#world, device, !device.isOnline);
    if (step === 'close') return this.#mayScrub(person, async () => person.open?.close());
    if (step === 'restore') return this.#restore(person);
    if (step === 'undo') return this.#undo(person);
    const note = await noteOf(store, id);
    if (step === 'insert')
      return note ?? notes.insertMany([{ id }], { undoable: false }).then(() => this.#record(person, 'insert'));
    if (!note) return;
    if (step === 'delete') return this.#delete(person);
    if (step === 'copy' || step === 'move') return this.#copy(person, step === 'move');
    if (step === 'backup') return this.#backup(person);
    await this.#world.network.advance(0);
    if (!person.open || person.open.signal.aborted) {
      person.open = await note.body.open();
      person.open.doc.clientID = 1 + this.#dice.below(2 ** 31);
    }
    return this.#record(person, 'edit', EDITS[step](person.open.doc, this.#dice, this.#acts.length));
  }

  async #sync(): Promise<void> {
    await this.#world.network.advance(0);
    const settle = () => this.#world.network.settle();
    // Beside a delete, a device puts back the base of its edits, or removes its scrubs.
    if (this.#all('delete').length > 0) await settle();
    await expectNoEvent(this.#world, 'a device that does not edit writes nothing', settle);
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

  async #backup(person: Person): Promise<void> {
    const { store } = person;
    const { code } = this.#world;
    const file = await this.#mayScrub(person, () => store.export());
    this.#backups.push({ file, knows: [...person.knows], shown: await this.#shown(store) });
    await using copy = await code.GossipStore.open(`backup ${store.me}`, { storage: 'memory', relays: [] });
    await copy.import(file);
    await this.#checkNoDeadText(store, copy as unknown as Notebook, 'a backup holds no deleted text');
  }

  /** Lets a newcomer get the data of the owner. Call it after a sync. */
  async #invite(): Promise<void> {
    const { network } = this.#world;
    const owner = this.#people[0] as Person;
    // A deleted row has no document to scrub.
    if (!(await noteOf(owner.store, this.#id))) return;
    await using newcomer = await this.#mayScrub(owner, () => network.add(undefined, { links: [owner.store] }));
    await this.#sync();
    await this.#checkNoDeadText(owner.store, newcomer as unknown as Notebook, 'a newcomer gets no deleted text');
    await expectNoEvent(this.#world, 'a second scrub writes nothing', async () => {
      for (const { store, device } of this.#people) if (device.isOnline && owner.device.isOnline) await store.export();
    });
  }

  /** Runs an action, and records it as a scrub if it writes. The text must read as before. */
  async #mayScrub<T>(person: Person, action: () => Promise<T>): Promise<T> {
    const { store } = person;
    const state = async () => {
      const note = await noteOf(store, this.#id);
      return { version: note?.body.version, shown: note && (await this.#shown(store)) };
    };
    const before = await state();
    const result = await action();
    const after = await state();
    checkEqual(after.shown, before.shown, 'a scrub does not change the text');
    if (after.version !== before.version) this.#record(person, 'scrub');
    return result;
  }

  async #checkNoDeadText(source: Notebook, receiver: Notebook, invariant: string): Promise<void> {
    const { content } = await this.#shown(source);
    const stored = await this.#storedLetters(receiver);
    for (const letter of lettersIn(content)) check(stored.includes(letter), 'a scrub keeps the shown text');
    const updates = (await storedUpdates(receiver, this.#id)).map((update) => decodeUpdate(update));
    const deleted = mergeDeleteSets(updates.map(({ ds }) => ds));
    for (const struct of updates.flatMap(({ structs }) => structs)) {
      if (!(struct instanceof Item && struct.content instanceof ContentString)) continue;
      for (const [at, letter] of [...struct.content.str].entries())
        check(!isDeleted(deleted, createID(struct.id.client, struct.id.clock + at)), `${invariant} (${letter})`);
    }
    // After a delete, updates may wait for their base. They are not shown, and not deleted either.
    if (this.#all('delete').length > 0) return;
    for (const letter of stored) check(content.includes(letter), `${invariant} (${letter})`);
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
        !removal.saw.has(other) && (other.kind === 'undo' || other.kind === 'restore' || !other.saw.has(removal));
      const removals = deletes.filter(({ saw }) => saw.has(act));
      if (removals.some((removal) => !this.#all('edit', 'scrub', 'undo', 'restore').some(mayCarry(removal))))
        check(!stored.includes(letter), 'a delete leaves no text');
      const isRemoved =
        removals.length > 0 ||
        [letter, ...path].some((part) => erased.includes(part)) ||
        this.#all('restore').some(({ saw, content }) => saw.has(act) && !content?.includes(letter));
      if (exists && !isRemoved) check(content.includes(letter), `a letter stays (${letter} is not in ${content})`);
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

  #record({ knows }: Person, kind: Act['kind'], details?: Partial<Act>): Act {
    const act = { ...details, kind, saw: new Set(knows) };
    this.#acts.push(act);
    knows.add(act);
    return act;
  }
}
