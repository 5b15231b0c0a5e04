//! Writes a transaction to a database.
//!
//! A long transaction is requested in pieces, each in a task of its own: the browser copies the
//! data of each request, and copying everything at once would block the page. Until the last piece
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

use super::{Begun, bytes_to_js, failed};

/// How many bytes are requested in one task, unless a single record is longer. Takes a few
/// milliseconds.
const PIECE_BYTES: usize = 1024 * 1024;

/// A request of a few bytes takes as long as copying this many bytes.
const REQUEST_AS_BYTES: usize = 1024;

/// A transaction that has begun. It is aborted if this is dropped before all requests are made.
#[derive(Debug)]
pub(super) struct Writing {
    transaction: Arc<Transaction>,
    begun: Begun,
    records: IdbObjectStore,
    course: RefCell<Course>,
    this: Weak<Self>,
    /// Requests the next piece when the previous one is done.
    next: OnceCell<Closure<dyn FnMut()>>,
}

/// The progress of the transaction.
#[derive(Debug, Default)]
struct Course {
    /// The last request of the current piece, and its key, if more pieces follow.
    last: Option<(IdbRequest, Vec<u8>)>,
    is_asked: bool,
    /// The request that adds the guard. It fails if a record exists under the guard's key.
    guarding: Option<IdbRequest>,
    failure: Option<StorageError>,
}

/// The requests of one task, with their data already converted for the browser: that takes time, so
/// it is done before the transaction begins to block others.
struct Piece {
    changes: Vec<(JsValue, Option<JsValue>)>,
    /// The last key of this piece, if more pieces follow.
    upto: Option<Vec<u8>>,
    /// The guard's key and record, in the piece that adds the guard. Without a record, the guard is
    /// deleted again.
    guard: Option<(JsValue, Option<JsValue>)>,
}

impl Writing {
    pub(super) fn begin(
        begin: impl FnOnce() -> Result<(Begun, IdbObjectStore), StorageError>,
        transaction: Arc<Transaction>,
    ) -> Result<Rc<Self>, StorageError> {
        let first = Piece::behind(None, &transaction);
        // The transaction blocks others until all requests are made, so nothing else is done in
        // between.
        let (begun, records) = begin()?;
        let writing = Rc::new_cyclic(|this| Self {
            transaction,
            begun,
            records,
            course: RefCell::default(),
            this: Weak::clone(this),
            next: OnceCell::new(),
        });
        writing.ask(&first);
        Ok(writing)
    }

    pub(super) fn begun(&self) -> &Begun {
        &self.begun
    }

    /// Returns why the transaction was aborted, as far as that is known here.
    pub(super) fn failure(&self) -> Option<StorageError> {
        let course = &mut *self.course.borrow_mut();
        // Firefox reports the reason only on the request; the transaction itself only says that it
        // was aborted.
        let guarding = course
            .guarding
            .take()
            .and_then(|guarding| guarding.error().ok().flatten());
        let is_superseded = guarding.is_some_and(|error| error.name() == "ConstraintError");
        let superseded = is_superseded.then_some(StorageError::Superseded);
        superseded.or_else(|| course.failure.take())
    }

    fn ask(&self, piece: &Piece) {
        if let Err(error) = self.try_ask(piece) {
            self.course.borrow_mut().failure = Some(failed(&error));
            // Fails only if the transaction has already ended.
            let _ = self.begun.abort();
        }
    }

    fn try_ask(&self, piece: &Piece) -> Result<(), JsValue> {
        let course = &mut *self.course.borrow_mut();
        if let Some((key, None)) = &piece.guard {
            course.guarding = Some(self.records.add_with_key(key, key)?);
            self.records.delete(key)?;
        }
        let mut last = None;
        for (key, change) in &piece.changes {
            last = Some(match change {
                Some(record) => self.records.put_with_key(record, key)?,
                None => self.records.delete(key)?,
            });
        }
        if let Some((request, upto)) = last.zip(piece.upto.clone()) {
            let next = self.next.get_or_init(|| self.go_on());
            request.set_onsuccess(Some(next.as_ref().unchecked_ref()));
            course.last = Some((request, upto));
            return Ok(());
        }
        if let Some((key, Some(record))) = &piece.guard {
            course.guarding = Some(self.records.add_with_key(record, key)?);
        }
        course.is_asked = true;
        if heeds_errors_while_committing() || may_end_heedlessly(&self.transaction) && self.next.get().is_none() {
            self.begun.end();
        }
        Ok(())
    }

    fn go_on(&self) -> Closure<dyn FnMut()> {
        let this = Weak::clone(&self.this);
        Closure::new(move || {
            if let Some(this) = this.upgrade() {
                let last = this.course.borrow_mut().last.take();
                if let Some((_, upto)) = last {
                    this.ask(&Piece::behind(Some(&upto), &this.transaction));
                }
            }
        })
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        let course = self.course.get_mut();
        if let Some((request, _)) = &course.last {
            request.set_onsuccess(None);
        }
        // Nobody waits for the result any longer.
        self.begun.set_oncomplete(None);
        self.begun.set_onabort(None);
        self.begun.set_onerror(None);
        if !course.is_asked {
            // Otherwise the browser would commit the requests that were made, without the rest.
            // Fails only if the transaction has already ended.
            let _ = self.begun.abort();
        }
    }
}

impl Piece {
    /// Returns the piece that follows a key, or the first piece.
    fn behind(key: Option<&[u8]>, transaction: &Transaction) -> Self {
        let Transaction { changes, guard } = transaction;
        let guard = guard.as_deref();
        let to_js = |bytes: &Option<Vec<u8>>| bytes.as_deref().map(bytes_to_js);
        let mut piece = Self {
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
            bytes += REQUEST_AS_BYTES + change.as_ref().map_or(0, Vec::len);
            if bytes > PIECE_BYTES && upto.is_some() {
                piece.upto = upto.map(<[u8]>::to_vec);
                break;
            }
            piece.changes.push((bytes_to_js(key), to_js(change)));
            upto = Some(&key[..]);
        }
        // A guard whose record stays is added last. A guard without a record is added and deleted
        // again first.
        let is_asked = match guards_by_record(transaction) {
            true => piece.upto.is_none(),
            false => key.is_none(),
        };
        if let Some(guard) = guard.filter(|_| is_asked) {
            piece.guard = Some((bytes_to_js(guard), changes.get(guard).and_then(to_js)));
        }
        piece
    }
}

/// Returns whether a record stays under the guard's key afterwards.
fn guards_by_record(transaction: &Transaction) -> bool {
    let guard = transaction.guard.as_ref();
    guard.is_some_and(|guard| matches!(transaction.changes.get(guard), Some(Some(_))))
}

/// Returns whether only the last request can fail, provided that all are made at once.
fn may_end_heedlessly(transaction: &Transaction) -> bool {
    transaction.guard.is_none() || guards_by_record(transaction)
}

/// Returns whether a transaction aborts if any of its requests fails after `commit` was called, as
/// the standard demands.
///
/// Firefox aborts it only if the last request fails, unless `commit` is called in the handler of
/// another request's result. Otherwise it commits the remaining requests, which the guard should
/// have prevented. So in Firefox the guard is added last. If that is impossible, because no record
/// stays under its key or because the requests are made in pieces, `commit` is not called, and the
/// transaction commits by itself a moment later.
///
/// Firefox is detected by a class that only its engine has. Testing the behaviour itself would take
/// two transactions at each opening.
fn heeds_errors_while_committing() -> bool {
    !Reflect::has(&js_sys::global(), &"InternalError".into()).unwrap_or(false)
}
