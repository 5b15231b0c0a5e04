/** A tab with many documents of Yjs, each in a room of y-webrtc. */

import './connections.mjs';
import { WebrtcProvider } from 'y-webrtc';
import * as Y from 'yjs';
import { until } from './connections.mjs';

export { connections, directBytes } from './connections.mjs';

let maps;

export function open(count, round, signaling) {
  maps = Array.from({ length: count }, (_, n) => {
    const map = new Y.Doc().getMap('values');
    new WebrtcProvider(`${round}/${n}`, map.doc, { signaling: [signaling], peerOpts: { config: { iceServers: [] } } });
    map.set(crypto.randomUUID(), 'value');
    return map;
  });
}

export const linked = () => until(() => maps.every(({ size }) => size === 2));
