//! The one clock of a cluster: that of the database. A process serves only while its own agrees.

use std::{
    io,
    time::{SystemTime, UNIX_EPOCH},
};

use super::database::{Database, unavailable};

/// By how many seconds the clocks may differ. NTP keeps them within a fraction of one.
const TOLERANCE: f64 = 5.0;

const READ: &str = "SELECT extract(epoch FROM now())::float8, now()::text";

/// Takes back the times that the database has written while its clock was ahead. Right ones are at
/// most a day ahead for garbage, and 30 days for a mailbox.
const REPAIR: &str = "
    WITH ghosts AS (DELETE FROM processes WHERE heartbeat > now() + interval '1 minute'),
    postponed AS (UPDATE garbage SET due = now() + interval '1 day' WHERE due > now() + interval '2 days')
    UPDATE mailboxes SET due = now() WHERE due > now() + interval '31 days'";

/// Fails if this process's clock differs from the database's.
pub(super) async fn check(database: &Database) -> io::Result<()> {
    let before = seconds_now()?;
    let rows = database.query(READ, &[]).await?;
    let after = seconds_now()?;
    let (seconds, text): (f64, &str) = (rows[0].get(0), rows[0].get(1));
    if (before - TOLERANCE..after + TOLERANCE).contains(&seconds) {
        return Ok(());
    }
    let direction = if after > seconds { "ahead of" } else { "behind" };
    let difference = (after - seconds).abs();
    Err(unavailable(format!(
        "its clock shows {text}, and that of this process is {difference:.0} seconds {direction} it; correct the wrong one"
    )))
}

/// Checks the clocks, and ends the effects of an earlier error of the database's.
pub(super) async fn check_and_repair(database: &Database) -> io::Result<()> {
    check(database).await?;
    database.query(REPAIR, &[]).await.map(drop)
}

fn seconds_now() -> io::Result<f64> {
    let time = SystemTime::now().duration_since(UNIX_EPOCH);
    time.map(|time| time.as_secs_f64()).map_err(io::Error::other)
}
