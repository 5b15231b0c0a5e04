//! Shares the daily traffic of subjects. Each process limits it by its own token buckets, and
//! regularly adds what they have given out to those in the database, whose state they then adopt.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, PoisonError},
    time::{Duration, Instant},
};

use tokio_postgres::Row;

use super::database::Database;
use crate::admission::{Accounts, Admission};

/// A subject can exceed its limit by what it moves in this time at each process.
const INTERVAL: Duration = Duration::from_secs(5);

/// Full buckets are deleted at each so many turns.
const TURNS_PER_CLEANUP: u64 = 120;

/// All processes lock the rows in the same order, so that none waits for another in a circle. No
/// time has passed since a `counted_at` in the future, whose clock was wrong.
const ADD: &str = "
    INSERT INTO traffic AS old (subject, full_at, counted_at)
    SELECT subject, now() + make_interval(secs => seconds), now()
    FROM unnest($1::text[], $2::float8[]) AS used (subject, seconds) ORDER BY subject
    ON CONFLICT (subject) DO UPDATE SET counted_at = now(),
        full_at = excluded.full_at + greatest(old.full_at - greatest(old.counted_at, now()), interval '0')
    RETURNING subject, extract(epoch FROM full_at - now())::float8";

const READ: &str = "
    SELECT subject, extract(epoch FROM full_at - greatest(counted_at, now()))::float8 FROM traffic
    WHERE full_at > now() AND ($1::text IS NULL OR subject = $1)";

const CLEAN_UP: &str = "
    DELETE FROM traffic WHERE subject IN (SELECT subject FROM traffic WHERE full_at < now() FOR UPDATE SKIP LOCKED)";

/// Runs until the task is dropped.
pub(super) async fn share_regularly(database: Database, admission: Arc<Admission>) {
    let Some(accounts) = admission.accounts() else { return };
    for turn in (1..=TURNS_PER_CLEANUP).cycle() {
        tokio::time::sleep(INTERVAL).await;
        // Without the database, the traffic waits in the buckets of this process.
        if database.is_available()
            && let Err(error) = share(&database, accounts, turn == TURNS_PER_CLEANUP).await
        {
            tracing::warn!(%error, "the last seconds of traffic may count only at this process");
        }
    }
}

/// Returns the time until the bucket of a subject is full, or that of each.
pub(super) async fn read(database: Database, only: Option<String>) -> io::Result<Vec<(String, Duration)>> {
    let rows = database.query_long(READ, &[&only]).await?;
    Ok(rows.iter().map(|row| (row.get(0), until_full(row))).collect())
}

async fn share(database: &Database, accounts: &Accounts, cleans_up: bool) -> io::Result<()> {
    let mut active = BTreeMap::new();
    for account in accounts.all() {
        let used = account
            .traffic
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take_unshared();
        if !used.is_zero() {
            active.insert(Arc::clone(&account.subject), (account, used.as_secs_f64()));
        }
    }
    if !active.is_empty() {
        let subjects = Vec::from_iter(active.keys().map(|subject| &**subject));
        let seconds = Vec::from_iter(active.values().map(|(_, seconds)| *seconds));
        for row in database.query(ADD, &[&subjects, &seconds]).await? {
            if let Some((account, _)) = active.get(row.get::<_, &str>(0)) {
                let mut traffic = account.traffic.lock().unwrap_or_else(PoisonError::into_inner);
                traffic.adopt(until_full(&row), Instant::now());
            }
        }
    }
    if cleans_up {
        database.query(CLEAN_UP, &[]).await?;
    }
    Ok(())
}

fn until_full(row: &Row) -> Duration {
    Duration::try_from_secs_f64(row.get(1)).unwrap_or_default()
}
