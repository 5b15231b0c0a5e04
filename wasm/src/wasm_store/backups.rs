//! Methods that make and read snapshots. The facade adds the bytes of files to them.

use gossipstore_core::{
    id::Dot,
    replica::{self, Key},
};
use gossipstore_net::RestoreOptions;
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
struct RestoreOutcome {
    /// Those that it has put back as they are in the backup.
    written: f64,
    /// Those that it has deleted, because the backup lacks them.
    deleted: f64,
    edited: Vec<EditedDocument>,
}

/// A document with updates that the backup lacks.
#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct EditedDocument {
    collection: String,
    id: String,
    #[tsify(type = "string")]
    field: Key,
    /// The updates of the backup, and the ids of the others.
    backup: Vec<Bytes>,
    #[tsify(type = "string[]")]
    later: Vec<Key>,
    /// Whether `written` includes the row.
    is_counted: bool,
}

impl From<replica::EditedDocument> for EditedDocument {
    fn from(document: replica::EditedDocument) -> Self {
        Self {
            collection: document.row.collection().into(),
            id: document.row.id().into(),
            field: document.field,
            backup: document.backup.into_iter().map(Bytes).collect(),
            later: document.later,
            is_counted: document.is_counted,
        }
    }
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

    /// Resolves with the last event of each author, when these are durable: `began` of `restore`.
    #[wasm_bindgen(js_name = beginRestore, unchecked_return_type = "Promise<string[]>")]
    pub fn begin_restore(&self) -> Result<Promise, Failure> {
        let handle = self.handle()?;
        let text = |(author, n)| Dot::new(author, n).to_string();
        let dots: Vec<_> = handle.read(|replica| replica.vector().iter().map(text).collect());
        let durable = handle.durable();
        Ok(promise(async move {
            if let Some(durable) = durable {
                durable.await?;
            }
            convert::to_js(&dots)
        }))
    }

    /// Makes the store read like a snapshot, by writing the difference. Resolves when that is
    /// durable.
    #[wasm_bindgen(unchecked_return_type = "Promise<RestoreOutcome>")]
    pub fn restore(
        &self,
        snapshot: Vec<u8>,
        keeps_new: bool,
        accepts_other_store: bool,
        began: Vec<String>,
        #[wasm_bindgen(unchecked_param_type = "readonly RecordedFields[] | undefined")] histories: JsValue,
    ) -> Result<Promise, Failure> {
        let began = Some(
            began
                .iter()
                .filter_map(|dot| dot.parse().ok())
                .map(|Dot { author, n }| (author, n))
                .collect(),
        );
        let restored = self.handle()?.restore(
            snapshot,
            RestoreOptions {
                keeps_new,
                accepts_other_store,
                began,
                histories: crate::write_request::to_histories(convert::from_js(histories)?),
            },
        );
        Ok(promise(async move {
            let restored = restored.await?;
            convert::to_js(&RestoreOutcome {
                written: restored.written as f64,
                deleted: restored.deleted as f64,
                edited: restored.edited.into_iter().map(Into::into).collect(),
            })
        }))
    }
}
