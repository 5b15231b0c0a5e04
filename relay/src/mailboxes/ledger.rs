//! The figures of all mailboxes: from memory for a folder, and from queries for a database.

use std::{collections::HashMap, io, sync::Arc};

use super::{refusal::Refusal, usage::Usage};
use crate::{
    metrics::{self, Metrics},
    storage::{Catalog, Name, Stored, Summary, Totals},
};

/// All calls may block.
#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) catalog: Catalog,
    /// Stays empty with [`Catalog::Queries`].
    pub(super) counted: Usage,
    metrics: Arc<Metrics>,
}

impl Ledger {
    pub(super) fn new(catalog: Catalog, metrics: Arc<Metrics>) -> Self {
        Self {
            catalog,
            counted: Usage::default(),
            metrics,
        }
    }

    /// Returns the use of a subject, and that of everybody.
    pub(super) fn usage(&self, subject: &str) -> io::Result<(Stored, Totals)> {
        match &self.catalog {
            Catalog::Listing(_) => Ok(self.counted.of(subject)),
            Catalog::Queries(queries) => queries.usage(subject).inspect(|(_, totals)| self.publish(*totals)),
        }
    }

    /// Returns the use of at least one subject, or of all, and how many mailboxes it may lack.
    pub(super) fn subjects(&self, only: Option<&str>) -> Result<(HashMap<Arc<str>, Stored>, usize), Refusal> {
        match &self.catalog {
            Catalog::Listing(_) => {
                let unreadable = self.counted.unreadable().ok_or(Refusal::Measuring)?;
                Ok((self.counted.subjects(), unreadable))
            }
            Catalog::Queries(queries) => Ok((queries.subjects(only)?, 0)),
        }
    }

    /// Records the stored state of a mailbox. The caller holds its lock. A database needs no such
    /// call, because it gets the summary with the index.
    pub(super) fn record(&self, name: Name, summary: impl FnOnce() -> Summary) {
        if let Catalog::Listing(_) = self.catalog {
            self.publish(self.counted.set(name, &summary()));
        }
    }

    fn publish(&self, totals: Totals) {
        metrics::set(&self.metrics.mailboxes, totals.mailboxes);
        metrics::set(&self.metrics.mailbox_bytes, totals.bytes);
    }
}
