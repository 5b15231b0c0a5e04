//! Tests the records of a directory in Node: they fulfil the contract of all storages.
//!
//! Run it with `wasm-pack test --node wasm --test directory`, after `npm run build`.

#![cfg(target_arch = "wasm32")]

use gossipstore_net::storage::contract;
use gossipstore_wasm::record_store::RecordStore;
use js_sys::{Function, Promise};
use wasm_bindgen::{JsCast as _, JsValue};
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::wasm_bindgen_test;

/// Calls a function of JavaScript and waits for its result.
async fn run(body: &str, argument: &JsValue) -> JsValue {
    let called = Function::new_with_args("argument", body).call1(&JsValue::NULL, argument);
    let promise: Promise = called.expect("the function returns a promise").unchecked_into();
    JsFuture::from(promise).await.expect("the promise is fulfilled")
}

#[wasm_bindgen_test]
async fn fulfils_the_storage_contract() {
    let made = "return import('node:fs').then(({ mkdtempSync }) => mkdtempSync('/tmp/gossipstore-records-'))";
    let directory = run(made, &JsValue::NULL).await;
    let modules = concat!(env!("CARGO_MANIFEST_DIR"), "/modules/hosts/directory/directory.js");
    let opened = format!("return import('{modules}').then((module) => module.openDirectory(argument, 'store'))");
    contract::check(async || RecordStore::new(run(&opened, &directory).await.unchecked_into())).await;
    let removed = "return import('node:fs/promises').then(({ rm }) => rm(argument, { recursive: true }))";
    run(removed, &directory).await;
}
