//! Reports deletions and damage, in the log and in the metrics.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::{
    metrics::Metrics,
    storage::{Name, ObjectId},
};

/// How many damaged mailboxes are remembered. Beyond that, some are reported again.
const DAMAGED_MAX: usize = 64 * 1024;

#[derive(Debug)]
pub(super) struct Journal {
    metrics: Arc<Metrics>,
    /// The mailboxes whose damage this process has reported.
    damaged: Mutex<HashSet<Name>>,
    /// For some mailboxes, an object that a reply could not read and the index does not mark.
    suspects: Mutex<HashMap<Name, ObjectId>>,
}

/// Some things of one kind that a commit deletes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deletion {
    pub(super) cause: Cause,
    pub(super) count: usize,
    /// The room that they took. `None` for objects that no index has measured.
    pub(super) bytes: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    Expired,
    Evicted,
    Subject,
    TakenDown,
    Erased,
    Garbage,
    Upload,
    Replaced,
    Unused,
    DamagedTable,
    SetAside,
}

impl Journal {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        // An alert watches it, and Prometheus sees no increase in a series that has just begun.
        metrics.count_deletions(Cause::Expired.describe().0, 0);
        Self {
            metrics,
            damaged: Mutex::default(),
            suspects: Mutex::default(),
        }
    }

    /// Reports the first damage in a mailbox. Each of its readers would find it again.
    pub(super) fn report_damage(&self, name: Name, damage: &str) {
        self.report_unusable(
            name,
            format_args!("a mailbox is damaged: {damage}; restore its files from a backup"),
        );
    }

    /// Reports the first reason why a mailbox cannot be used.
    pub(super) fn report_unusable(&self, name: Name, reason: impl std::fmt::Display) {
        let mut damaged = self.damaged.lock().unwrap_or_else(PoisonError::into_inner);
        if damaged.len() == DAMAGED_MAX {
            damaged.clear();
        }
        if damaged.insert(name) {
            self.metrics.damaged_mailboxes.inc();
            tracing::warn!(mailbox = %name, "{reason}");
        }
    }

    /// Leaves an object to the next work on its mailbox, because a reply cannot mark it.
    pub(super) fn note_suspect(&self, name: Name, object: ObjectId) {
        let mut suspects = self.suspects();
        if suspects.len() == DAMAGED_MAX {
            suspects.clear();
        }
        suspects.insert(name, object);
    }

    pub(super) fn has_suspect(&self, name: Name) -> bool {
        self.suspects().contains_key(&name)
    }

    /// Removes the object of [`Self::note_suspect`]. The next reply that needs it notes it again.
    pub(super) fn take_suspect(&self, name: Name) -> Option<ObjectId> {
        self.suspects().remove(&name)
    }

    fn suspects(&self) -> MutexGuard<'_, HashMap<Name, ObjectId>> {
        self.suspects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn report_deletion(&self, name: Name, Deletion { cause, count, bytes }: Deletion) {
        let (kind, things) = cause.describe();
        self.metrics.count_deletions(kind, count);
        match cause {
            // Nearly each edit replaces a pack, and no data goes with it.
            Cause::Replaced => tracing::debug!(mailbox = %name, count, bytes, "deleted {things}"),
            _ => tracing::info!(mailbox = %name, count, bytes, "deleted {things}"),
        }
    }
}

impl Cause {
    /// Returns the label in the metrics, and the words in the log.
    fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Expired => ("expired", "a mailbox that nobody has visited for --mailbox-days"),
            Self::Evicted => (
                "evicted",
                "the mailbox that nobody has visited for longest, to make room",
            ),
            Self::Subject => ("subject", "a mailbox of a subject, for the operator"),
            Self::TakenDown => ("taken_down", "a mailbox that the operator has taken down"),
            Self::Erased => ("erased", "the contents of a mailbox, for an admin of its store"),
            Self::Garbage => ("file", "files that members no longer name"),
            Self::Upload => ("upload", "unfinished uploads"),
            Self::Replaced => ("replaced_pack", "packs that members have replaced"),
            Self::DamagedTable => ("damaged_table", "damaged tables of files that nobody has restored"),
            Self::SetAside => ("damaged_pack", "packs of a damaged mailbox that nobody has restored"),
            Self::Unused => ("unused_object", "objects that no index refers to"),
        }
    }
}
