//! Tests IndexedDB as a storage: it fulfils the contract of all storages, reports changes made by
//! the browser, and never replaces the data of another store.

use std::sync::Arc;

use futures::future::join;
use gossipstore_core::disk::Transaction;
use gossipstore_net::storage::{Storage, StorageError, contract};
use gossipstore_wasm::{
    indexed_db::{IndexedDb, OpenedDatabase},
    wasm_store::WasmStore,
};
use js_sys::{Array, Function, JSON, Promise, Reflect};
use wasm_bindgen::{JsCast, JsValue, prelude::wasm_bindgen};
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::*;
use web_sys::AbortController;

const GUARD: &[u8] = b"\0";
const KEY: &[u8] = b"\0key";

#[wasm_bindgen(raw_module = "../modules/basics/platform/databases.js")]
extern "C" {
    #[wasm_bindgen(js_name = openDatabase)]
    async fn open_database(name: String, creates: &str) -> JsValue;

    #[wasm_bindgen(catch, js_name = deleteDatabase)]
    async fn delete_database(name: String) -> Result<(), JsValue>;
}

async fn connect(store: &str) -> OpenedDatabase {
    open_database(format!("gossipstore/{store}"), "records")
        .await
        .unchecked_into()
}

async fn open(store: &str) -> IndexedDb {
    IndexedDb::new(&connect(store).await)
}

async fn delete(store: &str) -> Result<(), JsValue> {
    delete_database(format!("gossipstore/{store}")).await
}

fn single_put(key: &[u8], record: &[u8]) -> Arc<Transaction> {
    Arc::new(Transaction {
        changes: [(key.to_vec(), Some(record.to_vec()))].into(),
        guard: None,
    })
}

#[wasm_bindgen_test]
async fn fulfils_the_storage_contract() {
    contract::check(async || open("contract").await).await;
    delete("contract").await.expect("the database is deleted");
}

/// Returns a function that closes the connections to all databases opened after this call. A
/// browser does that when its database process ends, with or without a `close` event.
fn connection_closer(with_event: bool) -> Function {
    let body = "const opened = new Set();
        const { transaction } = IDBDatabase.prototype;
        IDBDatabase.prototype.transaction = function (...args) {
            opened.add(this);
            return transaction.apply(this, args);
        };
        return () => {
            for (const database of opened) {
                database.close();
                if (withEvent) database.dispatchEvent(new Event('close'));
            }
            opened.clear();
        };";
    let closer = Function::new_with_args("withEvent", body).call1(&JsValue::NULL, &with_event.into());
    closer.expect("this is a browser").unchecked_into()
}

#[wasm_bindgen_test]
async fn fulfils_the_contract_when_the_browser_closes_the_connection() {
    for (name, with_event) in [("closed with an event", true), ("closed without", false)] {
        let close = connection_closer(with_event);
        contract::check_connection(open(name).await, || {
            close.call0(&JsValue::NULL).expect("it closes");
        })
        .await;
    }
}

#[wasm_bindgen_test]
async fn detects_that_a_database_was_deleted_and_created_again() {
    let mut store = open("recreated").await;
    store.write(single_put(KEY, b"record")).await.expect("it is written");
    let recreated = join(delete("recreated"), open("recreated"));
    let (deleted, mut reopened) = recreated.await;
    deleted.expect("it is deleted");
    assert_eq!(reopened.read(None, &[u8::MAX]).await, Ok(Vec::new()));
    reopened
        .write(single_put(KEY, b"another"))
        .await
        .expect("it is written");
    assert!(matches!(store.read(None, &[u8::MAX]).await, Err(StorageError::Gone)));
    assert!(matches!(
        store.write(single_put(KEY, b"again")).await,
        Err(StorageError::Gone)
    ));
    assert_eq!(
        reopened.read(None, &[u8::MAX]).await,
        Ok(vec![(KEY.to_vec(), b"another".to_vec())])
    );
}

#[wasm_bindgen_test]
async fn separates_the_data_of_different_stores() {
    let (mut one_store, mut other) = (open("one").await, open("other").await);
    one_store
        .write(single_put(KEY, b"record"))
        .await
        .expect("it is written");
    assert_eq!(other.read(None, &[u8::MAX]).await, Ok(Vec::new()));
    assert_eq!(one_store.read(None, &[u8::MAX]).await.expect("it is read").len(), 1);
}

#[wasm_bindgen_test]
async fn reports_a_deleted_database_and_does_not_create_it_again() {
    let mut store = open("wiped").await;
    store.write(single_put(KEY, b"record")).await.expect("it is written");
    delete("wiped")
        .await
        .expect("deleting does not wait for the open connection");
    assert!(matches!(store.read(None, &[u8::MAX]).await, Err(StorageError::Gone)));
    let written = store.write(single_put(KEY, b"again")).await;
    assert!(matches!(written, Err(StorageError::Gone)), "{written:?}");
    let mut reopened = open("wiped").await;
    assert_eq!(reopened.read(None, &[u8::MAX]).await, Ok(Vec::new()));
}

#[wasm_bindgen_test]
async fn only_one_of_two_writes_with_the_same_guard_succeeds() {
    let (mut first, mut second) = (open("guarded").await, open("guarded").await);
    let guarded = |by: &[u8]| {
        let changes = [
            (GUARD.to_vec(), Some(by.to_vec())),
            ([KEY, by].concat(), Some(Vec::new())),
        ]
        .into();
        let guard = Some(GUARD.to_vec());
        Arc::new(Transaction { changes, guard })
    };
    let (left, right) = join(first.write(guarded(b"first")), second.write(guarded(b"second"))).await;
    assert_eq!((left, right), (Ok(()), Err(StorageError::Superseded)));
    let records = second.read(None, &[u8::MAX]).await.expect("it is read");
    assert_eq!(
        records,
        [
            (GUARD.to_vec(), b"first".to_vec()),
            ([KEY, b"first"].concat(), Vec::new())
        ]
    );
}

#[wasm_bindgen_test]
async fn a_guard_stops_a_transaction_that_only_deletes() {
    let mut store = open("guarded deletion").await;
    let deletion = |guard: &[u8]| {
        let (changes, guard) = ([(KEY.to_vec(), None)].into(), Some(guard.to_vec()));
        Arc::new(Transaction { changes, guard })
    };
    for key in [GUARD, KEY] {
        store.write(single_put(key, b"record")).await.expect("it is written");
    }
    assert_eq!(store.write(deletion(GUARD)).await, Err(StorageError::Superseded));
    assert_eq!(store.read(None, &[u8::MAX]).await.expect("it is read").len(), 2);
    assert_eq!(store.write(deletion(b"\0free")).await, Ok(()));
    assert_eq!(store.read(None, &[u8::MAX]).await.expect("it is read").len(), 1);
}

#[wasm_bindgen_test]
async fn a_cancelled_long_transaction_writes_nothing() {
    let mut store = open("cancelled write").await;
    let long = (0..8_u8).map(|n| (vec![n], Some(vec![n; 1_000_000])));
    let changes = long.collect();
    drop(store.write(Arc::new(Transaction { changes, guard: None })));
    store.write(single_put(KEY, b"record")).await.expect("it is written");
    let records = store.read(None, &[u8::MAX]).await.expect("it is read");
    assert_eq!(records, [(KEY.to_vec(), b"record".to_vec())]);
}

/// Keeps the database of a store busy until the returned function is called. The returned promise
/// resolves when someone else requests a transaction on it.
async fn block_database(store: &str) -> (Function, Promise) {
    let body = "return new Promise((resolve) => {
        const opening = indexedDB.open(`gossipstore/${store}`, 1);
        opening.onupgradeneeded = () => opening.result.createObjectStore('records');
        opening.onsuccess = () => {
            let held = true;
            const records = opening.result.transaction('records', 'readwrite').objectStore('records');
            const keepAlive = () => { if (held) records.get('').onsuccess = keepAlive; };
            keepAlive();
            const { transaction } = IDBDatabase.prototype;
            const requested = new Promise((resolve) => {
                IDBDatabase.prototype.transaction = function (...args) {
                    if (this.name === opening.result.name) resolve();
                    return transaction.apply(this, args);
                };
            });
            const release = () => {
                held = false;
                opening.result.close();
                IDBDatabase.prototype.transaction = transaction;
            };
            resolve([release, requested]);
        };
    });";
    let promise = Function::new_with_args("store", body).call1(&JsValue::NULL, &store.into());
    let promise: Promise = promise.expect("the script starts").unchecked_into();
    let pair: Array = JsFuture::from(promise)
        .await
        .expect("the database is held")
        .unchecked_into();
    (pair.get(0).unchecked_into(), pair.get(1).unchecked_into())
}

#[wasm_bindgen_test]
async fn a_cancelled_opening_writes_nothing() {
    let (release, requested) = block_database("cancelled opening").await;
    let open = async |superseding: &AbortController| {
        let options = JSON::parse(r#"{ "name": "cancelled opening", "relays": [] }"#).expect("JSON");
        WasmStore::open_stored(
            options,
            connect("cancelled opening").await,
            true,
            superseding.signal(),
            Function::new_no_args("").unchecked_into(),
        )
        .await
    };
    let code = |opened: Result<WasmStore, _>| {
        let failure = opened.map(drop).expect_err("the opening is cancelled");
        Reflect::get(&JsValue::from(failure), &"code".into()).expect("an Error")
    };
    let superseding = AbortController::new().expect("this is a browser");
    let abort = async {
        JsFuture::from(requested)
            .await
            .expect("the opening waits for the database");
        superseding.abort();
    };
    assert_eq!(code(join(open(&superseding), abort).await.0), "Superseded");
    assert_eq!(
        code(open(&superseding).await),
        "Superseded",
        "cancelled before it starts"
    );
    release.call0(&JsValue::NULL).expect("the database is released");
    assert_eq!(
        self::open("cancelled opening").await.read(None, &[u8::MAX]).await,
        Ok(Vec::new())
    );
}
