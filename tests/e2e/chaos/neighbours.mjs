// Further stores of a member. They share its connections with the store under test, and are opened,
// written to, disconnected and closed at random.
import { GossipStore } from '@gossipstore/core';

const COUNT = 2;

export class Neighbours {
  #options;
  #dice;
  /** Those that are closed are `undefined`. */
  #stores = Array(COUNT);

  constructor(options, dice) {
    this.#options = options;
    this.#dice = dice;
  }

  /** @param {string} id names the write, if there is one */
  async disturb(id) {
    const n = this.#dice.below(COUNT);
    const store = await this.#open(n);
    await store.set(`${n}/${id}`, 'x'.repeat(this.#dice.chance(0.1) ? 100_000 : 1)).catch((error) => {
      // The tab was frozen during the write.
      if (error.code !== 'Superseded') throw error;
    });
    if (this.#dice.chance(0.2)) await store.disconnect().then(() => store.reconnect());
    if (this.#dice.chance(0.3)) {
      this.#stores[n] = undefined;
      await store.close();
    }
  }

  /** Opens all, and returns their keys. Each begins with the number of its store. */
  async keys() {
    const keys = [];
    for (let n = 0; n < COUNT; n += 1) {
      const store = await this.#open(n);
      // Another tab may have been killed before it reconnected.
      await store.reconnect();
      keys.push([]);
      for await (const key of store.keys()) keys[n].push(key);
    }
    return keys;
  }

  async #open(n) {
    const secret = Uint8Array.from({ length: 32 }, (_, at) => at ** 3 + n);
    this.#stores[n] ??= await GossipStore.open(`neighbour ${n}`, { ...this.#options, secret });
    return this.#stores[n];
  }
}
