//! Deletes the objects in the bucket whose day as garbage has passed.

use std::{
    io,
    time::{Duration, SystemTime},
};

use super::{bucket::Bucket, database::Database, storage::array};
use crate::storage::{Name, ObjectId};

const INTERVAL: Duration = Duration::from_mins(1);

/// Other processes skip these rows for an hour. If this one fails, they then take over. Both clocks
/// must agree that the day has passed, because one may have jumped since the last heartbeat.
const CLAIM: &str = "
    UPDATE garbage SET due = now() + interval '1 hour'
    WHERE (name, id) IN (
        SELECT name, id FROM garbage WHERE due <= least(now(), $1) ORDER BY due LIMIT 500 FOR UPDATE SKIP LOCKED
    )
    RETURNING name, id";

const FORGET: &str = "DELETE FROM garbage WHERE (name, id) IN (SELECT * FROM unnest($1::bytea[], $2::bytea[]))";

/// Runs until the task is dropped.
pub(super) async fn collect_regularly(database: Database, bucket: Bucket) {
    loop {
        // An outage of the database is logged once, elsewhere.
        if let Err(error) = collect(&database, &bucket).await
            && database.is_available()
        {
            tracing::warn!(%error, "cannot delete garbage from the bucket; trying again later");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn collect(database: &Database, bucket: &Bucket) -> io::Result<()> {
    loop {
        let rows = database.query(CLAIM, &[&SystemTime::now()]).await?;
        if rows.is_empty() {
            return Ok(());
        }
        let objects = rows
            .iter()
            .map(|row| Ok((Name::from_bytes(array(row, 0)?), ObjectId(array(row, 1)?))));
        bucket.delete(&objects.collect::<io::Result<Vec<_>>>()?).await?;
        let [names, ids] = [0, 1].map(|column| Vec::from_iter(rows.iter().map(|row| row.get::<_, &[u8]>(column))));
        database.query(FORGET, &[&names, &ids]).await?;
    }
}
