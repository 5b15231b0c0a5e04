//! Tests in a real browser. Run them with `wasm-pack test --headless --chrome wasm`.

#![cfg(target_arch = "wasm32")]

mod storage;
mod wasm_store;

wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_browser);
