/** A tab with Yjs and y-webrtc. */

import { WebrtcProvider } from 'y-webrtc';
import * as Y from 'yjs';
import { measureLatency } from './latency.mjs';

const { room, signaling } = Object.fromEntries(new URLSearchParams(location.search));
const map = new Y.Doc().getMap('values');
const provider = new WebrtcProvider(room, map.doc, {
  signaling: [signaling],
  peerOpts: { config: { iceServers: [] } },
});
const synced = new Promise((resolve) => provider.on('synced', resolve));

const onChange = (key, handler) => map.observe(({ keysChanged }) => keysChanged.has(key) && handler(map.get(key)));

export const connected = () => synced;

export const echo = () => onChange('ping', (n) => map.set('pong', n));

export function ping(count) {
  const send = (n) => map.set('ping', n);
  return measureLatency(count, send, (handler) => onChange('pong', handler));
}
