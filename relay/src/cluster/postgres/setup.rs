//! Creates and upgrades the tables, and checks that the key and the bucket belong to them.

use std::{
    io,
    time::{Duration, SystemTime},
};

use tokio_postgres::{Client, Transaction};

use super::{
    bucket::Bucket,
    database::{Database, TIMEOUT, random_id, within},
};
use crate::{identity::Identity, mailboxes::ClaimError};

/// Each one only adds to the earlier ones. So a process also runs on the tables of a later release,
/// and two releases can run together.
const MIGRATIONS: [&str; 2] = [include_str!("migrations/1.sql"), include_str!("migrations/2.sql")];

/// The key of the advisory lock that lets one process prepare at a time.
const LOCK: i64 = i64::from_be_bytes(*b"gossipst");

/// The object that names the mark of the bucket's database.
const OWNER_MARK: &str = "database";
const MARK_PREFIX: &str = "database-";

/// The time between the mark of a new database and its row, with room for the clock of the bucket.
const START_TIME: Duration = Duration::from_mins(1);

/// Time for a migration, and for the wait for that of another process.
const MIGRATION_TIMEOUT: Duration = Duration::from_mins(2);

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
    database.check_sessions().await.map_err(with_remedy)?;
    let (mut client, connection) = database.connect().await.map_err(with_remedy)?;
    // It ends when the client is dropped.
    tokio::spawn(connection);
    let transaction = lock(&mut client).await?;
    within(MIGRATION_TIMEOUT, migrate(&transaction)).await?;
    within(MIGRATION_TIMEOUT, transaction.commit()).await?;
    // Without the lock, because other processes must not wait for this one's bucket.
    claim(&client, bucket, identity).await?;
    let transaction = lock(&mut client).await?;
    let relay = within(TIMEOUT, transaction.query_one("SELECT is_importing FROM relay", &[])).await?;
    let is_importing: bool = relay.get(0);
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

/// Begins a transaction that only one process at a time has.
async fn lock(client: &mut Client) -> io::Result<Transaction<'_>> {
    let transaction = within(TIMEOUT, client.transaction()).await?;
    let lock = format!("SET LOCAL lock_timeout = '120s'; SELECT pg_advisory_xact_lock({LOCK})");
    within(MIGRATION_TIMEOUT, transaction.batch_execute(&lock)).await?;
    Ok(transaction)
}

async fn migrate(transaction: &Transaction<'_>) -> Result<(), tokio_postgres::Error> {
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

/// Checks that the key, the database and the bucket belong together, or records that in new ones.
///
/// The database names a mark, which the bucket has from before. The bucket names that mark last. So
/// a start that is interrupted, or runs beside another, leaves nothing that stops the next one.
async fn claim(client: &Client, bucket: &Bucket, identity: &Identity) -> Result<(), ClaimError> {
    const READ: &str = "SELECT owner, mark FROM relay";
    let owner = identity.peer_id().to_string();
    let named = bucket.read_mark(OWNER_MARK).await?;
    bucket.check_missing().await?;
    bucket.check_writing(random_id()?).await?;
    // The bucket of an earlier release has only the mark. A recent one is of a start beside this.
    if named.is_none()
        && within(TIMEOUT, client.query_opt(READ, &[])).await?.is_none()
        && !bucket
            .has_mark_before(MARK_PREFIX, SystemTime::now() - START_TIME)
            .await?
    {
        let mark = format!("{MARK_PREFIX}{:016x}", random_id()?);
        bucket.write_mark(&mark, &mark).await?;
        let insert = "INSERT INTO relay (owner, mark) VALUES ($1, $2) ON CONFLICT DO NOTHING";
        within(TIMEOUT, client.execute(insert, &[&owner, &mark])).await?;
    }
    // With another database, devices would see two relays under one key.
    let other_database = || {
        io::Error::other(
            "the bucket belongs to another database; check --database, or give a new one a new prefix in --bucket",
        )
    };
    let relay = within(TIMEOUT, client.query_opt(READ, &[]))
        .await?
        .ok_or_else(other_database)?;
    if relay.get::<_, &str>(0) != owner {
        return Err(ClaimError::OtherKey(Some(relay.get(0))));
    }
    // With another bucket, this process would miss all objects, and the others those that it adds.
    let mark: &str = relay.get(1);
    if bucket.read_mark(mark).await?.is_none() {
        let message = format!("the bucket lacks the object {mark}, so it is not that of this database; check --bucket");
        return Err(io::Error::other(message).into());
    }
    match named {
        Some(named) if named != mark => Err(other_database().into()),
        Some(_) => Ok(()),
        None => match bucket.write_mark(OWNER_MARK, mark).await {
            // R2 refuses the write if another process has just made it.
            Err(error) if bucket.read_mark(OWNER_MARK).await?.is_none_or(|named| named != mark) => Err(error.into()),
            _ => Ok(()),
        },
    }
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
    let reason = error.to_string();
    let remedy = if reason.contains("not valid for name") {
        "use a name of its certificate in --database, or sslmode=verify-ca if that names no host"
    } else if reason.contains("TLS") {
        "add sslrootcert=<the PEM file of its authority> to --database, or sslmode=disable in a trusted network"
    } else {
        "check --database"
    };
    io::Error::other(format!("{error}; {remedy}"))
}
