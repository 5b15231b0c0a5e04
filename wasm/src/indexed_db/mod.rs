//! A storage in the browser's IndexedDB: one database for each store, with the records under binary
//! keys in one object store. The facade opens it (`ts/basics/platform/databases.ts`).
//!
//! The connection may belong to another frame, whose objects are no instances of this page's
//! classes. So no checked cast is applied to them.
//!
//! Fencing uses the guard of a transaction, a record that is added and not put: adding fails if the
//! record exists, and the whole transaction with it. A transaction is told to commit as soon as all
//! its requests are made, without waiting for their results, unless it is long (`pending_write`).
//! So a tab that is frozen or closed leaves no open transaction behind that would block others.
//! In WebKit such an early commit is unsafe; see `departure`.
//!
//! Write transactions ask for strict durability: they complete when the data is on the disk, not
//! when the operating system has promised to write it.

mod database;
mod departure;
mod pending_write;
mod platform;

use std::{
    cell::{Cell, RefCell},
    future::ready,
    rc::Rc,
    sync::Arc,
};

use futures::{TryFutureExt as _, channel::oneshot};
use gossipstore_core::disk::Transaction;
use gossipstore_net::{
    StorageKind,
    storage::{Pending, READ_BYTES, Record, Storage, StorageError, StorageReader},
};
use js_sys::{Array, Reflect, Uint8Array};
use wasm_bindgen::{JsCast, JsValue, closure::Closure, prelude::wasm_bindgen};
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    DomException, IdbCursorDirection, IdbCursorWithValue, IdbDatabase, IdbKeyRange, IdbObjectStore, IdbRequest,
    IdbTransaction,
};

pub use self::platform::OpenedDatabase;
use self::{
    database::Database,
    departure::{Departure, EarlyCommits},
    pending_write::PendingWrite,
    platform::LogRotation,
};
use crate::{
    error::{message_of, text_of},
    listener::first_of,
};

/// The object store of the records.
const RECORDS: &str = "records";

/// The name of the browser's error for a full disk or quota.
const QUOTA_ERROR_NAME: &str = "QuotaExceededError";

/// How many records are read in one call. The first number is small, because the length of the
/// records is unknown and the first ones are needed soon.
const READ_COUNT_INITIAL: usize = 8;
const READ_COUNT_MAX: usize = 512;

/// Bindings that web-sys has only behind its flag for unstable APIs. All browsers have supported
/// the options since 2024, and older ones ignore them. The parameters are `JsValue`, because a
/// string would be converted again for each write.
#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(extends = IdbDatabase)]
    type RawDatabase;

    #[wasm_bindgen(method, catch, js_name = transaction)]
    fn transact(
        this: &RawDatabase,
        stores: &JsValue,
        mode: &JsValue,
        options: &JsValue,
    ) -> Result<RawTransaction, JsValue>;

    #[wasm_bindgen(extends = IdbTransaction)]
    #[derive(Clone, Debug)]
    type RawTransaction;

    #[wasm_bindgen(method, catch, js_name = objectStore)]
    fn object_store(this: &RawTransaction, name: &JsValue) -> Result<IdbObjectStore, JsValue>;

    #[wasm_bindgen(method, catch)]
    fn commit(this: &RawTransaction) -> Result<(), JsValue>;
}

impl RawTransaction {
    /// Tells the browser that all requests are made. The transaction then commits even if this page
    /// is frozen or closed.
    fn end(&self) {
        // Older browsers lack `commit`, and commit a transaction by themselves.
        let _ = self.commit();
    }
}

/// The database of one store. The browser lets several tabs open it at once; the tabs agree
/// elsewhere on which one writes.
#[derive(Debug)]
pub struct IndexedDb {
    database: Rc<Database>,
    read_mode: JsValue,
    write_mode: JsValue,
    /// How many records the next call reads.
    count: Rc<Cell<usize>>,
    completion: CompletionListener,
    log_rotation: LogRotation,
    departure: Option<Departure>,
}

impl IndexedDb {
    /// Takes over an open database, and closes it at the end.
    pub fn new(opened: &OpenedDatabase) -> Self {
        let database = Database::new(opened, RECORDS);
        Self {
            log_rotation: opened.new_log_rotation(),
            departure: (database.early_commits == EarlyCommits::Reads).then(Departure::watch),
            database,
            read_mode: "readonly".into(),
            write_mode: "readwrite".into(),
            count: Rc::new(Cell::new(READ_COUNT_INITIAL)),
            completion: CompletionListener::new(),
        }
    }
}

impl Drop for IndexedDb {
    fn drop(&mut self) {
        self.log_rotation.end();
    }
}

/// Returns the range of the records between two keys.
fn range_between(after: Option<&[u8]>, end: &[u8]) -> Result<IdbKeyRange, JsValue> {
    let end = bytes_to_js(end);
    match after {
        Some(key) => IdbKeyRange::bound_with_lower_open_and_upper_open(&bytes_to_js(key), &end, true, true),
        None => IdbKeyRange::upper_bound_with_open(&end, true),
    }
}

/// Requests the first `count` records of a range.
fn request_range(
    records: &IdbObjectStore,
    range: &IdbKeyRange,
    count: usize,
) -> Result<Pending<Result<Vec<Record>, StorageError>>, JsValue> {
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    let keys = request_result(records.get_all_keys_with_key_and_limit(range, count)?);
    let values = request_result(records.get_all_with_key_and_limit(range, count)?);
    Ok(Box::pin(async move {
        let records = Array::from(&keys.await?).into_iter().zip(Array::from(&values.await?));
        Ok(records.map(|(key, value)| (bytes_of(&key), bytes_of(&value))).collect())
    }))
}

/// Requests the last record at or before a key.
fn request_last(records: &IdbObjectStore, upto: &[u8]) -> Result<IdbRequest, JsValue> {
    let range = IdbKeyRange::upper_bound(&bytes_to_js(upto))?;
    records.open_cursor_with_range_and_direction(&range, IdbCursorDirection::Prev)
}

/// Returns the options for a transaction with this durability.
fn durability(level: &str) -> JsValue {
    let options = js_sys::Object::new();
    // Setting a property of a new object cannot fail.
    let _ = Reflect::set(&options, &"durability".into(), &level.into());
    options.into()
}

fn begin_transaction(
    database: &IdbDatabase,
    name: &JsValue,
    mode: &JsValue,
    options: &JsValue,
) -> Result<(RawTransaction, IdbObjectStore), StorageError> {
    let database: &RawDatabase = database.unchecked_ref();
    let raw = database
        .transact(name, mode, options)
        .map_err(|error| storage_error(&error))?;
    let store = raw.object_store(name).map_err(|error| storage_error(&error))?;
    Ok((raw, store))
}

impl Storage for IndexedDb {
    fn kind(&self) -> StorageKind {
        StorageKind::IndexedDb
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        let (after, end) = (after.map(<[u8]>::to_vec), end.to_vec());
        let count = Rc::clone(&self.count);
        let read = self.database.read(&self.read_mode, move |records| {
            request_range(records, &range_between(after.as_deref(), &end)?, count.get())
        });
        let count = Rc::clone(&self.count);
        Box::pin(async move {
            let records = read.await?;
            // Adapts the number of records so that the next call reads about `READ_BYTES`. It at
            // most doubles, because short records may be followed by long ones.
            let read: usize = records.iter().map(|(key, record)| key.len() + record.len()).sum();
            let fitting = (records.len() * READ_BYTES).checked_div(read);
            if let Some(fitting) = fitting.filter(|_| records.len() == count.get()) {
                count.set(fitting.clamp(1, READ_COUNT_MAX.min(2 * count.get())));
            }
            Ok(records)
        })
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        self.log_rotation.on_write();
        self.database.opened.announce_write();
        let connection = match self.database.connected() {
            Ok(connection) => connection,
            Err(error) => return Box::pin(ready(Err(error))),
        };
        let begin = || self.database.begin(&connection, &self.write_mode);
        let bytes = transaction.bytes();
        let write = PendingWrite::begin(begin, transaction, self.database.early_commits == EarlyCommits::All);
        if let (Ok(write), Some(departure)) = (&write, &self.departure) {
            departure.on_write(write.raw());
        }
        let completed = write.map(|writing| self.completion.watch(writing));
        let database = Rc::clone(&self.database);
        Box::pin(async move {
            match connection.wait_for(completed, bytes).await {
                Err(StorageError::Full { .. }) => Err(full_error(&database.opened).await),
                written => written.map_err(|error| database.on_request_failed(&connection, error)),
            }
        })
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(Reader {
            database: Rc::clone(&self.database),
            read_mode: self.read_mode.clone(),
        })
    }

    fn lost(&mut self) -> Pending<StorageError> {
        self.database.lost()
    }
}

/// Reads single records.
#[derive(Debug)]
struct Reader {
    database: Rc<Database>,
    read_mode: JsValue,
}

impl StorageReader for Reader {
    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        let upto = upto.to_vec();
        let read = self.database.read(&self.read_mode, move |records| {
            request_last(records, &upto).map(request_result)
        });
        Box::pin(async move { record_at(read.await?) })
    }

    fn read_range(
        &self,
        first: &[u8],
        upto: &[u8],
        count: usize,
    ) -> Option<Pending<Result<Vec<Record>, StorageError>>> {
        Some(self.read_ahead(first, upto, count))
    }

    fn read_ahead(&self, first: &[u8], upto: &[u8], count: usize) -> Pending<Result<Vec<Record>, StorageError>> {
        // IndexedDB takes a count of 0 for no limit, and refuses an empty range.
        if count == 0 || first >= upto {
            return Box::pin(self.last(first).map_ok(Vec::from_iter));
        }
        let (first, upto) = (first.to_vec(), upto.to_vec());
        self.database.read(&self.read_mode, move |records| {
            let last = request_result(request_last(records, &first)?);
            let range = IdbKeyRange::bound_with_lower_open(&bytes_to_js(&first), &bytes_to_js(&upto), true)?;
            let following = request_range(records, &range, count)?;
            Ok(async move { Ok(record_at(last.await?)?.into_iter().chain(following.await?).collect()) })
        })
    }
}

/// Returns the record of a cursor, which is null if there is none.
fn record_at(cursor: JsValue) -> Result<Option<Record>, StorageError> {
    let cursor = cursor
        .is_object()
        .then(|| cursor.unchecked_into::<IdbCursorWithValue>());
    let record = cursor.map(|cursor| Ok((bytes_of(&cursor.key()?), bytes_of(&cursor.value()?))));
    record.transpose().map_err(|error: JsValue| storage_error(&error))
}

fn bytes_of(value: &JsValue) -> Vec<u8> {
    Uint8Array::new(value).to_vec()
}

fn bytes_to_js(bytes: &[u8]) -> JsValue {
    Uint8Array::from(bytes).into()
}

/// Returns the result of a request. The listeners are added at once, even if the future is polled
/// later.
fn request_result(request: IdbRequest) -> impl Future<Output = Result<JsValue, StorageError>> {
    let (completed, listeners) = first_of(&request, ["success", "error"]);
    async move {
        let _listeners = listeners;
        match completed.await {
            Ok("success") => request.result().map_err(|error| storage_error(&error)),
            _ => Err(request_error(request.error().ok().flatten())),
        }
    }
}

/// Listens to the end of the current write transaction. There is only one at a time, so the
/// closures are created once: creating a function that the browser can call costs as much as a
/// request.
#[derive(Debug)]
struct CompletionListener {
    sender: Rc<RefCell<Option<oneshot::Sender<bool>>>>,
    complete: Closure<dyn FnMut()>,
    abort: Closure<dyn FnMut()>,
    /// The error of the first request that failed, which is why the transaction aborts. After
    /// `commit`, WebKit reports the reason only on that request.
    reason: Rc<RefCell<Option<DomException>>>,
    error: Closure<dyn FnMut(JsValue)>,
    current: Option<RawTransaction>,
}

impl CompletionListener {
    fn new() -> Self {
        let sender = Rc::new(RefCell::new(None::<oneshot::Sender<bool>>));
        let listener = |is_complete| {
            let sender = Rc::clone(&sender);
            Closure::<dyn FnMut()>::new(move || {
                if let Some(sender) = sender.borrow_mut().take() {
                    // Fails only if the receiver was dropped.
                    let _ = sender.send(is_complete);
                }
            })
        };
        let reason = Rc::new(RefCell::new(None::<DomException>));
        let error = {
            let reason = Rc::clone(&reason);
            Closure::<dyn FnMut(JsValue)>::new(move |event| {
                // The remaining requests are aborted as a consequence. Their `AbortError` is not
                // the reason.
                let error = error_of(&event).filter(|error| error.name() != "AbortError");
                if let Some(error) = error {
                    reason.borrow_mut().get_or_insert(error);
                }
            })
        };
        Self {
            complete: listener(true),
            abort: listener(false),
            reason,
            error,
            current: None,
            sender,
        }
    }

    /// Resolves with the result of a transaction. The listeners are set at once, even if the future
    /// is polled later.
    fn watch(&mut self, writing: Rc<PendingWrite>) -> impl Future<Output = Result<(), StorageError>> + use<> {
        let (sender, receiver) = oneshot::channel();
        let raw = writing.raw();
        *self.sender.borrow_mut() = Some(sender);
        *self.reason.borrow_mut() = None;
        self.current = Some(raw.clone());
        raw.set_oncomplete(Some(self.complete.as_ref().unchecked_ref()));
        raw.set_onabort(Some(self.abort.as_ref().unchecked_ref()));
        raw.set_onerror(Some(self.error.as_ref().unchecked_ref()));
        let reason = Rc::clone(&self.reason);
        async move {
            if let Ok(true) = receiver.await {
                writing.on_complete();
                return Ok(());
            }
            Err(match writing.failure() {
                Some(failure) => failure,
                None => {
                    let reason = reason.take().or_else(|| writing.raw().error());
                    request_error(reason)
                }
            })
        }
    }
}

/// Returns the error of the request that an event belongs to.
fn error_of(event: &JsValue) -> Option<DomException> {
    let request = Reflect::get(event, &"target".into()).ok()?;
    request.unchecked_ref::<IdbRequest>().error().ok()?
}

impl Drop for CompletionListener {
    fn drop(&mut self) {
        if let Some(raw) = &self.current {
            raw.set_oncomplete(None);
            raw.set_onabort(None);
            raw.set_onerror(None);
        }
    }
}

/// Converts an exception of the browser.
fn storage_error(error: &JsValue) -> StorageError {
    let name = text_of(error, "name").unwrap_or_default();
    if name == QUOTA_ERROR_NAME {
        let (used, quota) = (None, None);
        return StorageError::Full { used, quota };
    }
    let reason = format!("{name}: {}", message_of(error));
    StorageError::Failed { reason }
}

/// Returns the error of a full storage, with the numbers that the browser reports.
async fn full_error(opened: &OpenedDatabase) -> StorageError {
    let estimate = JsFuture::from(opened.estimate_usage()).await.unwrap_or_default();
    let number = |at| Some(Reflect::get_u32(&estimate, at).ok()?.as_f64()? as u64);
    let (used, quota) = (number(0), number(1));
    StorageError::Full { used, quota }
}

/// Converts the error of a failed request or an aborted transaction.
fn request_error(error: Option<DomException>) -> StorageError {
    match error {
        Some(error) => storage_error(&error),
        None => StorageError::Failed {
            reason: "the browser aborted it without giving a reason".into(),
        },
    }
}
