//! Methods that read the data. Values that are not in memory are read from the storage.

use gossipstore_core::replica::{Key, Replica, Siblings, Value};
use gossipstore_net::{Read, StoreError, Values};
use js_sys::{Array, Promise, Uint8Array};
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{
    convert,
    error::Failure,
    fields::Fields,
    page::{Page, ScanOptions},
    promise::promise,
};

#[wasm_bindgen]
impl WasmStore {
    /// Reads a key: bytes, or `undefined`; `null` if the storage has lost the value. Returns a
    /// promise if the value must be read from the storage.
    pub fn get(&self, key: String) -> Result<JsValue, Failure> {
        let key = convert::parse_key(&key)?;
        let read = self
            .handle()?
            .read_values(move |replica, values| value_of(replica, values, &key));
        Ok(result_or_promise(read, read_to_js))
    }

    /// Returns whether a key has a value.
    pub fn has(&self, key: String) -> Result<bool, Failure> {
        let key = convert::parse_key(&key)?;
        self.read(|replica| replica.get(&key).is_some())
    }

    /// Reads several keys at one moment. Returns an array of results as of [`WasmStore::get`].
    #[wasm_bindgen(js_name = getMany)]
    pub fn get_many(&self, keys: &Array) -> Result<JsValue, Failure> {
        let keys = convert::keys(keys)?;
        let read = self.handle()?.read_values(move |replica, values| {
            let read = keys.iter().map(|key| value_of(replica, values, key));
            read.collect::<Vec<_>>()
        });
        Ok(result_or_promise(read, |read| {
            read.into_iter().map(read_to_js).collect::<Array>().into()
        }))
    }

    /// Returns all siblings of a key, the winner first, and their context. Values as in
    /// [`WasmStore::get`].
    pub fn siblings(&self, key: String) -> Result<JsValue, Failure> {
        let key = convert::parse_key(&key)?;
        let read = self.handle()?.read_values(move |replica, values| {
            let siblings = replica.siblings(&key);
            let read = siblings.values.iter();
            let read = read
                .map(|sibling| values.get(sibling.dot, &key, &sibling.value))
                .collect();
            (siblings, read)
        });
        Ok(result_or_promise(read, |(siblings, read): (Siblings, Vec<_>)| {
            let values = siblings.values.iter().zip(&read).map(|(sibling, value)| {
                convert::object([
                    ("value", convert::found_to_js(value.as_ref())),
                    ("by", sibling.dot.author.replica().to_string().into()),
                    ("at", (sibling.time.timestamp().0 as f64).into()),
                ])
            });
            let values: Array = values.collect();
            let context = Uint8Array::from(&siblings.context.encode()[..]);
            convert::object([("values", values.into()), ("context", context.into())])
        }))
    }

    /// Returns the next page of a range: keys, their values if wanted, and the key after which the
    /// next page begins, if there is one. Values as in [`WasmStore::get`].
    pub fn scan(&self, options: JsValue) -> Result<JsValue, Failure> {
        let options = ScanOptions::read(&Fields(options));
        // Read first, so that the page is never older than its revision.
        let revision = self.revision();
        let read = self
            .handle()?
            .read_values(move |replica, values| options.page(replica, values));
        Ok(result_or_promise(
            read,
            move |Page {
                      keys,
                      values,
                      siblings,
                      next,
                      began,
                  }| {
                let keys: Array = keys.iter().map(|key| JsValue::from_str(key)).collect();
                let values: Array = values
                    .iter()
                    .map(|value| convert::found_to_js(value.as_ref()))
                    .collect();
                let next = next.map_or(JsValue::UNDEFINED, |next| JsValue::from_str(&next));
                convert::object([
                    ("keys", keys.into()),
                    ("values", values.into()),
                    (
                        "siblings",
                        convert::siblings_to_js(siblings.iter().map(|(key, others)| (key, others.clone()))),
                    ),
                    ("next", next),
                    ("began", began.into()),
                    ("revision", revision.into()),
                ])
            },
        ))
    }

    /// Exports the whole replica as the bytes of a file.
    #[wasm_bindgen(js_name = exportFile)]
    pub fn export_file(&self) -> Result<Promise, Failure> {
        let exported = self.handle()?.export();
        Ok(promise(async move {
            let file = exported.await?;
            Ok(Uint8Array::from(&file[..]).into())
        }))
    }
}

/// Returns the value of a key, if it has one. The inner option is `None` if the storage has lost
/// the value.
fn value_of(replica: &Replica, values: &mut Values, key: &Key) -> Option<Option<Value>> {
    let (dot, body) = replica.winner(key)?;
    Some(values.get(dot, key, body))
}

fn read_to_js(read: Option<Option<Value>>) -> JsValue {
    read.map_or(JsValue::UNDEFINED, |value| convert::found_to_js(value.as_ref()))
}

/// Converts a result that is available now, or returns a promise of it.
fn result_or_promise<T: 'static>(read: Read<T>, to_js: impl FnOnce(T) -> JsValue + 'static) -> JsValue {
    match read {
        Read::Now(read) => to_js(read),
        later @ Read::Later(_) => promise(async move {
            let read = later
                .resolve()
                .await
                .map_err(|error| Failure::from(StoreError::from(error)))?;
            Ok(to_js(read))
        })
        .into(),
    }
}
