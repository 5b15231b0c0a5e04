//! Methods for the presences of open tabs.

use gossipstore_core::{
    id::{PresenceHost, PresenceId},
    presence::PresenceDiff,
    replica::Value,
};
use js_sys::{Array, Uint8Array};
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{convert, error::Failure};

#[wasm_bindgen]
impl WasmStore {
    /// Publishes the presence of a tab, or withdraws it if there is no value.
    pub fn present(&self, id: &str, value: Option<Vec<u8>>) -> Result<(), Failure> {
        Ok(self.handle()?.present(presence_id(id)?, value.map(Value::from))?)
    }

    /// Restores presences that another tab has reported, as columns of equal length. `former` is
    /// the presence host id of the previous leader.
    pub fn recall(&self, ids: Vec<String>, values: Vec<Uint8Array>, former: Option<String>) -> Result<(), Failure> {
        let presences = ids.iter().zip(values);
        let presences = presences.map(|(id, value)| Ok((presence_id(id)?, Value::from(value.to_vec()))));
        let former = former.and_then(|former| former.parse().ok()).map(PresenceHost);
        Ok(self
            .handle()?
            .recall(presences.collect::<Result<_, Failure>>()?, former)?)
    }

    /// Returns the ids of all present tabs, and the presences that have changed since an earlier
    /// call: `since` is the `changes` that it returned, or 0.
    pub fn presences(&self, since: f64) -> Result<JsValue, Failure> {
        let PresenceDiff {
            version: changes,
            present,
            changed,
        } = self.handle()?.presences(since as u64);
        let present: Array = present.iter().map(|id| JsValue::from(id.to_string())).collect();
        let changed = changed.into_iter().map(|(id, value)| {
            let pair = [JsValue::from(id.to_string()), Uint8Array::from(&value[..]).into()];
            JsValue::from(pair.into_iter().collect::<Array>())
        });
        let home = self.read(|replica| replica.presences().host())?;
        Ok(convert::object([
            ("home", home.0.to_string().into()),
            ("changes", (changes as f64).into()),
            ("present", present.into()),
            ("changed", changed.collect::<Array>().into()),
        ]))
    }
}

fn presence_id(id: &str) -> Result<PresenceId, Failure> {
    id.parse()
        .map_err(|_| Failure::internal(format!("`{id}` is not the id of a tab")))
}
