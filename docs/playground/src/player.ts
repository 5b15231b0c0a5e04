// Plays a scene: takes its steps and the visitor's actions in turn, and lets virtual time pass.
import type { Layout } from './layout.js';
import { type Scene, type Step, scenesOf } from './scenes.js';
import type { Action, Script } from './script.js';
import { World } from './world.js';

/** A frame after a pause, as in a hidden tab, lets no more time pass than this. */
const FRAME_MS_MAX = 100;

/** The pause before a step, which keeps the steps apart in the time line. */
const STEP_GAP_MS = 1_000;

export class Player {
  readonly name: string;
  readonly scene: Scene;
  readonly world: World;
  /** The number of steps that were taken. */
  step = 0;
  /** Whether the last step has come to rest, so that its outcome can be told. */
  outcome: string | undefined;
  isHeld = false;
  /** The script up to the last step, for repeating that. */
  beforeStep: Script | undefined;
  readonly #onChange: () => void;
  #turn: Promise<unknown> = Promise.resolve();
  #isPlaying = false;

  private constructor(name: string, scene: Scene, world: World, onChange: () => void) {
    this.name = name;
    this.scene = scene;
    this.world = world;
    this.#onChange = onChange;
  }

  /** Opens a scene at its beginning, or at the end of a script. */
  static async open(script: Script | { scene: string; layout: Layout }, onChange: () => void): Promise<Player> {
    const scenes = scenesOf(script.layout);
    const name = Object.hasOwn(scenes, script.scene) ? script.scene : 'tour';
    const scene = scenes[name] as Scene;
    const seed = 'seed' in script ? script.seed : Math.floor(Math.random() * 2 ** 32);
    const world = await World.open(script.layout, seed, scene.hasSlowClock ? script.layout.far : undefined);
    const player = new Player(name, scene, world, onChange);
    if ('actions' in script) {
      for (const [at, action] of script.actions) {
        await world.advance(Math.max(0, at - world.network.now));
        await world.act(action);
      }
      await world.advance(Math.max(0, script.now - world.network.now));
      player.step = Math.min(script.step, scene.steps.length);
    } else {
      for (const actions of scene.setup ?? []) {
        for (const action of actions) await world.act(action);
        await world.settle();
      }
    }
    void player.#play();
    return player;
  }

  get script(): Script {
    const { layout, network, actions } = this.world;
    return {
      scene: this.name,
      seed: network.seed as number,
      layout,
      step: this.step,
      actions: [...actions],
      now: network.now,
    };
  }

  /** Takes the next step, after the one before has come to rest. */
  next(): Promise<void> {
    return this.#inTurn(async () => {
      const step = this.scene.steps[this.step];
      if (!step) return;
      await this.world.settle();
      this.beforeStep = this.script;
      await this.world.advance(STEP_GAP_MS);
      this.step += 1;
      this.outcome = undefined;
      this.isHeld = false;
      for (const action of step.actions) await this.world.act(action);
    });
  }

  act(actions: readonly Action[]): Promise<void> {
    return this.#inTurn(async () => {
      for (const action of actions) await this.world.act(action);
      const changesLinks = actions.some(([kind]) => kind === 'cut' || kind === 'mend');
      if (changesLinks && this.step > 0) this.outcome = 'You have changed the links. Watch the replicas, or go on.';
    });
  }

  hold(isHeld: boolean): Promise<void> {
    return this.#inTurn(async () => {
      this.isHeld = isHeld;
    });
  }

  close(): Promise<void> {
    this.isHeld = true;
    return this.#turn.then(() => this.world.network.close());
  }

  /** An action between two frames has an exact virtual time, which a script can repeat. */
  async #inTurn(work: () => Promise<void>): Promise<void> {
    await this.#queue(work);
    void this.#play();
  }

  #queue(work: () => Promise<void>): Promise<void> {
    const done = this.#turn.then(work).then(this.#onChange);
    this.#turn = done.catch(() => {});
    return done;
  }

  /** Virtual time passes only while something is under way. */
  async #play(): Promise<void> {
    if (this.#isPlaying) return;
    this.#isPlaying = true;
    const { world } = this;
    for (let last = performance.now(); !this.isHeld && !world.network.isSettled;) {
      const time = await new Promise(requestAnimationFrame);
      const ms = Math.min(FRAME_MS_MAX, Math.max(0, time - last));
      last = time;
      await this.#queue(async () => (this.isHeld ? undefined : world.advance(ms)));
    }
    this.#isPlaying = false;
    const { outcome } = (this.scene.steps[this.step - 1] ?? {}) as Partial<Step>;
    if (world.network.isSettled) this.outcome ??= typeof outcome === 'function' ? outcome(world) : outcome;
    this.#onChange();
  }
}
