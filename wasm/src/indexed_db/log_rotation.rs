//! Protects the databases of an origin from being deleted by Chromium after the browser was killed
//! during a write.
//!
//! Chromium stores IndexedDB in LevelDB, which appends each change to a log: a header with the
//! length, then the change. If the browser is killed between the two, an incomplete record remains.
//! The next process skips it, as it may, and continues behind it in the same log. The process after
//! that finds invalid data in the middle of the log, treats the database as damaged, and creates an
//! empty one in place of everything that the origin had (google/leveldb, issue 1287). This happens
//! once in one or two hundred kills of a browser that writes without a pause.
//!
//! LevelDB begins a new log, and deletes the old one, when 4 MiB have been written. So a store that
//! writes a lot in a short time sets a mark, and removes it when it pauses. The mark is in a
//! database that all stores of the origin share, as they share the log. A store that is opened and
//! finds a mark writes 4.5 MiB of filler at once, which takes less than a tenth of a second, and
//! deletes it again.
//!
//! Other browsers store databases in other ways, so none of this is done there.

use std::{
    cell::{Cell, RefCell},
    rc::{Rc, Weak},
    time::Duration,
};

use futures_timer::Delay;
use gossipstore_net::storage::StorageError;
use js_sys::{Array, Date, Math, Reflect, Uint8Array};
use wasm_bindgen::{JsCast, JsValue, closure::Closure};
use wasm_bindgen_futures::spawn_local;
use web_sys::{IdbDatabase, IdbObjectStore};

use super::{begin_transaction, durability, opening, request_result, storage_error};

/// The shared database, whose name no store's database can have, and its object store. It contains
/// the marks, each under a random name, and temporarily the filler.
const DATABASE: &str = "gossipstore";
const MARKS: &str = "upkeep";

/// A mark is set after this many writes in a row, each within `BURST_GAP_MS` of the previous one.
/// Occasional writes by a user stay below that, and a kill seldom hits one of them unless the disk
/// is slow.
const BURST_WRITES: u32 = 16;
const BURST_GAP_MS: f64 = 250.0;

/// The pause without writes after which the mark is removed.
const IDLE_AFTER: Duration = Duration::from_millis(1_500);

/// The size of a filler record, and their number: `FILLER_ROUNDS` rounds of `FILLERS_PER_ROUND`
/// records. Together they are a little more than LevelDB needs to begin a new log. Larger records
/// would not help, because Chromium puts them into files of their own.
const FILLER_BYTES: u32 = 32 * 1024;
const FILLERS_PER_ROUND: u32 = 16;
const FILLER_ROUNDS: u32 = 9;

/// Makes LevelDB begin a new log when one store requires it.
#[derive(Debug)]
pub(super) struct LogRotation(Rc<State>);

#[derive(Debug)]
struct State {
    /// `None` until the database is open.
    shared: RefCell<Option<Shared>>,
    mark: String,
    /// The time of the last write, in milliseconds since 1970.
    last_write_ms: Cell<f64>,
    burst_writes: Cell<u32>,
    is_marked: Cell<bool>,
}

/// The database that all stores share.
#[derive(Debug)]
struct Shared {
    database: IdbDatabase,
    /// Closes the database when another tab wants to delete it.
    _on_version_change: Closure<dyn FnMut()>,
}

impl LogRotation {
    /// Returns `None` if this browser does not store databases in LevelDB.
    pub(super) fn begin() -> Option<Self> {
        is_needed().then(|| {
            let state = Rc::new(State {
                shared: RefCell::default(),
                mark: format!("{:x}", (Math::random() * (1_u64 << 52) as f64) as u64),
                last_write_ms: Cell::default(),
                burst_writes: Cell::default(),
                is_marked: Cell::new(false),
            });
            let weak_state = Rc::downgrade(&state);
            spawn_local(async move {
                // A failure leaves the log as it is, which is rarely harmful.
                if let Err(error) = prepare(weak_state).await {
                    tracing::debug!(%error, "could not start a new log");
                }
            });
            Self(state)
        })
    }

    /// Counts a write that is about to begin, and sets the mark if there are many in a row.
    pub(super) fn on_write(&self) {
        let state = &self.0;
        let now = Date::now();
        let is_in_burst = now - state.last_write_ms.replace(now) < BURST_GAP_MS;
        state.burst_writes.set(if is_in_burst {
            state.burst_writes.get().saturating_add(1)
        } else {
            1
        });
        if state.burst_writes.get() >= BURST_WRITES && !state.is_marked.replace(true) {
            state.set_mark();
            spawn_local(renew_mark_until_idle(Rc::downgrade(state)));
        }
    }
}

impl Drop for LogRotation {
    /// Removes the mark, because the store writes nothing more.
    fn drop(&mut self) {
        self.0.clear_mark();
    }
}

/// Opens the database. If it has marks, a store may have been writing when the browser was killed,
/// so the log is replaced.
async fn prepare(state: Weak<State>) -> Result<(), StorageError> {
    let database = opening::open(DATABASE, MARKS).await?.database;
    let Some(state) = state.upgrade() else {
        database.close();
        return Ok(());
    };
    let on_version_change = {
        let database = database.clone();
        Closure::<dyn FnMut()>::new(move || database.close())
    };
    database.set_onversionchange(Some(on_version_change.as_ref().unchecked_ref()));
    *state.shared.borrow_mut() = Some(Shared {
        database,
        _on_version_change: on_version_change,
    });
    let result = state.request("readonly", IdbObjectStore::get_all_keys)?;
    if state.is_marked.get() {
        state.set_mark();
    }
    let marks = Array::from(&request_result(result).await?);
    if marks.length() == 0 {
        return Ok(());
    }
    let filler = Uint8Array::new_with_length(FILLER_BYTES);
    for round in 0..FILLER_ROUNDS {
        let filled = state.request("readwrite", |store| {
            for n in round * FILLERS_PER_ROUND..(round + 1) * FILLERS_PER_ROUND {
                store.put_with_key(&filler, &n.into())?;
            }
            // Requests are answered in order, so this one is answered after the writes.
            store.count()
        })?;
        request_result(filled).await?;
    }
    // Removes all marks, too. Stores that are writing at this moment set theirs again.
    state.request("readwrite", |store| {
        let fillers = (0..FILLER_ROUNDS * FILLERS_PER_ROUND).map(JsValue::from);
        fillers
            .chain(marks.iter())
            .try_for_each(|key| store.delete(&key).map(|_| ()))
    })
}

/// Renews the mark until the store pauses, and then removes it.
async fn renew_mark_until_idle(state: Weak<State>) {
    loop {
        Delay::new(IDLE_AFTER).await;
        let Some(state) = state.upgrade().filter(|state| state.is_marked.get()) else {
            return;
        };
        if Date::now() - state.last_write_ms.get() >= IDLE_AFTER.as_millis() as f64 {
            state.clear_mark();
            return;
        }
        state.set_mark();
    }
}

impl State {
    /// Sets the mark before more is written.
    fn set_mark(&self) {
        // Fails if the database has been closed. Then there is nothing to protect.
        let _ = self.request("readwrite", |store| {
            store.put_with_key(&true.into(), &(&*self.mark).into()).map(|_| ())
        });
    }

    fn clear_mark(&self) {
        if self.is_marked.replace(false) {
            // May fail for the same reason as in `set_mark`.
            let _ = self.request("readwrite", |store| store.delete(&(&*self.mark).into()).map(|_| ()));
        }
    }

    /// Makes a request to the object store, in a transaction of its own. The durability is relaxed:
    /// data that was handed to the operating system survives a killed browser.
    fn request<T>(
        &self,
        mode: &str,
        request: impl FnOnce(&IdbObjectStore) -> Result<T, JsValue>,
    ) -> Result<T, StorageError> {
        let shared = self.shared.borrow();
        let Some(Shared { database, .. }) = &*shared else {
            let reason = "the shared database is not open yet".into();
            return Err(StorageError::Failed { reason });
        };
        let (raw, store) = begin_transaction(database, &MARKS.into(), &mode.into(), &durability("relaxed"))?;
        let result = request(&store).map_err(|error| storage_error(&error));
        raw.end();
        result
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.database.set_onversionchange(None);
        // The browser closes the database when its pending requests are done.
        self.database.close();
    }
}

/// Returns whether this browser stores databases in LevelDB. That is Chromium, the only browser
/// whose events have the property `dataLoss`.
fn is_needed() -> bool {
    let class = Reflect::get(&js_sys::global(), &"IDBVersionChangeEvent".into());
    let prototype = class.and_then(|class| Reflect::get(&class, &"prototype".into()));
    prototype.is_ok_and(|prototype| Reflect::has(&prototype, &"dataLoss".into()).unwrap_or(false))
}
