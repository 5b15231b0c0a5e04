//! Creates and upgrades the tables, and checks that the key and the bucket belong to them.

use std::io;

use tokio_postgres::Transaction;

use super::{
    bucket::Bucket,
    database::{Database, TIMEOUT, random_id, within},
};
use crate::{identity::Identity, mailboxes::ClaimError};

/// Each one only adds to the earlier ones. So a process also runs on the tables of a later release,
/// and two releases can run together.
const MIGRATIONS: [&str; 1] = [include_str!("migrations/1.sql")];

/// The key of the advisory lock that lets one process prepare at a time.
const LOCK: i64 = i64::from_be_bytes(*b"gossipst");

/// Time for a migration, and for the wait for that of another process.
const MIGRATION_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(2);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Purpose {
    Serve,
    /// No process can start from then on, until [`finish_import`].
    Import,
}

pub(super) async fn prepare(
    database: &Database,
    bucket: &Bucket,
    identity: &Identity,
    purpose: Purpose,
) -> Result<(), ClaimError> {
    let (mut client, connection) = database.connect().await.map_err(with_remedy)?;
    // It ends when the client is dropped.
    tokio::spawn(connection);
    let transaction = within(TIMEOUT, client.transaction()).await?;
    within(MIGRATION_TIMEOUT, migrate(&transaction)).await?;
    let is_importing = claim(&transaction, bucket, identity).await?;
    bucket.check_missing().await?;
    match purpose {
        Purpose::Serve if is_importing => {
            return Err(io::Error::other("an import has not finished; run it again, and it continues").into());
        }
        Purpose::Import if !is_importing => begin_import(&transaction).await?,
        Purpose::Serve | Purpose::Import => {}
    }
    Ok(within(MIGRATION_TIMEOUT, transaction.commit()).await?)
}

pub(super) async fn finish_import(database: &Database) -> io::Result<()> {
    database
        .query("UPDATE relay SET is_importing = false", &[])
        .await
        .map(drop)
}

async fn migrate(transaction: &Transaction<'_>) -> Result<(), tokio_postgres::Error> {
    transaction.batch_execute("SET LOCAL lock_timeout = '120s'").await?;
    transaction
        .execute("SELECT pg_advisory_xact_lock($1)", &[&LOCK])
        .await?;
    // `IF NOT EXISTS` would need the right to create, which the user may lack later.
    let missing = "SELECT to_regnamespace('gossipstore') IS NULL, to_regclass('gossipstore.migrations') IS NULL";
    let missing = transaction.query_one(missing, &[]).await?;
    if missing.get(0) {
        transaction.batch_execute("CREATE SCHEMA gossipstore").await?;
    }
    if missing.get(1) {
        transaction
            .batch_execute("CREATE TABLE migrations (number bigint PRIMARY KEY)")
            .await?;
    }
    let applied: i64 = transaction
        .query_one("SELECT count(*) FROM migrations", &[])
        .await?
        .get(0);
    for (number, migration) in (1_i64..).zip(MIGRATIONS).filter(|(number, _)| *number > applied) {
        transaction.batch_execute(migration).await?;
        transaction
            .execute("INSERT INTO migrations VALUES ($1)", &[&number])
            .await?;
        tracing::info!("upgrading the tables to version {number}");
    }
    Ok(())
}

/// Checks the key and the bucket, or records them in a new database. Returns whether an import is
/// unfinished.
async fn claim(transaction: &Transaction<'_>, bucket: &Bucket, identity: &Identity) -> Result<bool, ClaimError> {
    let owner = identity.peer_id().to_string();
    let read = transaction.query_opt("SELECT owner, mark, is_importing FROM relay", &[]);
    let Some(relay) = within(TIMEOUT, read).await? else {
        let mark = format!("database-{:016x}", random_id()?);
        bucket.write_mark(&mark).await?;
        let insert = "INSERT INTO relay (owner, mark) VALUES ($1, $2)";
        within(TIMEOUT, transaction.execute(insert, &[&owner, &mark])).await?;
        return Ok(false);
    };
    if relay.get::<_, &str>(0) != owner {
        return Err(ClaimError::OtherKey(Some(relay.get(0))));
    }
    // With another bucket, this process would miss all objects, and the others those that it adds.
    let mark = relay.get(1);
    if !bucket.has_mark(mark).await? {
        let message = format!("the bucket lacks the object {mark}, so it is not that of this database; check --bucket");
        return Err(io::Error::other(message).into());
    }
    // This shows that the credentials may write.
    bucket.write_mark(mark).await?;
    Ok(relay.get(2))
}

/// A mailbox that devices have used in the cluster must not be replaced by the folder's, nor the
/// other way round. So an import needs an empty cluster that stands still.
async fn begin_import(transaction: &Transaction<'_>) -> io::Result<()> {
    let state = "SELECT EXISTS (SELECT FROM mailboxes),
        EXISTS (SELECT FROM processes WHERE heartbeat > now() - interval '1 minute')";
    let state = within(TIMEOUT, transaction.query_one(state, &[])).await?;
    if state.get(0) {
        return Err(io::Error::other(
            "the database has mailboxes already; an import needs an empty one",
        ));
    } else if state.get(1) {
        return Err(io::Error::other(
            "a process of the cluster has run in the last minute; stop all, and wait",
        ));
    }
    let begin = transaction.batch_execute("UPDATE relay SET is_importing = true");
    within(TIMEOUT, begin).await
}

fn with_remedy(error: io::Error) -> io::Error {
    let remedy = match error.to_string().contains("TLS") {
        true => {
            "add sslrootcert=<the PEM file of its authority> to --database, or sslmode=disable in a trusted network"
        }
        false => "check --database",
    };
    io::Error::other(format!("{error}; {remedy}"))
}
