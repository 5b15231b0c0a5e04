/** Yjs with y-webrtc, in the form of the few calls that a tab of the laboratory makes. */

import { WebrtcProvider } from 'y-webrtc';
import * as Y from 'yjs';

class Store extends EventTarget {
  #map;
  status = { peers: [], storage: {} };

  constructor(name, { relays, ice }) {
    super();
    const doc = new Y.Doc();
    this.#map = doc.getMap('values');
    new WebrtcProvider(name, doc, { signaling: relays, peerOpts: { config: { iceServers: ice } } }).on('synced', () => {
      this.status.peers = [{ path: 'direct' }];
      this.dispatchEvent(new Event('status'));
    });
  }

  /** y-webrtc has no invitations: members open the same name. */
  invite() {}

  changes() {
    const start = (queue) => this.#map.observe((_, { local }) => queue.enqueue({ origin: local ? 'local' : 'remote' }));
    return new ReadableStream({ start });
  }

  get size() {
    return this.#map.size;
  }

  set(key, value) {
    this.#map.set(key, value);
  }

  setMany(entries) {
    this.#map.doc.transact(() => {
      for (const [key, value] of entries) this.set(key, value);
    });
  }
}

export const GossipStore = { open: async (name, options) => new Store(name, options) };
