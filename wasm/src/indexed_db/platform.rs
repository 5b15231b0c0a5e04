//! Bindings to the facade's classes in `ts/basics/platform`, which the facade uses without the
//! engine, too.

use js_sys::{Function, Promise};
use wasm_bindgen::prelude::*;
use web_sys::IdbDatabase;

#[wasm_bindgen]
extern "C" {
    /// A connection to a database, with the facts of its opening. The published types do not name
    /// IndexedDB, which Node lacks.
    #[wasm_bindgen(typescript_type = "{ readonly identity: string }")]
    #[derive(Clone, Debug)]
    pub type OpenedDatabase;

    #[wasm_bindgen(method, getter)]
    pub(super) fn database(this: &OpenedDatabase) -> IdbDatabase;

    /// The browser's message if it has deleted a damaged database of the same name.
    #[wasm_bindgen(method, getter)]
    pub fn damage(this: &OpenedDatabase) -> Option<String>;

    #[wasm_bindgen(method)]
    pub(super) fn reopen(this: &OpenedDatabase) -> Promise;

    #[wasm_bindgen(method, js_name = estimateUsage)]
    pub(super) fn estimate_usage(this: &OpenedDatabase) -> Promise;

    #[wasm_bindgen(method, js_name = newWatchdog)]
    pub(super) fn new_watchdog(this: &OpenedDatabase, on_silence: &Function) -> Watchdog;

    #[wasm_bindgen(method, js_name = onWrite)]
    pub(super) fn announce_write(this: &OpenedDatabase);

    #[wasm_bindgen(method, js_name = newLogRotation)]
    pub(super) fn new_log_rotation(this: &OpenedDatabase) -> LogRotation;

    #[derive(Debug)]
    pub(super) type Watchdog;

    #[wasm_bindgen(method)]
    pub(super) fn begin(this: &Watchdog, bytes: usize) -> f64;

    #[wasm_bindgen(method)]
    pub(super) fn end(this: &Watchdog, id: f64);

    #[derive(Debug)]
    pub(super) type LogRotation;

    #[wasm_bindgen(method, js_name = onWrite)]
    pub(super) fn on_write(this: &LogRotation);

    #[wasm_bindgen(method)]
    pub(super) fn end(this: &LogRotation);
}
