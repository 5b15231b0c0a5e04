// A whiteboard with Excalidraw. Each shape is a row, so one person can move a shape while another
// colours it.
import '@excalidraw/excalidraw/index.css';
import { CaptureUpdateAction, Excalidraw, mutateElement } from '@excalidraw/excalidraw';
import type { ExcalidrawElement as Shape } from '@excalidraw/excalidraw/element/types';
import type { ExcalidrawImperativeAPI } from '@excalidraw/excalidraw/types';
import { GossipStore } from '@gossipstore/core';
import { createRoot } from 'react-dom/client';
import { copyLink, showFailure } from '../page.js';
import { seed } from '../seed.js';
import { relays } from '../settings.js';
import { sample } from './sample.js';

const store = await GossipStore.openLink(location, { name: 'whiteboard', relays }).catch(showFailure);
await seed(store, sample);
const shapes = store.collection('shapes');

function share(board: ExcalidrawImperativeAPI) {
  const sharedVersions = new Map<string, number>();
  let previous: readonly Shape[] = [];
  board.onChange((elements) => {
    // A dropped file replaces the scene without a question. On a shared board, it is added.
    const ids = new Set(elements.map(({ id }) => id));
    const replaced = previous.filter(({ id }) => !ids.has(id));
    previous = [...elements];
    if (replaced.length > 0) {
      board.updateScene({ elements: [...replaced, ...elements] });
      return board.scrollToContent();
    }
    // A transaction, so that an arrow and its shape change together. It sends only the differences.
    void store.transaction((tx) => {
      for (const { version, versionNonce, updated, ...fields } of elements) {
        if (sharedVersions.get(fields.id) !== version) tx.collection('shapes').upsert(fields.id, fields);
        sharedVersions.set(fields.id, version);
      }
    });
  });
  shapes.view().subscribe((_, { changed }) => {
    const elements = new Map<string, Shape>(board.getSceneElementsIncludingDeleted().map((shape) => [shape.id, shape]));
    for (const { updatedAt, updatedBy, conflicts, ...fields } of structuredClone(changed)) {
      const shape = elements.get(fields.id) ?? ({ ...fields, version: 0 } as Shape);
      mutateElement(shape, fields as never, false);
      elements.set(shape.id, shape);
      sharedVersions.set(shape.id, shape.version);
    }
    const sorted = [...elements.values()].sort((a, b) => (`${a.index} ${a.id}` < `${b.index} ${b.id}` ? -1 : 1));
    board.updateScene({ elements: sorted, captureUpdate: CaptureUpdateAction.NEVER });
  });
}

// Excalidraw empties its scene while it loads, and reports its first change after that.
function shareWhenLoaded(board: ExcalidrawImperativeAPI) {
  const stop = board.onChange(() => [stop(), share(board)]);
}

createRoot(document.getElementById('root') as HTMLElement).render(
  <Excalidraw
    autoFocus
    excalidrawAPI={shareWhenLoaded}
    UIOptions={{ tools: { image: false }, canvasActions: { loadScene: false } }}
    renderTopRightUI={() => (
      <button className="sidebar-trigger" onClick={({ target }) => copyLink(store, target)}>
        Copy link
      </button>
    )}
  />,
);
