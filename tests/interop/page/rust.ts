// Loads the Rust peer through its wasm-bindgen bindings.
import type { Options, Peer } from './peer.ts';

/** The generated bindings. They are built after this page, so they cannot be part of its bundle. */
interface Bindings {
  default(options: { module_or_path: string }): Promise<unknown>;
  RustPeer: { start(relay: string | undefined): Peer };
}

export async function start({ relay }: Options): Promise<Peer> {
  const bindings: Bindings = await import(/* @vite-ignore */ new URL('rust/interop.js', document.baseURI).href);
  await bindings.default({ module_or_path: 'rust/interop_bg.wasm' });
  return bindings.RustPeer.start(relay);
}
