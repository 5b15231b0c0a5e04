// The test page. A test calls `start` to make it a Rust or a JavaScript peer.
import { Monitor } from './monitor.ts';
import type { Kind, Options, Peer } from './peer.ts';

declare global {
  interface Window {
    monitor: Monitor;
    start(kind: Kind, options: Options): Promise<void>;
    peer?: Peer;
  }
}

window.monitor = new Monitor();
window.start = async (kind, options) => {
  // Import the peer here and not at the top: js-libp2p stores the `RTCPeerConnection` that exists
  // when it is loaded, and that must be the one of the monitor.
  const { start } = kind === 'rust' ? await import('./rust.ts') : await import('./js.ts');
  window.peer = await start(options);
};
