//! The Rust peer in the tests with js-libp2p: a libp2p node in a browser tab, without a store. A
//! test controls it through the methods of [`peer::RustPeer`], which match those of the JavaScript
//! peer (`page/peer.ts`).

#![cfg(target_arch = "wasm32")]

mod node;
mod pattern;
mod peer;
mod streams;
mod watched;
