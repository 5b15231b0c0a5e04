//! Methods that make and read snapshots. The facade adds the bytes of files to them.

use js_sys::Promise;
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{
    convert::{self, Bytes},
    error::Failure,
    promise::promise,
};

/// The whole replica at one moment.
#[derive(Serialize, Tsify)]
struct Exported {
    snapshot: Bytes,
    /// An encoded value for each file that it refers to.
    files: Vec<Bytes>,
}

/// How many keys and rows a restore has changed.
#[derive(Serialize, Tsify)]
struct Restored {
    /// Those that it has put back as they are in the backup.
    written: f64,
    /// Those that it has deleted, because the backup lacks them.
    deleted: f64,
}

#[wasm_bindgen]
impl WasmStore {
    /// Exports the whole replica.
    #[wasm_bindgen(js_name = exportSnapshot, unchecked_return_type = "Promise<Exported>")]
    pub fn export_snapshot(&self) -> Result<Promise, Failure> {
        let exported = self.handle()?.export_with_files();
        Ok(promise(async move {
            let exported = exported.await?;
            convert::to_js(&Exported {
                snapshot: Bytes(exported.snapshot.into()),
                files: exported.files.into_iter().map(Bytes).collect(),
            })
        }))
    }

    /// Merges a snapshot, as if a peer had sent it. Resolves when that is durable.
    #[wasm_bindgen(js_name = importSnapshot)]
    pub fn import_snapshot(&self, snapshot: Vec<u8>) -> Result<Promise, Failure> {
        let imported = self.handle()?.import(snapshot);
        Ok(promise(async move {
            imported.await?;
            Ok(JsValue::UNDEFINED)
        }))
    }

    /// Makes the store read like a snapshot, by writing the difference. Resolves when that is
    /// durable.
    #[wasm_bindgen(unchecked_return_type = "Promise<Restored>")]
    pub fn restore(&self, snapshot: Vec<u8>, keeps_new: bool) -> Result<Promise, Failure> {
        let restored = self.handle()?.restore(snapshot, keeps_new);
        Ok(promise(async move {
            let restored = restored.await?;
            convert::to_js(&Restored {
                written: restored.written as f64,
                deleted: restored.deleted as f64,
            })
        }))
    }
}
