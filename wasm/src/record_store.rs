//! A storage that JavaScript provides, such as a folder in Node: an object that reads and writes
//! records. `ts/hosts/directory/directory.ts` has one.

use std::{rc::Rc, sync::Arc};

use gossipstore_core::disk::Transaction;
use gossipstore_net::{
    StorageKind,
    storage::read_range_of,
    storage::{Pending, READ_BYTES, Record, Storage, StorageError, StorageReader},
};
use js_sys::{Array, Uint8Array};
use wasm_bindgen::prelude::*;

use crate::error::{message_of, text_of};

#[wasm_bindgen(typescript_custom_section)]
const IMPORT: &str = "import type { RecordStore } from './hosts/directory/directory.js';";

#[wasm_bindgen]
extern "C" {
    /// The facade's map from keys to records.
    #[wasm_bindgen(typescript_type = "RecordStore")]
    #[derive(Clone, Debug)]
    pub type JsRecordStore;

    #[wasm_bindgen(method, catch)]
    async fn read(
        this: &JsRecordStore,
        after: Option<Uint8Array>,
        end: Uint8Array,
        bytes: u32,
    ) -> Result<JsValue, JsValue>;

    #[wasm_bindgen(method, catch)]
    async fn last(this: &JsRecordStore, upto: Uint8Array) -> Result<JsValue, JsValue>;

    #[wasm_bindgen(method, catch)]
    async fn write(
        this: &JsRecordStore,
        guard: Option<Uint8Array>,
        keys: Array,
        records: Array,
    ) -> Result<JsValue, JsValue>;

    #[wasm_bindgen(method)]
    fn close(this: &JsRecordStore);
}

/// The records of one store. They are closed when the storage and its readers are dropped.
#[derive(Clone, Debug)]
pub struct RecordStore(Rc<CloseOnDrop>);

#[derive(Debug)]
struct CloseOnDrop(JsRecordStore);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl RecordStore {
    /// Wraps the object, and closes it at the end.
    pub fn new(records: JsRecordStore) -> Self {
        Self(Rc::new(CloseOnDrop(records)))
    }
}

fn storage_error(error: &JsValue) -> StorageError {
    match text_of(error, "code").as_deref() {
        Some("ENOSPC" | "EDQUOT") => StorageError::Full {
            used: None,
            quota: None,
        },
        _ => StorageError::Failed {
            reason: message_of(error),
        },
    }
}

fn bytes(value: &JsValue) -> Vec<u8> {
    value.unchecked_ref::<Uint8Array>().to_vec()
}

impl Storage for RecordStore {
    fn kind(&self) -> StorageKind {
        StorageKind::File
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        let (store, after) = (Rc::clone(&self.0), after.map(Uint8Array::from));
        let end = Uint8Array::from(end);
        Box::pin(async move {
            let found = store.0.read(after, end, READ_BYTES as u32).await;
            let found: Array = found.map_err(|error| storage_error(&error))?.unchecked_into();
            let record = |record: JsValue| {
                let record: Array = record.unchecked_into();
                (bytes(&record.get(0)), bytes(&record.get(1)))
            };
            Ok(found.iter().map(record).collect())
        })
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let store = Rc::clone(&self.0);
        Box::pin(async move {
            let guard = transaction.guard.as_deref().map(Uint8Array::from);
            let (keys, records) = (Array::new(), Array::new());
            for (key, record) in &transaction.changes {
                keys.push(&Uint8Array::from(&key[..]));
                let record = record.as_ref().map(|record| Uint8Array::from(&record[..]));
                records.push(&record.map_or(JsValue::UNDEFINED, JsValue::from));
            }
            let written = store.0.write(guard, keys, records).await;
            let is_written = written.map_err(|error| storage_error(&error))?.is_truthy();
            is_written.then_some(()).ok_or(StorageError::Superseded)
        })
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(self.clone())
    }
}

impl StorageReader for RecordStore {
    fn read_range(
        &self,
        first: &[u8],
        upto: &[u8],
        count: usize,
    ) -> Option<Pending<Result<Vec<Record>, StorageError>>> {
        Some(read_range_of(self.clone(), first, upto, count))
    }

    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        let (store, upto) = (Rc::clone(&self.0), Uint8Array::from(upto));
        Box::pin(async move {
            let found = store.0.last(upto).await.map_err(|error| storage_error(&error))?;
            if found.is_undefined() {
                return Ok(None);
            }
            let record: Array = found.unchecked_into();
            Ok(Some((bytes(&record.get(0)), bytes(&record.get(1)))))
        })
    }
}
