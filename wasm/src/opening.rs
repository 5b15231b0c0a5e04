//! Opens a store in IndexedDB.

use futures::future::{Either, select};
use gossipstore_net::{Ended, Endpoints, Opening, Options, storage::Storage};
use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use crate::{
    convert,
    error::Failure,
    event::EventListener,
    indexed_db::{IndexedDb, OpenedDatabase},
    listener::first_of,
    options,
    record_store::{JsRecordStore, RecordStore},
    wasm_store::WasmStore,
};

#[wasm_bindgen]
impl WasmStore {
    /// Opens a store in IndexedDB. May return before it is loaded; see [`WasmStore::loaded`]. Only
    /// one tab at a time may have the store open. With `takesOver`, an earlier opening is
    /// fenced: it can no longer write. If `superseded` is aborted before the store is open,
    /// opening stops and fails with `Superseded`.
    #[wasm_bindgen(js_name = openStored)]
    pub async fn open_stored(
        #[wasm_bindgen(unchecked_param_type = "StoreOptions")] options: JsValue,
        database: OpenedDatabase,
        #[wasm_bindgen(js_name = takesOver)] takes_over: bool,
        superseded: AbortSignal,
        listener: EventListener,
    ) -> Result<WasmStore, Failure> {
        // First, so that each way out closes the database.
        let storage = IndexedDb::new(&database);
        let (options, endpoints) = options::read(options)?;
        let (aborted, _listener) = first_of(&superseded, ["abort"]);
        if superseded.aborted() {
            return Err(Ended::Superseded.into());
        }
        // Cancelled when `superseded` is aborted: a tab that was waiting for the disk must not
        // fence the tab that has taken over meanwhile.
        let opening = open_on(
            Box::new(storage),
            database.damage(),
            options.takes_over(takes_over),
            endpoints,
            listener,
        );
        match select(std::pin::pin!(opening), aborted).await {
            Either::Left((opened, _)) => opened,
            Either::Right(_) => Err(Ended::Superseded.into()),
        }
    }

    /// Opens a store whose records JavaScript keeps. Otherwise as [`WasmStore::open_stored`].
    #[wasm_bindgen(js_name = openRecords)]
    pub async fn open_records(
        #[wasm_bindgen(unchecked_param_type = "StoreOptions")] options: JsValue,
        records: JsRecordStore,
        listener: EventListener,
    ) -> Result<WasmStore, Failure> {
        let storage = Box::new(RecordStore::new(records));
        let (options, endpoints) = options::read(options)?;
        open_on(storage, None, options, endpoints, listener).await
    }
}

/// Reads the state of a store in IndexedDB without opening it. Returns `undefined` if the
/// database is empty.
#[wasm_bindgen(unchecked_return_type = "Summary | undefined")]
pub async fn summarize(name: String, database: OpenedDatabase) -> Result<JsValue, Failure> {
    convert::to_js(&gossipstore_net::summarize(&name, Box::new(IndexedDb::new(&database))).await?)
}

async fn open_on(
    storage: Box<dyn Storage>,
    damage: Option<String>,
    options: Options,
    endpoints: Endpoints,
    listener: EventListener,
) -> Result<WasmStore, Failure> {
    let recovery = options.recovery.as_ref().map(|copy| copy.store);
    let mut opening = Opening::begin(options, storage).await?;
    let recovered = recovery.filter(|store| *store == opening.store());
    let lost = opening
        .is_new()
        .then(|| describe_loss(damage, recovered.is_some()))
        .flatten();
    if let Some(partial) = opening.partial_store() {
        return Ok(WasmStore::load(partial, opening, endpoints, listener, lost));
    }
    let (node, handle) = opening.finish().await?;
    Ok(WasmStore::start(node.sharing(&endpoints), handle, listener, lost))
}

/// Describes how the stored data was lost, for a store that has none. `is_same` says whether the
/// recovery copy has restored the same store.
fn describe_loss(damage: Option<String>, is_same: bool) -> Option<String> {
    let reason = match damage {
        Some(reason) => format!("the browser found the database files damaged and deleted them ({reason})"),
        None if is_same => "it was deleted, by the browser for lack of space or by the user".into(),
        // There is no sign that anything was stored before.
        None => return None,
    };
    let remedy = if is_same {
        "the data of other members is restored when they connect"
    } else {
        "this is a new store with the same name; join the other members again with an invitation"
    };
    Some(format!("{reason}; {remedy}"))
}
