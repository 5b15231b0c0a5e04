//! The connection to a database, which the browser may close at any time.
//!
//! It does so when the process that manages its databases ends; on iOS that happens now and then to
//! a page in the background. The data still exists then. So the next read reopens the database, and
//! continues if it is the same one: each database has an identity, the name of an object store that
//! is chosen at random when it is created. A database that was deleted is not created again.
//!
//! A connection on which a request gets no answer counts as lost, too.

use std::{
    cell::RefCell,
    fmt,
    pin::pin,
    rc::{Rc, Weak},
};

use futures::{
    FutureExt as _,
    channel::oneshot,
    future::{Either, LocalBoxFuture, Shared, select},
};
use gossipstore_net::storage::{Pending, StorageError};
use wasm_bindgen::{JsCast as _, JsValue, closure::Closure};
use wasm_bindgen_futures::JsFuture;
use web_sys::{IdbDatabase, IdbObjectStore};

use super::{
    RawTransaction, begin_transaction,
    departure::EarlyCommits,
    durability,
    platform::{OpenedDatabase, Watchdog},
    storage_error,
};

const CLOSED: &str = "the browser has closed the database, or does not answer";

/// A database that is reopened when its connection is lost. It is closed when its last user is
/// dropped, because a value may still be read while its store is closed.
pub(super) struct Database {
    /// The first connection, by which the later ones are made.
    pub(super) opened: OpenedDatabase,
    state: RefCell<State>,
    /// Notifies the storage when a connection is lost.
    loss_sender: RefCell<Option<oneshot::Sender<()>>>,
    /// The object stores and options of every transaction.
    stores: JsValue,
    strict_durability: JsValue,
    pub(super) early_commits: EarlyCommits,
}

enum State {
    Open(Rc<Connection>),
    Lost,
    /// All users wait for the same attempt to reopen it.
    Opening(Shared<LocalBoxFuture<'static, Result<Rc<Connection>, StorageError>>>),
    Gone,
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Connection {
    database: IdbDatabase,
    close_sender: RefCell<Option<oneshot::Sender<()>>>,
    lost: Shared<oneshot::Receiver<()>>,
    watchdog: Watchdog,
    /// Handles that the browser has closed the connection or does not answer, or that another tab
    /// wants to delete the database and waits for it to be closed.
    _on_close: Closure<dyn FnMut()>,
}

impl Connection {
    fn new(opened: &OpenedDatabase, owner: Weak<Database>) -> Rc<Self> {
        let database = opened.database();
        Rc::new_cyclic(|this: &Weak<Self>| {
            let this = Weak::clone(this);
            let on_close = Closure::<dyn FnMut()>::new(move || {
                if let (Some(owner), Some(this)) = (owner.upgrade(), this.upgrade()) {
                    owner.close_connection(&this);
                }
            });
            database.set_onclose(Some(on_close.as_ref().unchecked_ref()));
            database.set_onversionchange(Some(on_close.as_ref().unchecked_ref()));
            let (close_sender, lost) = oneshot::channel();
            Self {
                database,
                close_sender: RefCell::new(Some(close_sender)),
                lost: lost.shared(),
                watchdog: opened.new_watchdog(on_close.as_ref().unchecked_ref()),
                _on_close: on_close,
            }
        })
    }

    /// Waits for the result of a request. Fails if the connection is lost meanwhile, because some
    /// browsers never answer then. `bytes` is the size of a write.
    pub(super) async fn wait_for<T>(
        &self,
        request: Result<impl Future<Output = Result<T, StorageError>>, StorageError>,
        bytes: usize,
    ) -> Result<T, StorageError> {
        let _watch = Watch(&self.watchdog, self.watchdog.begin(bytes));
        match select(pin!(request?), self.lost.clone()).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => Err(StorageError::Failed { reason: CLOSED.into() }),
        }
    }
}

/// A request that the watchdog watches until this is dropped.
struct Watch<'a>(&'a Watchdog, f64);

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.0.end(self.1);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.database.set_onclose(None);
        self.database.set_onversionchange(None);
        self.database.close();
    }
}

impl Database {
    pub(super) fn new(opened: &OpenedDatabase, store: &str) -> Rc<Self> {
        Rc::new_cyclic(|this| Self {
            opened: opened.clone(),
            state: RefCell::new(State::Open(Connection::new(opened, Weak::clone(this)))),
            loss_sender: RefCell::default(),
            stores: store.into(),
            strict_durability: durability("strict"),
            early_commits: EarlyCommits::detect(),
        })
    }

    /// Begins a transaction.
    pub(super) fn begin(
        &self,
        connection: &Connection,
        mode: &JsValue,
    ) -> Result<(RawTransaction, IdbObjectStore), StorageError> {
        begin_transaction(&connection.database, &self.stores, mode, &self.strict_durability)
    }

    /// Returns the connection, if it is open.
    pub(super) fn connected(&self) -> Result<Rc<Connection>, StorageError> {
        match &*self.state.borrow() {
            State::Open(connection) => Ok(Rc::clone(connection)),
            State::Lost | State::Opening(_) => Err(StorageError::Disconnected { reason: CLOSED.into() }),
            State::Gone => Err(StorageError::Gone),
        }
    }

    /// Returns the connection. Reopens the database if necessary.
    async fn connect(self: &Rc<Self>) -> Result<Rc<Connection>, StorageError> {
        let opening = match &mut *self.state.borrow_mut() {
            State::Open(connection) => return Ok(Rc::clone(connection)),
            State::Gone => return Err(StorageError::Gone),
            State::Opening(opening) => opening.clone(),
            lost @ State::Lost => {
                let opened = JsFuture::from(self.opened.reopen());
                let owner = Rc::downgrade(self);
                let opening = opened.map(|opened| to_connection(opened, owner));
                let opening = opening.boxed_local().shared();
                *lost = State::Opening(opening.clone());
                opening
            }
        };
        let opened = opening.await;
        let state = &mut *self.state.borrow_mut();
        if let State::Opening(_) = state {
            *state = match &opened {
                Ok(connection) => State::Open(Rc::clone(connection)),
                Err(StorageError::Gone) => State::Gone,
                Err(_) => State::Lost,
            };
        }
        opened
    }

    /// Closes a connection that is unusable.
    fn close_connection(&self, lost: &Rc<Connection>) {
        lost.database.close();
        // Dropping the sender notifies the users that wait in `wait_for`.
        drop(lost.close_sender.take());
        let state = &mut *self.state.borrow_mut();
        if matches!(state, State::Open(connection) if Rc::ptr_eq(connection, lost)) {
            *state = State::Lost;
            if let Some(loss_sender) = self.loss_sender.take() {
                // Fails only if the receiver was dropped.
                let _ = loss_sender.send(());
            }
        }
    }

    /// Handles a failed request. Browsers report a lost connection by many different errors, and a
    /// new connection is cheap, so every failure closes it.
    pub(super) fn on_request_failed(&self, connection: &Rc<Connection>, error: StorageError) -> StorageError {
        match error {
            StorageError::Failed { reason } => {
                self.close_connection(connection);
                StorageError::Disconnected { reason }
            }
            other => other,
        }
    }

    /// Reads from the database, and tries once more if the connection is lost. If it is open,
    /// `make_request` makes its request at once, even if the future is polled later.
    pub(super) fn read<T: 'static, F: Future<Output = Result<T, StorageError>> + 'static>(
        self: &Rc<Self>,
        mode: &JsValue,
        make_request: impl Fn(&IdbObjectStore) -> Result<F, JsValue> + 'static,
    ) -> Pending<Result<T, StorageError>> {
        let mode = mode.clone();
        let make_request = move |database: &Self, connection: &Connection| -> Result<F, StorageError> {
            let (raw, records) = database.begin(connection, &mode)?;
            let request = make_request(&records).map_err(|error| storage_error(&error))?;
            if database.early_commits != EarlyCommits::None {
                raw.end();
            }
            Ok(request)
        };
        let request = self
            .connected()
            .map(|connection| (make_request(self, &connection), connection));
        // Keeps the database open until the result has arrived.
        let database = Rc::clone(self);
        Box::pin(async move {
            if let Ok((request, connection)) = request {
                match connection.wait_for(request, 0).await {
                    Err(error @ StorageError::Failed { .. }) => _ = database.on_request_failed(&connection, error),
                    result => return result,
                }
            }
            let connection = database.connect().await?;
            let request = make_request(&database, &connection);
            let result = connection.wait_for(request, 0).await;
            result.map_err(|error| database.on_request_failed(&connection, error))
        })
    }

    /// Resolves when the connection is lost and cannot be restored.
    pub(super) fn lost(self: &Rc<Self>) -> Pending<StorageError> {
        let (loss_sender, mut loss_receiver) = oneshot::channel();
        *self.loss_sender.borrow_mut() = Some(loss_sender);
        let database = Rc::downgrade(self);
        Box::pin(async move {
            while loss_receiver.await.is_ok()
                && let Some(database) = database.upgrade()
            {
                let next;
                (next, loss_receiver) = oneshot::channel();
                *database.loss_sender.borrow_mut() = Some(next);
                if let Err(error) = database.connect().await {
                    return error;
                }
            }
            // The storage was dropped, or a later call of `lost` has replaced this one.
            std::future::pending().await
        })
    }
}

fn to_connection(opened: Result<JsValue, JsValue>, owner: Weak<Database>) -> Result<Rc<Connection>, StorageError> {
    match opened.map_err(|error| storage_error(&error)) {
        Ok(opened) if opened.is_undefined() => Err(StorageError::Gone),
        Ok(opened) => Ok(Connection::new(opened.unchecked_ref(), owner)),
        Err(StorageError::Failed { reason }) => Err(StorageError::Disconnected { reason }),
        Err(error) => Err(error),
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").finish_non_exhaustive()
    }
}
