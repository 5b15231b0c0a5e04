//! The connection to a database, which the browser may close at any time.
//!
//! It does so when the process that manages its databases ends; on iOS that happens now and then to
//! a page in the background. The data still exists then. So the next read reopens the database, and
//! continues if it is the same one: each database has an identity, the name of an object store that
//! is chosen at random when it is created. A database that was deleted is not created again.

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
use web_sys::{IdbDatabase, IdbObjectStore};

use super::{Begun, durability, failed, opening, started};

const CLOSED: &str = "the browser has closed the database";

/// A database that is reopened when its connection is lost. It is closed when its last user is
/// dropped, because a value may still be read while its store is closed.
pub(super) struct Link {
    name: String,
    identity: String,
    state: RefCell<State>,
    /// Notifies the storage when a connection is lost.
    tell: RefCell<Option<oneshot::Sender<()>>>,
    /// The object stores and options of every transaction.
    stores: JsValue,
    strictly: JsValue,
}

enum State {
    Open(Rc<Connection>),
    Lost,
    /// All users wait for the same attempt to reopen it.
    Opening(Shared<LocalBoxFuture<'static, Result<Rc<Connection>, StorageError>>>),
    Gone(String),
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Connection {
    database: IdbDatabase,
    lose: RefCell<Option<oneshot::Sender<()>>>,
    lost: Shared<oneshot::Receiver<()>>,
    /// Handles that the browser has closed the connection, or that another tab wants to delete the
    /// database and waits for it to be closed.
    _closed: Closure<dyn FnMut()>,
}

impl Connection {
    fn new(database: IdbDatabase, link: Weak<Link>) -> Rc<Self> {
        Rc::new_cyclic(|this: &Weak<Self>| {
            let this = Weak::clone(this);
            let closed = Closure::<dyn FnMut()>::new(move || {
                if let (Some(link), Some(this)) = (link.upgrade(), this.upgrade()) {
                    link.lose(&this);
                }
            });
            database.set_onclose(Some(closed.as_ref().unchecked_ref()));
            database.set_onversionchange(Some(closed.as_ref().unchecked_ref()));
            let (lose, lost) = oneshot::channel();
            Self {
                database,
                lose: RefCell::new(Some(lose)),
                lost: lost.shared(),
                _closed: closed,
            }
        })
    }

    /// Waits for the result of a request. Fails if the connection is lost meanwhile, because some
    /// browsers never answer then.
    pub(super) async fn answer<T>(
        &self,
        asked: Result<impl Future<Output = Result<T, StorageError>>, StorageError>,
    ) -> Result<T, StorageError> {
        match select(pin!(asked?), self.lost.clone()).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => Err(StorageError::Failed { reason: CLOSED.into() }),
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.database.set_onclose(None);
        self.database.set_onversionchange(None);
        self.database.close();
    }
}

impl Link {
    pub(super) fn new(name: String, store: &str, database: IdbDatabase) -> Rc<Self> {
        Rc::new_cyclic(|this| Self {
            name,
            identity: opening::identity(&database),
            state: RefCell::new(State::Open(Connection::new(database, Weak::clone(this)))),
            tell: RefCell::default(),
            stores: store.into(),
            strictly: durability("strict"),
        })
    }

    /// Begins a transaction.
    pub(super) fn begin(
        &self,
        connection: &Connection,
        mode: &JsValue,
    ) -> Result<(Begun, IdbObjectStore), StorageError> {
        started(&connection.database, &self.stores, mode, &self.strictly)
    }

    /// Returns the connection, if it is open.
    pub(super) fn connected(&self) -> Result<Rc<Connection>, StorageError> {
        match &*self.state.borrow() {
            State::Open(connection) => Ok(Rc::clone(connection)),
            State::Lost | State::Opening(_) => Err(StorageError::Disconnected { reason: CLOSED.into() }),
            State::Gone(reason) => Err(StorageError::Gone { reason: reason.clone() }),
        }
    }

    /// Returns the connection. Reopens the database if necessary.
    async fn connect(self: &Rc<Self>) -> Result<Rc<Connection>, StorageError> {
        let opening = match &mut *self.state.borrow_mut() {
            State::Open(connection) => return Ok(Rc::clone(connection)),
            State::Gone(reason) => return Err(StorageError::Gone { reason: reason.clone() }),
            State::Opening(opening) => opening.clone(),
            lost @ State::Lost => {
                let (name, identity) = (self.name.clone(), self.identity.clone());
                let opening = open_again(name, identity, Rc::downgrade(self));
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
                Err(StorageError::Gone { reason }) => State::Gone(reason.clone()),
                Err(_) => State::Lost,
            };
        }
        opened
    }

    /// Closes a connection that is unusable.
    fn lose(&self, lost: &Rc<Connection>) {
        lost.database.close();
        // Dropping the sender notifies the users that wait in `answer`.
        drop(lost.lose.take());
        let state = &mut *self.state.borrow_mut();
        if matches!(state, State::Open(connection) if Rc::ptr_eq(connection, lost)) {
            *state = State::Lost;
            if let Some(tell) = self.tell.take() {
                // Fails only if the receiver was dropped.
                let _ = tell.send(());
            }
        }
    }

    /// Handles a failed request. Browsers report a lost connection by many different errors, and a
    /// new connection is cheap, so every failure closes it.
    pub(super) fn failed(&self, connection: &Rc<Connection>, error: StorageError) -> StorageError {
        match error {
            StorageError::Failed { reason } => {
                self.lose(connection);
                StorageError::Disconnected { reason }
            }
            other => other,
        }
    }

    /// Reads from the database, and tries once more if the connection is lost. If it is open, `ask`
    /// makes its request at once, even if the future is polled later.
    pub(super) fn read<T: 'static, F: Future<Output = Result<T, StorageError>> + 'static>(
        self: &Rc<Self>,
        mode: &JsValue,
        ask: impl Fn(&IdbObjectStore) -> Result<F, JsValue> + 'static,
    ) -> Pending<Result<T, StorageError>> {
        let mode = mode.clone();
        let ask = move |link: &Self, connection: &Connection| -> Result<F, StorageError> {
            let (begun, records) = link.begin(connection, &mode)?;
            let asked = ask(&records).map_err(|error| failed(&error))?;
            begun.end();
            Ok(asked)
        };
        let asked = self.connected().map(|connection| (ask(self, &connection), connection));
        // Keeps the database open until the result has arrived.
        let link = Rc::clone(self);
        Box::pin(async move {
            if let Ok((asked, connection)) = asked {
                match connection.answer(asked).await {
                    Err(error @ StorageError::Failed { .. }) => _ = link.failed(&connection, error),
                    answered => return answered,
                }
            }
            let connection = link.connect().await?;
            let asked = ask(&link, &connection);
            let answered = connection.answer(asked).await;
            answered.map_err(|error| link.failed(&connection, error))
        })
    }

    /// Resolves when the connection is lost and cannot be restored.
    pub(super) fn lost(self: &Rc<Self>) -> Pending<StorageError> {
        let (tell, mut told) = oneshot::channel();
        *self.tell.borrow_mut() = Some(tell);
        let link = Rc::downgrade(self);
        Box::pin(async move {
            while told.await.is_ok()
                && let Some(link) = link.upgrade()
            {
                let next;
                (next, told) = oneshot::channel();
                *link.tell.borrow_mut() = Some(next);
                if let Err(error) = link.connect().await {
                    return error;
                }
            }
            // The storage was dropped, or a later call of `lost` has replaced this one.
            std::future::pending().await
        })
    }
}

async fn open_again(name: String, identity: String, link: Weak<Link>) -> Result<Rc<Connection>, StorageError> {
    let gone = || StorageError::Gone {
        reason: "the database was deleted by the browser or the user".into(),
    };
    match opening::open_existing(&name).await {
        Ok(Some(database)) => {
            let is_same = opening::identity(&database) == identity;
            // The connection is closed when it is dropped.
            let connection = Connection::new(database, link);
            if is_same { Ok(connection) } else { Err(gone()) }
        }
        Ok(None) => Err(gone()),
        Err(full @ StorageError::Full { .. }) => Err(full),
        Err(error) => Err(StorageError::Disconnected {
            reason: format!(
                "the browser cannot reopen the database ({error}); reload the page: all stored data is still there"
            ),
        }),
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("name", &self.name).finish_non_exhaustive()
    }
}
