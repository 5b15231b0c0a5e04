//! The pools of connections to PostgreSQL, with their timeouts and errors.

use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use deadpool::managed::{self, Metrics, Object, Pool, PoolError, RecycleError, RecycleResult};
use deadpool_postgres::ClientWrapper;
use tokio::time::timeout;
use tokio_postgres::{Client, Row, error::SqlState, types::ToSql};

use super::connector::{Connector, OpenConnection, describe};

/// Time for a statement, with the wait for a connection. Members wait longer for an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

/// Time for a request of the operator, which may read a row for each subject.
const LONG_TIMEOUT: Duration = Duration::from_mins(2);

/// The pause before a lost connection is made again.
pub(super) const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// A write that ends only when a synchronous standby has it, and so all earlier ones. It is one row
/// for all processes: while the standby is away, one such write waits for it, and the others time
/// out at the row's lock.
pub(super) const SYNC_STANDBY: &str = "UPDATE relay SET synced = now()";

pub(super) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

/// A pool of connections. Clones share it.
#[derive(Clone)]
pub(super) struct Database {
    pool: Pool<Manager>,
}

#[derive(Clone)]
struct Manager {
    connector: Connector,
    /// The end of the last outage. During one it is `None`, and statements fail at once. Otherwise
    /// requests would pile up, each waiting for its timeout.
    available_since: Arc<Mutex<Option<Instant>>>,
}

impl Database {
    /// Parses a URL. It does not connect yet.
    pub(super) fn new(url: &str, connections: usize) -> io::Result<Self> {
        Ok(Manager::new(Connector::new(url)?).into_pool(connections))
    }

    /// Returns the same database with other connections.
    pub(super) fn with_own_pool(&self, connections: usize) -> Self {
        self.pool.manager().clone().into_pool(connections)
    }

    /// Returns the same database with one connection, which is also tried during an outage.
    pub(super) fn probe(&self) -> Self {
        Manager::new(self.pool.manager().connector.clone()).into_pool(1)
    }

    pub(super) fn is_available(&self) -> bool {
        self.pool.manager().available_since().is_some()
    }

    pub(super) fn set_available(&self, is_available: bool) {
        let since = &self.pool.manager().available_since;
        *since.lock().unwrap_or_else(PoisonError::into_inner) = is_available.then(Instant::now);
    }

    /// Runs one statement as a transaction of its own.
    pub(super) async fn query(&self, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        self.query_within(TIMEOUT, statement, parameters).await
    }

    /// Like [`Self::query`], for a request of the operator.
    pub(super) async fn query_long(&self, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        self.query_within(LONG_TIMEOUT, statement, parameters).await
    }

    /// Opens a connection outside the pool. The caller has to poll it.
    pub(super) async fn connect(&self) -> io::Result<(Client, OpenConnection)> {
        in_time(self.pool.manager().connector.connect()).await
    }

    /// See [`Connector::check_sessions`].
    pub(super) async fn check_sessions(&self) -> io::Result<()> {
        in_time(self.pool.manager().connector.check_sessions()).await
    }

    async fn query_within(&self, time: Duration, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        if !self.is_available() {
            return Err(unavailable("it has missed the last heartbeat"));
        }
        let client = timeout(TIMEOUT, self.pool.get()).await;
        let client = client.map_err(|_| unavailable("no connection in time, or a synchronous standby is away"))?;
        let client = client.map_err(|error| match error {
            // Whatever the server's reason is, this process cannot use it.
            PoolError::Backend(reason) => unavailable(reason),
            error => unavailable(error),
        })?;
        let query = async { client.query(&client.prepare_cached(statement).await?, parameters).await };
        let rows = within(time, query).await;
        if rows.as_ref().is_err_and(crate::storage::is_unavailable) {
            // It may hang, or lead to a former primary.
            drop(Object::take(client));
        }
        rows
    }
}

impl Manager {
    fn new(connector: Connector) -> Self {
        let available_since = Arc::new(Mutex::new(Some(Instant::now())));
        Self {
            connector,
            available_since,
        }
    }

    fn into_pool(self, connections: usize) -> Database {
        let pool = Pool::builder(self).max_size(connections).build();
        Database {
            pool: pool.expect("a pool without timeouts needs no runtime"),
        }
    }

    fn available_since(&self) -> Option<Instant> {
        *self.available_since.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl managed::Manager for Manager {
    type Type = ClientWrapper;
    type Error = String;

    async fn create(&self) -> Result<ClientWrapper, String> {
        let (client, connection) = self.connector.connect().await?;
        // If it fails, so does the next statement.
        let client = ClientWrapper::new(client, tokio::spawn(async { drop(connection.await) }));
        // After a crash, a server shows the commits that were still waiting for its standby. A
        // device takes what it reads for saved, so nothing is read until the standby has those.
        client
            .batch_execute(SYNC_STANDBY)
            .await
            .map_err(|error| describe(&error))?;
        Ok(client)
    }

    /// A connection from before an outage may hang, or lead to a former primary.
    async fn recycle(&self, client: &mut ClientWrapper, metrics: &Metrics) -> RecycleResult<String> {
        let is_current = self.available_since().is_some_and(|since| metrics.created >= since);
        (is_current && !client.is_closed())
            .then_some(())
            .ok_or(RecycleError::message("it is outdated"))
    }
}

/// Leaves out the settings, which have the password.
impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").finish_non_exhaustive()
    }
}

/// Waits for a call of the client, and converts its error.
pub(super) async fn within<T>(
    time: Duration,
    call: impl Future<Output = Result<T, tokio_postgres::Error>>,
) -> io::Result<T> {
    let result = timeout(time, call)
        .await
        .map_err(|_| unavailable("no answer in time, from the server or its synchronous standby"))?;
    result.map_err(|error| {
        let kind = match error.code() {
            Some(&SqlState::DISK_FULL) => io::ErrorKind::StorageFull,
            // The row that a new one refers to has just been deleted.
            Some(&SqlState::FOREIGN_KEY_VIOLATION) => io::ErrorKind::NotFound,
            // Lost connections, a standby, a lack of resources, a lock that is held for too long,
            // and a server that stops or starts.
            Some(code)
                if !["08", "25", "53", "55", "57"]
                    .iter()
                    .any(|class| code.code().starts_with(class)) =>
            {
                io::ErrorKind::Other
            }
            _ => io::ErrorKind::NotConnected,
        };
        io::Error::new(kind, format!("PostgreSQL: {}", describe(&error)))
    })
}

async fn in_time<T>(connecting: impl Future<Output = Result<T, String>>) -> io::Result<T> {
    let connected = timeout(TIMEOUT, connecting).await;
    connected
        .map_err(|_| unavailable("no connection in time"))?
        .map_err(unavailable)
}

pub(super) fn unavailable(reason: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, format!("PostgreSQL: {reason}"))
}

/// Returns a number that no other process chooses.
pub(super) fn random_id() -> io::Result<i64> {
    getrandom::u64().map(u64::cast_signed).map_err(io::Error::other)
}
