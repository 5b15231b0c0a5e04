import { IndexeddbPersistence } from 'y-indexeddb';
import { WebrtcProvider } from 'y-webrtc';
import * as Y from 'yjs';

const doc = new Y.Doc();
new WebrtcProvider('notes', doc, { signaling: ['ws://127.0.0.1:1'] });
await new IndexeddbPersistence('notes', doc).whenSynced;
doc.getMap('notes').get('key');

export const firstReadAt = performance.now();
