//! The time by which data expires. The machine's clock alone must not decide that: set months
//! ahead, it would make every mailbox look abandoned.
//!
//! The *confirmed* time has certainly passed. It advances in two ways.
//!
//! 1. While a process runs, by its monotonic clock.
//! 2. At a start, up to the last reading of the previous process, if the machine's clock has had no
//!    jump for [`PROBATION`]. That counts the time in which no process has run.
//!
//! So no process acts on a time that only its own reading supports, and a relay that runs for a
//! minute each day is one day behind.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use super::{index, record::Record};
use crate::{metrics::Metrics, storage::Objects};

const DAY: u64 = 24 * 60 * 60;

/// A clock has jumped if a reading is more than so many seconds after the previous one. A relay
/// may be stopped for a weekend.
const GAP_MAX: u64 = 2 * DAY + DAY / 2;

/// It has also jumped if a reading is more than so many seconds before the previous one.
const SETBACK_MAX: u64 = 60 * 60;

/// Seconds for which a clock has to be steady. The operator has so long to correct a wrong one.
const PROBATION: u64 = 3 * DAY;

#[derive(Debug)]
pub(super) struct Clock(Mutex<Record>);

/// The bounds of the present time, in seconds since 1970. An age is the earliest time minus a stamp
/// of the latest. So a clock that is wrong in either direction makes nothing look older than it is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Now {
    pub(super) earliest: u64,
    pub(super) latest: u64,
    /// Whether the clock has been steady for [`PROBATION`]. Only then a later stamp must be wrong.
    pub(super) is_trusted: bool,
}

impl Clock {
    /// Continues from the record of an earlier process. `reading` is the machine's time.
    pub(super) fn start(mut record: Record, reading: u64) -> Self {
        let previous = record.reading;
        observe(&mut record, reading);
        if reading.saturating_sub(record.steady_since) >= PROBATION {
            record.confirmed = record.confirmed.max(previous.min(reading));
        }
        Self(Mutex::new(record))
    }

    /// Counts the time that has `elapsed` since the last reading, by the monotonic clock.
    pub(super) fn advance(&self, elapsed: Duration, reading: u64) {
        let record = &mut *self.lock();
        observe(record, reading);
        let advanced = record.confirmed.saturating_add(elapsed.as_secs());
        record.confirmed = record.confirmed.max(advanced.min(reading));
    }

    pub(super) fn at(&self, reading: u64) -> Now {
        let Record {
            confirmed,
            steady_since,
            ..
        } = *self.lock();
        Now {
            is_trusted: confirmed.min(reading).saturating_sub(steady_since) >= PROBATION,
            earliest: confirmed.min(reading),
            latest: confirmed.max(reading),
        }
    }

    /// Stores the record for later processes. Blocks.
    pub(super) fn save(&self, storage: &dyn Objects, metrics: &Metrics) {
        let record = self.lock().clone();
        metrics
            .clock_offset
            .set(record.reading.wrapping_sub(record.confirmed).cast_signed());
        // The storage reports its failure. An older record only delays deletions, and a relay with
        // a full disk has to start.
        let _ = storage.write_record(index::encode(&record));
    }

    fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn observe(record: &mut Record, reading: u64) {
    let previous = std::mem::replace(&mut record.reading, reading);
    if !(previous.saturating_sub(SETBACK_MAX)..=previous.saturating_add(GAP_MAX)).contains(&reading) {
        record.steady_since = reading;
        let hours = reading.abs_diff(previous) / 3_600;
        let direction = if reading > previous { "after" } else { "before" };
        tracing::warn!(
            "the clock is {hours} hours {direction} the last time that this relay has seen; check it. Nothing \
             expires because of this jump"
        );
    }
}
