//! Methods for the texts of searches, and for marks.

use gossipstore_core::{disk::LocalKind, rows::SearchTexts};
use gossipstore_net::{StoreError, storage::Pending};
use js_sys::{Array, Promise, Uint8Array};
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{error::Failure, fold::FOLD, promise::promise, write_request::row_key};

#[wasm_bindgen]
impl WasmStore {
    /// Loads the stored texts of some buckets, before the first search. `undefined` after the last.
    #[wasm_bindgen(js_name = loadTexts)]
    pub fn load_texts(&self, first: u32, count: u32) -> Result<Option<Promise>, Failure> {
        let handle = self.handle()?.clone();
        Ok((first < SearchTexts::BUCKETS).then(|| {
            promise(async move {
                let buckets = handle.local_records(LocalKind::Texts, first..first + count).await;
                for bucket in buckets.map_err(StoreError::from)? {
                    handle.read(|replica| replica.search_texts().load(&bucket));
                }
                Ok(JsValue::UNDEFINED)
            })
        }))
    }

    /// Stores some of the texts that have changed. `undefined` if none has.
    #[wasm_bindgen(js_name = saveTexts)]
    pub fn save_texts(&self) -> Result<Option<Promise>, Failure> {
        Ok(self.handle()?.save_texts().map(when_written))
    }

    /// Returns the id and the version of each of the first documents without a text.
    #[wasm_bindgen(js_name = missingTexts)]
    pub fn missing_texts(&self, collection: &str, field: &str, count: usize) -> Result<Vec<String>, Failure> {
        self.read(|replica| {
            let mut items = Vec::new();
            for id in replica.search_texts().missing(collection, field).take(count) {
                let version =
                    row_key(collection, id).map_or(0, |row| SearchTexts::version(replica.store(), &row, field));
                items.push(id.into());
                items.push(version.to_string());
            }
            items
        })
    }

    /// Takes the plain text of a document, unless that has another version by now.
    #[wasm_bindgen(js_name = setText)]
    pub fn set_text(&self, collection: &str, field: &str, id: &str, version: &str, text: &str) -> Result<(), Failure> {
        let row = row_key(collection, id)?;
        self.read(|replica| {
            if SearchTexts::version(replica.store(), &row, field).to_string() == version {
                replica.search_texts().set(replica.store(), &row, field, text, FOLD);
            }
        })
    }

    /// Returns the version vector: each author (16 bytes) and its last event (8, big-endian),
    /// sorted.
    #[wasm_bindgen(js_name = packedVector)]
    pub fn packed_vector(&self) -> Result<Vec<u8>, Failure> {
        self.read(|replica| {
            let mut bytes = Vec::new();
            for (author, n) in replica.vector().iter() {
                bytes.extend_from_slice(&author.0);
                bytes.extend_from_slice(&n.to_be_bytes());
            }
            bytes
        })
    }

    /// Reads some records of the log of marks.
    #[wasm_bindgen(js_name = readMarks, unchecked_return_type = "Promise<Uint8Array[]>")]
    pub fn read_marks(&self, first: u32, count: u32) -> Result<Promise, Failure> {
        let reading = self.handle()?.local_records(LocalKind::Marks, first..first + count);
        Ok(promise(async move {
            let records = Array::new();
            for record in reading.await.map_err(StoreError::from)? {
                records.push(&Uint8Array::from(&record[..]));
            }
            Ok(records.into())
        }))
    }

    /// Stores a record of the log of marks.
    #[wasm_bindgen(js_name = saveMark)]
    pub fn save_mark(&self, number: u32, record: Vec<u8>) -> Result<Promise, Failure> {
        Ok(when_written(self.handle()?.save_local_record(
            LocalKind::Marks,
            number,
            record,
        )))
    }
}

fn when_written(writing: Pending<Result<(), StoreError>>) -> Promise {
    promise(async move {
        writing.await?;
        Ok(JsValue::UNDEFINED)
    })
}
