//! Writes a transaction to a database.
//!
//! A long transaction is requested in chunks, each in a task of its own: the browser copies the
//! data of each request, and copying everything at once would block the page. Until the last chunk
//! is requested, the transaction stays open and blocks others. So a short one, as nearly all are,
//! is requested at once and told to commit.

use std::{
    cell::{OnceCell, RefCell},
    ops::Bound,
    rc::{Rc, Weak},
    sync::Arc,
};

use gossipstore_core::disk::Transaction;
use gossipstore_net::storage::StorageError;
use js_sys::Reflect;
use wasm_bindgen::{JsCast as _, JsValue, closure::Closure};
use web_sys::{IdbObjectStore, IdbRequest};

use super::{RawTransaction, bytes_to_js, storage_error};

/// How many bytes are requested in one task, unless a single record is longer. Takes a few
/// milliseconds.
const CHUNK_BYTES: usize = 1024 * 1024;

/// A request of a few bytes takes as long as copying this many bytes.
const REQUEST_COST_BYTES: usize = 1024;

/// A transaction that has begun. It is aborted if this is dropped before its commit.
#[derive(Debug)]
pub(super) struct PendingWrite {
    transaction: Arc<Transaction>,
    raw: RawTransaction,
    records: IdbObjectStore,
    /// Whether `commit` may be called before the requests have succeeded; see `departure`.
    may_commit_early: bool,
    progress: RefCell<Progress>,
    this: Weak<Self>,
    /// Requests the next chunk when the previous one is done.
    next: OnceCell<Closure<dyn FnMut()>>,
}

/// The progress of the transaction.
#[derive(Debug, Default)]
struct Progress {
    /// The last request of the current chunk, and its key, if more chunks follow.
    last: Option<(IdbRequest, Vec<u8>)>,
    /// Whether the browser has reported the commit.
    is_complete: bool,
    /// The request that adds the guard. It fails if a record exists under the guard's key.
    guard_request: Option<IdbRequest>,
    /// The request that looks for the guard instead, while its result is due.
    guard_lookup: Option<IdbRequest>,
    failure: Option<StorageError>,
}

/// The requests of one task, with their data already converted for the browser: that takes time, so
/// it is done before the transaction begins to block others.
struct Chunk {
    changes: Vec<(JsValue, Option<JsValue>)>,
    /// The last key of this chunk, if more chunks follow.
    upto: Option<Vec<u8>>,
    /// The guard's key and record, in the chunk that adds the guard. Without a record, the guard is
    /// deleted again.
    guard: Option<(JsValue, Option<JsValue>)>,
}

impl PendingWrite {
    pub(super) fn begin(
        begin: impl FnOnce() -> Result<(RawTransaction, IdbObjectStore), StorageError>,
        transaction: Arc<Transaction>,
        may_commit_early: bool,
    ) -> Result<Rc<Self>, StorageError> {
        let first = Chunk::after(None, &transaction);
        // The transaction blocks others until all requests are made, so nothing else is done in
        // between.
        let (raw, records) = begin()?;
        let writing = Rc::new_cyclic(|this| Self {
            transaction,
            raw,
            records,
            may_commit_early,
            progress: RefCell::default(),
            this: Weak::clone(this),
            next: OnceCell::new(),
        });
        match writing.transaction.guard.as_deref() {
            Some(guard) if only_deletes(&writing.transaction) => writing.look_up_guard(guard),
            _ => writing.request(&first),
        }
        Ok(writing)
    }

    pub(super) fn raw(&self) -> &RawTransaction {
        &self.raw
    }

    pub(super) fn on_complete(&self) {
        self.progress.borrow_mut().is_complete = true;
    }

    /// Returns why the transaction was aborted, as far as that is known here.
    pub(super) fn failure(&self) -> Option<StorageError> {
        let progress = &mut *self.progress.borrow_mut();
        // Firefox reports the reason only on the request; the transaction itself only says that it
        // was aborted.
        let guard_request = progress
            .guard_request
            .take()
            .and_then(|guard_request| guard_request.error().ok().flatten());
        let is_superseded = guard_request.is_some_and(|error| error.name() == "ConstraintError");
        let superseded = is_superseded.then_some(StorageError::Superseded);
        superseded.or_else(|| progress.failure.take())
    }

    fn request(&self, chunk: &Chunk) {
        if let Err(error) = self.try_request(chunk) {
            self.abort(storage_error(&error));
        }
    }

    fn abort(&self, failure: StorageError) {
        self.progress.borrow_mut().failure = Some(failure);
        // Fails only if the transaction has already ended.
        let _ = self.raw.abort();
    }

    /// Checks the guard without adding it: above its quota, Chromium refuses every transaction that
    /// adds anything, so no room could be made.
    fn look_up_guard(&self, guard: &[u8]) {
        match self.records.count_with_key(&bytes_to_js(guard)) {
            Ok(request) => {
                self.continue_after(&request);
                self.progress.borrow_mut().guard_lookup = Some(request);
            }
            Err(error) => self.abort(storage_error(&error)),
        }
    }

    fn continue_after(&self, request: &IdbRequest) {
        let next = self.next.get_or_init(|| self.next_chunk_callback());
        request.set_onsuccess(Some(next.as_ref().unchecked_ref()));
    }

    fn request_next(&self) {
        let lookup = self.progress.borrow_mut().guard_lookup.take();
        if lookup.is_some_and(|lookup| lookup.result().is_ok_and(|count| count.is_truthy())) {
            return self.abort(StorageError::Superseded);
        }
        let upto = self.progress.borrow_mut().last.take().map(|(_, upto)| upto);
        self.request(&Chunk::after(upto.as_deref(), &self.transaction));
    }

    fn try_request(&self, chunk: &Chunk) -> Result<(), JsValue> {
        let progress = &mut *self.progress.borrow_mut();
        if let Some((key, None)) = &chunk.guard {
            progress.guard_request = Some(self.records.add_with_key(key, key)?);
            self.records.delete(key)?;
        }
        let mut last = None;
        for (key, change) in &chunk.changes {
            last = Some(match change {
                Some(record) => self.records.put_with_key(record, key)?,
                None => self.records.delete(key)?,
            });
        }
        if let Some((request, upto)) = last.zip(chunk.upto.clone()) {
            self.continue_after(&request);
            progress.last = Some((request, upto));
            return Ok(());
        }
        if let Some((key, Some(record))) = &chunk.guard {
            progress.guard_request = Some(self.records.add_with_key(record, key)?);
        }
        let is_single_chunk = self.next.get().is_none();
        let is_guard_effective =
            aborts_on_error_after_commit() || is_single_chunk && only_last_request_can_fail(&self.transaction);
        if self.may_commit_early && is_guard_effective {
            self.raw.end();
        }
        Ok(())
    }

    fn next_chunk_callback(&self) -> Closure<dyn FnMut()> {
        let this = Weak::clone(&self.this);
        Closure::new(move || {
            if let Some(this) = this.upgrade() {
                this.request_next();
            }
        })
    }
}

impl Drop for PendingWrite {
    fn drop(&mut self) {
        let progress = self.progress.get_mut();
        let last = progress.last.as_ref().map(|(request, _)| request);
        if let Some(request) = last.or(progress.guard_lookup.as_ref()) {
            request.set_onsuccess(None);
        }
        // Nobody waits for the result any longer.
        self.raw.set_oncomplete(None);
        self.raw.set_onabort(None);
        self.raw.set_onerror(None);
        if !progress.is_complete {
            // Otherwise the browser would commit the requests that were made, without the rest, or
            // a transaction that hangs would block the next connection. Fails only if the
            // transaction has already ended, or is being committed.
            let _ = self.raw.abort();
        }
    }
}

impl Chunk {
    /// Returns the chunk that follows a key, or the first chunk.
    fn after(key: Option<&[u8]>, transaction: &Transaction) -> Self {
        let Transaction { changes, guard } = transaction;
        let guard = guard.as_deref();
        let to_js = |bytes: &Option<Vec<u8>>| bytes.as_deref().map(bytes_to_js);
        let mut chunk = Self {
            changes: Vec::new(),
            upto: None,
            guard: None,
        };
        let from = key.map_or(Bound::Unbounded, Bound::Excluded);
        let (mut bytes, mut upto) = (0, None);
        for (key, change) in changes.range::<[u8]>((from, Bound::Unbounded)) {
            if change.is_some() && guard == Some(key) {
                continue;
            }
            bytes += REQUEST_COST_BYTES + change.as_ref().map_or(0, Vec::len);
            if bytes > CHUNK_BYTES && upto.is_some() {
                chunk.upto = upto.map(<[u8]>::to_vec);
                break;
            }
            chunk.changes.push((bytes_to_js(key), to_js(change)));
            upto = Some(&key[..]);
        }
        // A guard whose record stays is added last. A guard without a record is added and deleted
        // again first.
        let includes_guard = match guards_by_record(transaction) {
            true => chunk.upto.is_none(),
            false => key.is_none() && !only_deletes(transaction),
        };
        if let Some(guard) = guard.filter(|_| includes_guard) {
            chunk.guard = Some((bytes_to_js(guard), changes.get(guard).and_then(to_js)));
        }
        chunk
    }
}

fn only_deletes(transaction: &Transaction) -> bool {
    transaction.changes.values().all(Option::is_none)
}

/// Returns whether a record stays under the guard's key afterwards.
fn guards_by_record(transaction: &Transaction) -> bool {
    let guard = transaction.guard.as_ref();
    guard.is_some_and(|guard| matches!(transaction.changes.get(guard), Some(Some(_))))
}

/// Returns whether only the last request can fail, provided that all are made at once.
fn only_last_request_can_fail(transaction: &Transaction) -> bool {
    transaction.guard.is_none() || guards_by_record(transaction)
}

/// Returns whether a transaction aborts if any of its requests fails after `commit` was called, as
/// the standard demands.
///
/// Firefox aborts it only if the last request fails, unless `commit` is called in the handler of
/// another request's result. Otherwise it commits the remaining requests, which the guard should
/// have prevented. So in Firefox the guard is added last. If that is impossible, because no record
/// stays under its key or because the requests are made in chunks, `commit` is not called, and the
/// transaction commits by itself a moment later.
///
/// Firefox is detected by a class that only its engine has. Testing the behaviour itself would take
/// two transactions at each opening.
fn aborts_on_error_after_commit() -> bool {
    !Reflect::has(&js_sys::global(), &"InternalError".into()).unwrap_or(false)
}
