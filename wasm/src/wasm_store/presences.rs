//! Methods for the presences of open tabs.

use gossipstore_core::{
    id::{MemberId, PresenceHost, PresenceId},
    replica::Value,
};
use js_sys::Uint8Array;
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{
    convert::{self, Bytes},
    error::Failure,
};

/// The ids of all present tabs, and the presences that have changed since an earlier version.
#[derive(Serialize, Tsify)]
struct PresenceChanges {
    /// The id under which this engine announces the tabs that it hosts.
    host: String,
    version: f64,
    present: Vec<String>,
    changed: Vec<PresenceEntry>,
}

/// The presence of one tab: its id, and its published state.
#[derive(Serialize, Tsify)]
#[tsify(type = "readonly [id: string, value: Published]")]
struct PresenceEntry(String, Published);

/// The encoded value of a tab, and the member that has signed it.
#[derive(Serialize, Tsify)]
struct Published {
    by: String,
    bytes: Bytes,
}

#[wasm_bindgen]
impl WasmStore {
    /// Publishes the presence of a tab, or withdraws it if there is no value.
    #[wasm_bindgen(js_name = setPresence)]
    pub fn set_presence(&self, id: &str, value: Option<Vec<u8>>) -> Result<(), Failure> {
        Ok(self.handle()?.set_presence(presence_id(id)?, value.map(Value::from))?)
    }

    /// Restores presences that another tab has reported, as columns of equal length. `former` is
    /// the presence host id of the previous leader.
    #[wasm_bindgen(js_name = restorePresences)]
    pub fn restore_presences(
        &self,
        ids: Vec<String>,
        members: Vec<String>,
        values: Vec<Uint8Array>,
        former: Option<String>,
    ) -> Result<(), Failure> {
        let presences = ids.iter().zip(members).zip(values);
        let presences = presences.map(|((id, by), value)| {
            Ok((
                presence_id(id)?,
                MemberId::parse(&by).unwrap_or_default(),
                Value::from(value.to_vec()),
            ))
        });
        let former = former.and_then(|former| former.parse().ok()).map(PresenceHost);
        Ok(self
            .handle()?
            .restore_presences(presences.collect::<Result<_, Failure>>()?, former)?)
    }

    /// Returns the changes since the `version` that an earlier call returned, or since 0.
    #[wasm_bindgen(unchecked_return_type = "PresenceChanges")]
    pub fn presences(&self, since: f64) -> Result<JsValue, Failure> {
        let diff = self.handle()?.presences(since as u64);
        let changed = diff.changed.into_iter();
        convert::to_js(&PresenceChanges {
            host: self.read(|replica| replica.presences().host())?.0.to_string(),
            version: diff.version as f64,
            present: diff.present.iter().map(ToString::to_string).collect(),
            changed: changed
                .map(|(id, by, value)| {
                    PresenceEntry(
                        id.to_string(),
                        Published {
                            by: by.to_string(),
                            bytes: Bytes(value),
                        },
                    )
                })
                .collect(),
        })
    }
}

fn presence_id(id: &str) -> Result<PresenceId, Failure> {
    id.parse()
        .map_err(|_| Failure::internal(format!("`{id}` is not the id of a tab")))
}
