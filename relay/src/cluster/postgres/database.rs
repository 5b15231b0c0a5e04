//! The connections to PostgreSQL, with their settings, timeouts and errors.

use std::{
    error::Error as _,
    fmt, io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use deadpool_postgres::{Manager, Object, Pool, PoolError};
use tokio::time::timeout;
use tokio_postgres::{
    Client, Config, Connection, Row, Socket, config::TargetSessionAttrs, error::SqlState, tls::TlsStream, types::ToSql,
};
use tokio_postgres_rustls::MakeRustlsConnect;

/// Time for a statement, with the wait for a connection. Members wait longer for an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

/// Time for a request of the operator, which may read a row for each subject.
const LONG_TIMEOUT: Duration = Duration::from_secs(120);

/// Time for each host of the URL to accept a connection. After a failover the next one gets its
/// turn within [`TIMEOUT`].
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause before a lost connection is made again.
pub(super) const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// An answer is a promise that a write is durable, whatever the server's default is. The statements
/// rely on a row's condition being checked again after a wait for its lock. The server ends a
/// statement that this side has given up.
const SETTINGS: &str = "-c search_path=gossipstore -c synchronous_commit=on \
    -c default_transaction_isolation=read\\ committed -c statement_timeout=120s -c jit=off";

pub(super) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

/// A pool of connections. Clones share it.
#[derive(Clone)]
pub(super) struct Database {
    config: Arc<Config>,
    tls: MakeRustlsConnect,
    pool: Pool,
    /// While this is false, statements fail at once. Otherwise requests would pile up, each waiting
    /// for its timeout.
    is_available: Arc<AtomicBool>,
}

impl Database {
    /// Parses a URL. It does not connect yet.
    pub(super) fn new(url: &str, connections: usize) -> io::Result<Self> {
        // This client verifies the certificate in each mode that has TLS.
        let url = url.replace("sslmode=verify-full", "sslmode=require");
        let mut config: Config = url
            .parse()
            .map_err(|error| io::Error::other(format!("--database: {}", describe(&error))))?;
        let options = format!("{} {SETTINGS}", config.get_options().unwrap_or_default());
        config
            .options(options)
            .application_name("gossipstore-relay")
            .target_session_attrs(TargetSessionAttrs::ReadWrite)
            .connect_timeout(CONNECT_TIMEOUT);
        // A database without TLS needs no certificates, so their lack is no error here.
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let tls = rustls::ClientConfig::builder().with_root_certificates(roots);
        let tls = MakeRustlsConnect::new(tls.with_no_client_auth());
        Ok(Self {
            pool: pool(&config, &tls, connections),
            config: Arc::new(config),
            tls,
            is_available: Arc::new(true.into()),
        })
    }

    /// Returns the same database with other connections.
    pub(super) fn with_own_pool(&self, connections: usize) -> Self {
        Self {
            pool: pool(&self.config, &self.tls, connections),
            ..self.clone()
        }
    }

    /// Returns the same database with one connection, which is also tried during an outage.
    pub(super) fn probe(&self) -> Self {
        Self {
            is_available: Arc::new(true.into()),
            ..self.with_own_pool(1)
        }
    }

    pub(super) fn is_available(&self) -> bool {
        self.is_available.load(Ordering::Relaxed)
    }

    pub(super) fn set_available(&self, is_available: bool) {
        self.is_available.store(is_available, Ordering::Relaxed);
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
    pub(super) async fn connect(
        &self,
    ) -> io::Result<(Client, Connection<Socket, impl TlsStream + Send + Unpin + use<>>)> {
        within(TIMEOUT, self.config.connect(self.tls.clone())).await
    }

    async fn query_within(&self, time: Duration, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        if !self.is_available() {
            return Err(unavailable("it has missed the last heartbeat"));
        }
        let client = timeout(TIMEOUT, self.pool.get()).await;
        let client = client.map_err(|_| unavailable("no connection in time"))?;
        let client = client.map_err(|error| match error {
            // Whatever the server's reason is, this process cannot use it.
            PoolError::Backend(error) => unavailable(describe(&error)),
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
        .map_err(|_| unavailable("no answer in time"))?;
    result.map_err(|error| {
        let kind = match error.code() {
            Some(&SqlState::DISK_FULL) => io::ErrorKind::StorageFull,
            // The row that a new one refers to has just been deleted.
            Some(&SqlState::FOREIGN_KEY_VIOLATION) => io::ErrorKind::NotFound,
            // Lost connections, a standby, a lack of resources, and a server that stops or starts.
            Some(code)
                if !["08", "25", "53", "57"]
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

pub(super) fn unavailable(reason: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, format!("PostgreSQL: {reason}"))
}

/// Returns a number that no other process chooses.
pub(super) fn random_id() -> io::Result<i64> {
    getrandom::u64().map(u64::cast_signed).map_err(io::Error::other)
}

/// Returns the message of an error with its cause. The details that a server adds are left out,
/// because they quote rows.
fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().into(),
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    }
}

fn pool(config: &Config, tls: &MakeRustlsConnect, connections: usize) -> Pool {
    let builder = Pool::builder(Manager::new(config.clone(), tls.clone())).max_size(connections);
    builder.build().expect("a pool without timeouts needs no runtime")
}
