//! Tests of direct connections in a real browser.
//!
//! Each test runs its own swarms in a single page: a relay and its clients, connected by libp2p's
//! memory transport. Only the browser's own WebRTC traffic leaves the page, and it returns to the
//! same browser. The tests wait for events, never for a fixed time; `within` only ends a test that
//! hangs. Run with `wasm-pack test --headless --chrome webrtc`.

#![cfg(target_arch = "wasm32")]

mod bare;
mod closing;
mod connecting;
mod hostile;
mod streams;
mod support;

wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_browser);
