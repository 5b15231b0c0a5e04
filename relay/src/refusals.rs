//! Counts all refusals, for the metrics and for a summary in the log.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use prometheus_client::metrics::{counter::Counter, family::Family};

/// Interval at which the refusals are logged, if there were any.
pub(crate) const LOG_INTERVAL: Duration = Duration::from_mins(1);

type Totals = Family<[(&'static str, &'static str); 1], Counter>;

/// The counters by the kind of refusal, such as `circuit` or `disk_full`.
#[derive(Debug)]
pub(crate) struct Refusals {
    totals: Totals,
    since_summary: Mutex<BTreeMap<&'static str, u64>>,
}

impl Refusals {
    pub(crate) fn new(totals: Totals) -> Self {
        // Alerts watch these. Prometheus sees no increase in a series that begins with its first
        // event.
        for kind in ["admission", "disk_full", "relay_full"] {
            drop(totals.get_or_create(&[("kind", kind)]));
        }
        Self {
            totals,
            since_summary: Mutex::default(),
        }
    }

    /// Counts a refusal. Returns whether it is the first of its kind since the last summary.
    pub(crate) fn count(&self, kind: &'static str) -> bool {
        self.totals.get_or_create(&[("kind", kind)]).inc();
        let mut counts = self.since_summary();
        let count = counts.entry(kind).or_default();
        *count += 1;
        *count == 1
    }

    /// Logs the refusals since the last summary, if there were any.
    pub(crate) fn log_summary(&self) {
        let counts = mem::take(&mut *self.since_summary());
        let parts = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}")));
        if !parts.is_empty() {
            tracing::info!("refused in the last minute: {}", parts.join(", "));
        }
    }

    fn since_summary(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        self.since_summary.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
