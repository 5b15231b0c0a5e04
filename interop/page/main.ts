// The test page. A test calls `start` to make it a Rust or a JavaScript peer.
import { Census } from './monitor.ts';
import type { Kind, Options, Peer } from './peer.ts';

declare global {
  interface Window {
    census: Census;
    start(kind: Kind, options: Options): Promise<void>;
    peer?: Peer;
  }
}

window.census = new Census();
window.start = async (kind, options) => {
  // Import the peer here and not at the top: js-libp2p stores the `RTCPeerConnection` that exists
  // when it is loaded, and that must be the one of the census.
  const { start } = kind === 'rust' ? await import('./rust.ts') : await import('./js.ts');
  window.peer = await start(options);
};
