//! Opens or creates an IndexedDB database.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};

use futures_timer::Delay;
use gossipstore_net::storage::StorageError;
use js_sys::{Array, Math, Reflect};
use wasm_bindgen::{JsCast, JsValue, closure::Closure};
use web_sys::{DomException, IdbDatabase, IdbTransaction};

use super::{factory, request_result, storage_error};

/// The version of the database's structure, which is a single object store. The format of its
/// records has a version of its own.
const VERSION: u32 = 1;

/// The pauses before opening a database is retried. A browser that was killed may hold its files
/// until its last writes are done, and the next process cannot open them before that. If that were
/// treated as a refusal, the page would show an empty store. (Chromium itself retries for two
/// seconds each time.)
const RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_millis(1_000),
    Duration::from_millis(2_000),
];

/// An open database. `creation` is set if it was created by this opening.
#[derive(Debug)]
pub(super) struct Opened {
    pub(super) database: IdbDatabase,
    pub(super) creation: Option<Creation>,
}

/// How a database was created that did not exist before.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Creation {
    /// The browser's message if it has deleted the previous database because it could not read it.
    /// Chromium does that with all databases of the origin.
    pub lost: Option<String>,
}

/// The prefix of an empty object store whose name identifies the database. A database that is
/// deleted and created again under the same name gets another one.
const IDENTITY_PREFIX: &str = "identity/";

/// Returns the identity of a database, which distinguishes it from a later one with the same name.
pub(super) fn identity(database: &IdbDatabase) -> String {
    let names = Reflect::get(database, &"objectStoreNames".into()).unwrap_or_default();
    let names = Array::from(&names).into_iter().filter_map(|name| name.as_string());
    names.filter(|name| name.starts_with(IDENTITY_PREFIX)).collect()
}

/// Opens a database with one object store, or creates it. Retries for a while if the browser fails
/// without a clear reason.
pub(super) async fn open(name: &str, store: &'static str) -> Result<Opened, StorageError> {
    let on_create = move |database: IdbDatabase, _| {
        let identity = format!("{IDENTITY_PREFIX}{:x}", (Math::random() * (1_u64 << 52) as f64) as u64);
        let _ = database.create_object_store(store);
        let _ = database.create_object_store(&identity);
    };
    open_with(name, Rc::new(on_create)).await
}

/// As [`open`], but does not create a database. Returns `None` if it does not exist.
pub(super) async fn open_existing(name: &str) -> Result<Option<IdbDatabase>, StorageError> {
    let is_missing = Rc::new(Cell::new(false));
    let flag = Rc::clone(&is_missing);
    let abort = move |_, upgrade: IdbTransaction| {
        flag.set(true);
        // The transaction has just begun, so aborting it cannot fail.
        let _ = upgrade.abort();
    };
    match open_with(name, Rc::new(abort)).await {
        _ if is_missing.get() => Ok(None),
        opened => opened.map(|opened| Some(opened.database)),
    }
}

/// Opens a database. If it does not exist, `on_create` is called with the new database and the
/// transaction that creates it.
async fn open_with(name: &str, on_create: Rc<dyn Fn(IdbDatabase, IdbTransaction)>) -> Result<Opened, StorageError> {
    let mut delays = RETRY_DELAYS.into_iter();
    loop {
        let request = factory()?
            .open_with_u32(name, VERSION)
            .map_err(|error| storage_error(&error))?;
        let creation = Rc::new(RefCell::new(None));
        let upgrade = {
            let (request, creation, on_create) = (request.clone(), Rc::clone(&creation), Rc::clone(&on_create));
            Closure::once(move |event: JsValue| {
                // Fails only if the browser has cancelled the request meanwhile. The request itself
                // then reports the error.
                let (Ok(database), Some(transaction)) = (request.result(), request.transaction()) else {
                    return;
                };
                *creation.borrow_mut() = Some(Creation {
                    lost: data_loss_message(&event),
                });
                on_create(database.unchecked_into(), transaction);
            })
        };
        request.set_onupgradeneeded(Some(upgrade.as_ref().unchecked_ref()));
        let error = match request_result(request.clone().into()).await {
            Ok(database) => {
                let (database, creation) = (database.unchecked_into(), creation.take());
                return Ok(Opened { database, creation });
            }
            Err(error) => error,
        };
        // Chromium ends requests with an `AbortError` while it deletes a database, so that error is
        // worth a retry. `open_existing` causes the same error for a database that does not exist;
        // that one is final.
        let is_new = creation.borrow().is_some();
        let is_transient = |error: DomException| match &*error.name() {
            "UnknownError" => true,
            "AbortError" => !is_new,
            _ => false,
        };
        let may_retry = request.error().ok().flatten().is_some_and(is_transient);
        match delays.next().filter(|_| may_retry) {
            Some(delay) => Delay::new(delay).await,
            None => return Err(error),
        }
    }
}

/// Returns Chromium's message about a database that it has deleted because it was damaged.
fn data_loss_message(event: &JsValue) -> Option<String> {
    let text = |name: &str| Reflect::get(event, &name.into()).ok()?.as_string();
    text("dataLoss").filter(|loss| loss != "none")?;
    Some(text("dataLossMessage").unwrap_or_default())
}
