//! Tests the wasm bindings in a real browser: their arguments, results and errors.
//!
//! Method: each test opens a store that stays on this device (no relays). It calls the store
//! exactly as `ts/hosts/engine/local-host.ts` does, with arrays, plain objects and `Uint8Array`s.

use std::{cell::RefCell, rc::Rc};

use gossipstore_wasm::{limits::limits, wasm_store::WasmStore};
use js_sys::{Array, Function, Int32Array, Promise, Reflect, Uint8Array, Uint32Array};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::*;

/// A store with its events, in the order in which they were reported.
struct Store {
    wasm: WasmStore,
    events: Rc<RefCell<Vec<JsValue>>>,
}

fn object(properties: &[(&str, JsValue)]) -> JsValue {
    let object = js_sys::Object::new();
    for (name, value) in properties {
        Reflect::set(&object, &JsValue::from_str(name), value).expect("a fresh object");
    }
    object.into()
}

fn options(name: &str, relays: &[&str]) -> JsValue {
    object(&[("name", name.into()), ("relays", strings(relays).into())])
}

fn open(name: &str) -> Store {
    let events: Rc<RefCell<Vec<JsValue>>> = Rc::default();
    let recorded = events.clone();
    let listener = Closure::<dyn FnMut(JsValue)>::new(move |event| recorded.borrow_mut().push(event));
    let wasm = WasmStore::open(options(name, &[]), listener.into_js_value().unchecked_into())
        .unwrap_or_else(|failure| panic!("{failure:?}"));
    Store { wasm, events }
}

fn strings(items: &[&str]) -> Array {
    items.iter().map(|item| JsValue::from_str(item)).collect()
}

/// Returns the operation that writes these keys. `None` deletes one.
fn puts(keys: &[&str], values: &[Option<&[u8]>]) -> JsValue {
    let key_lengths: Vec<u32> = keys.iter().map(|key| key.encode_utf16().count() as u32).collect();
    let lengths: Vec<i32> = values
        .iter()
        .map(|value| value.map_or(-1, |bytes| bytes.len() as i32))
        .collect();
    let bytes = values.iter().flatten().copied().collect::<Vec<_>>().concat();
    let columns = object(&[
        ("keys", keys.concat().into()),
        ("keyLengths", Uint32Array::from(&key_lengths[..]).into()),
        ("bytes", Uint8Array::from(&bytes[..]).into()),
        ("lengths", Int32Array::from(&lengths[..]).into()),
    ]);
    object(&[("puts", columns)])
}

fn put_with_context(key: &str, value: &[u8], context: &JsValue) -> JsValue {
    let put = Array::of4(&key.into(), &Uint8Array::from(value), context, &JsValue::UNDEFINED);
    object(&[("put", put.into())])
}

/// Returns the object as JSON, with bytes as `[1,2]`, so that the tests can compare it.
fn json(value: &JsValue) -> String {
    let replacer = Function::new_with_args("_, v", "return v instanceof Uint8Array ? [...v] : v");
    let text = js_sys::JSON::stringify_with_replacer(value, &replacer).expect("plain data");
    text.as_string().unwrap_or_default()
}

fn get(value: &JsValue, name: &str) -> JsValue {
    Reflect::get(value, &name.into()).expect("an object")
}

fn code(error: impl Into<JsValue>) -> String {
    let error = error.into();
    let error: &js_sys::Error = error.dyn_ref().expect("an Error");
    assert!(error.message().length() > 10, "the message is not empty");
    get(error, "code").as_string().expect("a code")
}

async fn settled(promise: Promise) -> Result<JsValue, JsValue> {
    JsFuture::from(promise).await
}

/// Waits until a write is durable. In memory, it is at once.
async fn durable(write: Result<Option<Promise>, impl Into<JsValue>>) -> Result<(), JsValue> {
    match write.map_err(Into::into)? {
        Some(promise) => settled(promise).await.map(drop),
        None => Ok(()),
    }
}

impl Store {
    /// Waits until `count` events with changes have arrived.
    async fn wait_for_changes(&self, count: usize) {
        while self.events("changed").len() < count {
            let timer = js_sys::Function::new_no_args("return new Promise((resolve) => setTimeout(resolve))");
            let promise = timer.call0(&JsValue::UNDEFINED).expect("a promise");
            settled(promise.unchecked_into()).await.expect("a timer does not fail");
        }
    }

    /// Writes one operation. Returns a promise if it is not durable yet.
    fn submit(&self, operation: &JsValue) -> Result<Option<Promise>, JsValue> {
        let request = object(&[
            ("operations", Array::of1(operation).into()),
            ("isAtomic", true.into()),
            ("isUndoable", false.into()),
            ("time", js_sys::Date::now().into()),
        ]);
        let progress: Array = self.wasm.write(request, None, None)?.unchecked_into();
        Ok(progress.get(1).dyn_into().ok())
    }

    async fn write(&self, keys: &[&str], items: &[Option<&[u8]>]) {
        durable(self.submit(&puts(keys, items))).await.expect("stored");
    }

    fn read(&self, keys: &[&str]) -> String {
        json(&self.wasm.get_many(&strings(keys)).expect("keys that could exist"))
    }

    fn scan(&self, range: &[(&str, JsValue)]) -> String {
        let mut range = range.to_vec();
        range.push(("values", true.into()));
        json(&self.wasm.scan(object(&range)).expect("a range"))
    }

    fn events(&self, name: &str) -> Vec<JsValue> {
        let events = self.events.borrow();
        events
            .iter()
            .filter(|event| get(event, "event").as_string().as_deref() == Some(name))
            .cloned()
            .collect()
    }
}

#[wasm_bindgen_test]
async fn reads_a_write_at_once_and_after_it_is_durable() {
    let store = open("write");
    let write = store.submit(&puts(&["a", "b"], &[Some(&[1, 2]), Some(&[])]));
    assert_eq!(store.read(&["a", "b", "c"]), "[[1,2],[],null]");
    assert_eq!(store.wasm.size(), 2);
    durable(write).await.unwrap();
    assert_eq!(json(&store.wasm.get("a".into()).unwrap()), "[1,2]");
    assert!(store.wasm.get("c".into()).unwrap().is_undefined());
    assert_eq!(
        ["a", "b", "c"].map(|key| store.wasm.has(key.into()).unwrap()),
        [true, true, false]
    );

    store.write(&["a"], &[None]).await;
    assert_eq!(store.read(&["a", "b"]), "[null,[]]");
    assert_eq!(store.wasm.size(), 1);

    durable(store.wasm.clear(None, None)).await.unwrap();
    assert_eq!(store.wasm.size(), 0);
}

#[wasm_bindgen_test]
async fn scans_keys_and_values_in_order() {
    let store = open("scan");
    let one: Option<&[u8]> = Some(&[1]);
    store.write(&["b", "a/2", "a/1", "c", "é", "𝄞"], &[one; 6]).await;
    for (range, keys) in [
        (vec![], r#"["a/1","a/2","b","c","é","𝄞"]"#),
        (vec![("prefix", "a/".into())], r#"["a/1","a/2"]"#),
        (vec![("gte", "b".into()), ("lt", "é".into())], r#"["b","c"]"#),
        (vec![("gt", "b".into()), ("lte", "é".into())], r#"["c","é"]"#),
        (vec![("reverse", true.into()), ("limit", 2.into())], r#"["𝄞","é"]"#),
        (vec![("prefix", "z".into())], "[]"),
        (vec![("gt", "c".into()), ("lt", "b".into())], "[]"),
    ] {
        let page = store.scan(&range);
        assert!(page.starts_with(&format!(r#"{{"keys":{keys},"#)), "{range:?}: {page}");
    }
    let page = store.scan(&[("limit", 1.into())]);
    assert!(page.starts_with(r#"{"keys":["a/1"],"values":[[1]],"#), "{page}");
}

#[wasm_bindgen_test]
async fn scans_a_long_range_in_pages() {
    let store = open("pages");
    let keys: Vec<String> = (0..600).map(|n| format!("{n:04}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    store.write(&keys, &vec![Some(&[7][..]); 600]).await;
    let mut seen = Vec::new();
    let mut next = JsValue::UNDEFINED;
    loop {
        let page = store
            .wasm
            .scan(object(&[("values", false.into()), ("gt", next)]))
            .unwrap();
        let keys: Array = get(&page, "keys").unchecked_into();
        assert_eq!(
            get(&page, "values").unchecked_into::<Array>().length(),
            0,
            "values were not requested"
        );
        seen.extend(keys.iter().filter_map(|key| key.as_string()));
        next = get(&page, "next");
        if next.is_undefined() {
            break;
        }
    }
    assert_eq!(seen, keys);
}

#[wasm_bindgen_test]
async fn a_write_with_a_stale_context_keeps_newer_siblings() {
    let store = open("siblings");
    let before = get(&store.wasm.siblings("k".into()).unwrap(), "context");
    let write = |byte: u8, context: &JsValue| store.submit(&put_with_context("k", &[byte], context));
    durable(write(1, &before)).await.unwrap();
    durable(write(2, &before)).await.unwrap();

    let siblings = store.wasm.siblings("k".into()).unwrap();
    let found: Array = get(&siblings, "values").unchecked_into();
    let mut bytes: Vec<String> = found.iter().map(|sibling| json(&get(&sibling, "value"))).collect();
    bytes.sort();
    assert_eq!(bytes, ["[1]", "[2]"]);
    for sibling in found.iter() {
        assert_eq!(get(&sibling, "by").as_string(), store.wasm.me().ok());
        assert!((js_sys::Date::now() - get(&sibling, "at").as_f64().unwrap()).abs() < 60_000.0);
    }
    let conflicts = store
        .wasm
        .scan(object(&[("values", false.into()), ("conflicts", true.into())]))
        .unwrap();
    assert_eq!(json(&get(&conflicts, "keys")), r#"["k"]"#);

    durable(write(3, &get(&siblings, "context"))).await.unwrap();
    assert_eq!(
        json(&get(
            &get(&store.wasm.siblings("k".into()).unwrap(), "values"),
            "length"
        )),
        "1"
    );
    let conflicts = store
        .wasm
        .scan(object(&[("values", false.into()), ("conflicts", true.into())]))
        .unwrap();
    assert_eq!(json(&get(&conflicts, "keys")), "[]");
}

/// Returns the rows of a `changed` event, and the size of the store. The rows are sorted, because
/// their order within a transaction has no meaning.
fn rows(event: &JsValue) -> (Vec<String>, f64) {
    let column = |name: &str| get(event, name).unchecked_into::<Array>();
    let columns = ["keys", "values", "previous", "origins"].map(column);
    let row = |at: u32| json(&columns.iter().map(|column| column.get(at)).collect::<Array>().into());
    let mut rows: Vec<String> = (0..columns[0].length()).map(row).collect();
    rows.sort();
    assert_eq!(column("conflicts").length(), 0);
    (rows, get(event, "size").as_f64().expect("a size"))
}

#[wasm_bindgen_test]
async fn reports_a_transaction_as_one_event_with_only_watched_keys() {
    let store = open("events");
    store.wasm.watch(vec!["a".into(), "c/".into()]);
    store.write(&["a", "b"], &[Some(&[1]), Some(&[2])]).await;
    store.wait_for_changes(1).await;
    store
        .write(&["a", "b", "c/1"], &[Some(&[3]), Some(&[4]), Some(&[5])])
        .await;
    store.wait_for_changes(2).await;
    // Nobody watches these. They are reported together, with the size only.
    store.write(&["d"], &[Some(&[6])]).await;
    store.write(&["e"], &[Some(&[7])]).await;
    store.wait_for_changes(3).await;

    let changed: Vec<_> = store.events("changed").iter().map(rows).collect();
    let rows = |rows: &[&str]| rows.iter().map(|row| row.to_string()).collect::<Vec<_>>();
    assert_eq!(
        changed,
        [
            (rows(&[r#"["a",[1],null,"local"]"#]), 2.0),
            (rows(&[r#"["a",[3],[1],"local"]"#, r#"["c/1",[5],null,"local"]"#]), 3.0),
            (vec![], 5.0),
        ]
    );
}

#[wasm_bindgen_test]
async fn rejects_invalid_entries_with_a_code_and_stores_nothing() {
    let store = open("errors");
    let long = "é".repeat(513);
    let huge = vec![0; 16 * 1024 * 1024 + 1];
    let small: &[u8] = &[1];
    for (keys, items, expected) in [
        (vec!["good", ""], vec![Some(small), Some(small)], "InvalidKey"),
        (vec!["good", &long], vec![Some(small), Some(small)], "InvalidKey"),
        (vec!["good", "k"], vec![Some(small), Some(&huge[..])], "TooLarge"),
        (vec!["good", "k"], vec![Some(small)], "Internal"),
    ] {
        let write = store.submit(&puts(&keys, &items));
        assert_eq!(code(durable(write).await.expect_err(expected)), expected);
        assert_eq!(store.wasm.size(), 0);
    }
    assert_eq!(code(store.wasm.get(String::new()).unwrap_err()), "InvalidKey");
    assert_eq!(code(store.wasm.siblings(long).unwrap_err()), "InvalidKey");
    let forged = Uint8Array::from(&[0xff; 3][..]);
    let refused = store.submit(&put_with_context("k", small, &forged));
    assert_eq!(code(refused.unwrap_err()), "InvalidOptions");
}

#[wasm_bindgen_test]
fn rejects_invalid_options() {
    let no_listener = || Function::new_no_args("").unchecked_into();
    let unusable = WasmStore::open(options("s", &["/ip4/127.0.0.1"]), no_listener()).expect_err("not a relay");
    assert_eq!(code(unusable), "InvalidOptions");
    let nameless = WasmStore::open(options("", &[]), no_listener()).expect_err("no name");
    assert_eq!(code(nameless), "InvalidOptions");
}

#[wasm_bindgen_test]
fn returns_the_status_as_a_plain_object_with_the_names_of_the_api() {
    let store = open("status");
    let status = store.wasm.status().unwrap();
    let expected = concat!(
        r#"{"sync":"saved","arrived":true,"outdated":false,"tab":"leader","access":"admin","network":"offline","peers":[],"#,
        r#""storage":{"kind":"memory","persisted":false,"usedBytes":0},"relays":[],"mailboxes":[],"#,
        r#""files":{"bytes":0,"pending":0,"pendingBytes":0,"checking":false},"pending":0,"#,
        r#""refused":{"connections":0,"unauthenticated":0,"streams":0,"frames":0,"throttled":0,"messages":0,"rateLimited":0,"presences":0,"transactions":0,"members":0}}"#
    );
    assert_eq!(json(&status), expected);
    let expected = r#"{"keyBytes":1024,"transactionWrites":65536,"presenceBytes":4096}"#;
    assert_eq!(json(&limits().unwrap()), expected);
}

#[wasm_bindgen_test]
async fn a_closed_store_refuses_writes() {
    let store = open("close");
    store.write(&["k"], &[Some(&[1])]).await;
    settled(store.wasm.close().unwrap()).await.unwrap();
    let refused = store.submit(&puts(&["k"], &[Some(&[2])]));
    assert_eq!(code(durable(refused).await.unwrap_err()), "Closed");
    assert_eq!(code(durable(store.wasm.clear(None, None)).await.unwrap_err()), "Closed");
    settled(store.wasm.close().unwrap()).await.unwrap();
}
