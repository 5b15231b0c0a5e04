//! Opens connections to PostgreSQL: the choice among several hosts, and the session's settings.

use std::{error::Error as _, io, pin::pin, sync::Arc};

use futures::{
    StreamExt as _,
    future::{Either, select},
    stream::FuturesUnordered,
};
use tokio_postgres::{Client, Config, Connection, SimpleQueryMessage, Socket, tls::MakeTlsConnect};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{database_tls, database_url::DatabaseUrl};

/// An answer is a promise that a write is durable, whatever the server's default is. The statements
/// rely on a row's condition being checked again after a wait for its lock. The timeouts end the
/// statements that this side has given up, which would otherwise use up the server's connections,
/// and the transaction of a frozen process. Each value is written as the server shows it.
const SETTINGS: [(&str, &str); 7] = [
    ("search_path", "gossipstore"),
    ("synchronous_commit", "on"),
    ("default_transaction_isolation", "read committed"),
    ("statement_timeout", "2min"),
    ("lock_timeout", "5s"),
    ("idle_in_transaction_session_timeout", "15s"),
    ("jit", "off"),
];

const NO_SESSION: &str = "a pooler, such as PgBouncer in transaction mode, gives the relay no session of its own; use \
    its session mode, or the address of the server";

/// The caller has to poll it.
pub(super) type OpenConnection = Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

#[derive(Clone)]
pub(super) struct Connector {
    /// One for each host of the URL.
    hosts: Arc<[Config]>,
    tls: MakeRustlsConnect,
}

impl Connector {
    pub(super) fn new(url: &str) -> io::Result<Self> {
        let url = DatabaseUrl::parse(url).map_err(|reason| io::Error::other(format!("--database: {reason}")))?;
        Ok(Self {
            tls: MakeRustlsConnect::new(database_tls::config(&url.tls)?),
            hosts: url.hosts.into(),
        })
    }

    /// Opens a session with [`SETTINGS`]. Poolers refuse or drop those among the options of a
    /// connection, so they are set by a statement, and read back.
    ///
    /// # Errors
    /// The reason of each host.
    pub(super) async fn connect(&self) -> Result<(Client, OpenConnection), String> {
        let mut session = self.open().await?;
        let set = SETTINGS.map(|(name, value)| format!("SET {name} = '{value}'"));
        ask(&mut session, &set.join(";")).await?;
        let shown = ask(
            &mut session,
            &SETTINGS.map(|(name, _)| format!("SHOW {name}")).join(";"),
        )
        .await?;
        match shown == SETTINGS.map(|(_, value)| value) {
            true => Ok(session),
            false => Err(NO_SESSION.into()),
        }
    }

    /// Checks that each connection keeps one process of the server for itself. An idle pooler in
    /// transaction mode would pass the check of the settings.
    pub(super) async fn check_sessions(&self) -> Result<(), String> {
        const PROCESS: &str = "SELECT pg_backend_pid()";
        let mut one = self.open().await?;
        let first = ask(&mut one, PROCESS).await?;
        let other = ask(&mut self.open().await?, PROCESS).await?;
        match first != other && first == ask(&mut one, PROCESS).await? {
            true => Ok(()),
            false => Err(NO_SESSION.into()),
        }
    }

    /// Connects to the host that takes writes. All are tried at once, because a former primary may
    /// accept the connection and then hang.
    async fn open(&self) -> Result<(Client, OpenConnection), String> {
        let mut attempts = FuturesUnordered::from_iter(self.hosts.iter().map(|host| host.connect(self.tls.clone())));
        let mut reasons = Vec::new();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(connected) => return Ok(connected),
                Err(error) => reasons.push(describe(&error)),
            }
        }
        Err(reasons.join("; "))
    }
}

/// Returns the message of an error with its cause. The details that a server adds are left out,
/// because they quote rows.
pub(super) fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().into(),
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    }
}

/// Runs statements without preparing them, and returns the first column of their rows.
async fn ask((client, connection): &mut (Client, OpenConnection), statements: &str) -> Result<Vec<String>, String> {
    let messages = match select(pin!(client.simple_query(statements)), connection).await {
        Either::Left((messages, _)) => messages.map_err(|error| describe(&error))?,
        Either::Right((end, _)) => {
            return Err(end.map_or_else(|error| describe(&error), |()| "connection closed".into()));
        }
    };
    let first_column = |message| match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(String::from),
        _ => None,
    };
    Ok(messages.into_iter().filter_map(first_column).collect())
}
