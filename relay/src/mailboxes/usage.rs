//! The sizes of all mailboxes and the use of each subject, so that no request has to scan the
//! storage. These figures exist in memory only. Each change and the sweep update them from the
//! index that they have read or written.
//!
//! After a start, the figures lack the mailboxes that have not been read yet. So until the first
//! sweep has ended, the quotas of subjects and of the relay can be exceeded. The changes of
//! other processes count from the next sweep on.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use super::index::Index;
use crate::{
    metrics::{self, Metrics},
    storage::Name,
};

/// The table. A mailbox takes at least two blocks, so the limit for all mailboxes also bounds it:
/// 16 GiB are at most 2 million entries.
#[derive(Debug)]
pub(super) struct Usage {
    table: Mutex<Table>,
    metrics: Arc<Metrics>,
}

/// The stored amounts of one subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Stored {
    /// Its part of all mailboxes, in bytes.
    pub(crate) bytes: u64,
    /// Those of them that lie in mailboxes of other creators.
    pub(crate) guest_bytes: u64,
    /// The number of mailboxes that it has created.
    pub(crate) mailboxes: u64,
}

#[derive(Debug, Default)]
struct Table {
    mailboxes: HashMap<Name, Entry>,
    subjects: HashMap<Arc<str>, Stored>,
    total: u64,
    /// How many mailboxes the last sweep had to skip. `None` until the first one has ended.
    unreadable: Option<usize>,
}

#[derive(Debug)]
struct Entry {
    size: u64,
    /// The share of the mailbox in the usage of subjects.
    subjects: Box<[(Arc<str>, Stored)]>,
}

impl Usage {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self {
            table: Mutex::default(),
            metrics,
        }
    }

    /// Returns the size of all mailboxes in bytes.
    pub(super) fn total(&self) -> u64 {
        self.lock().total
    }

    pub(super) fn of(&self, subject: &str) -> Stored {
        self.lock().subjects.get(subject).copied().unwrap_or_default()
    }

    pub(super) fn subjects(&self) -> HashMap<Arc<str>, Stored> {
        self.lock().subjects.clone()
    }

    /// Returns the counted mailboxes, by the first bytes of their names.
    pub(super) fn names(&self) -> BTreeMap<u8, HashSet<Name>> {
        let mut names = BTreeMap::<_, HashSet<_>>::new();
        for name in self.lock().mailboxes.keys() {
            names.entry(name.as_bytes()[0]).or_default().insert(*name);
        }
        names
    }

    /// Returns how many mailboxes the figures may lack. `None` until the first sweep has ended.
    pub(super) fn unreadable(&self) -> Option<usize> {
        self.lock().unreadable
    }

    /// Records the end of a sweep.
    pub(super) fn set_measured(&self, unreadable: usize) {
        self.lock().unreadable = Some(unreadable);
        metrics::set(&self.metrics.unreadable_mailboxes, unreadable);
    }

    /// Records the stored state of a mailbox. The caller holds its lock.
    pub(super) fn set(&self, name: Name, index: &Index, size: u64) {
        let mut table = self.lock();
        table.remove(name);
        if size > 0 {
            let charges = index.charges.iter().map(|charge| {
                (
                    &charge.subject,
                    Stored {
                        bytes: charge.bytes,
                        guest_bytes: if charge.subject == index.creator {
                            0
                        } else {
                            charge.bytes
                        },
                        mailboxes: 0,
                    },
                )
            });
            let uses = charges.chain([(
                &index.creator,
                Stored {
                    mailboxes: 1,
                    ..Stored::default()
                },
            )]);
            let uses = uses.filter(|(subject, _)| !subject.is_empty());
            let subjects = uses
                .map(|(subject, stored)| (table.add(subject, stored), stored))
                .collect();
            table.total += size;
            table.mailboxes.insert(name, Entry { size, subjects });
        }
        metrics::set(&self.metrics.mailboxes, table.mailboxes.len());
        metrics::set(&self.metrics.mailbox_bytes, table.total);
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// Adds to the use of a subject. Returns its name, which all its entries share.
    fn add(&mut self, subject: &str, stored: Stored) -> Arc<str> {
        let name = self
            .subjects
            .get_key_value(subject)
            .map_or_else(|| subject.into(), |(name, _)| Arc::clone(name));
        let sum = self.subjects.entry(Arc::clone(&name)).or_default();
        sum.bytes += stored.bytes;
        sum.guest_bytes += stored.guest_bytes;
        sum.mailboxes += stored.mailboxes;
        name
    }

    fn remove(&mut self, name: Name) {
        let Some(entry) = self.mailboxes.remove(&name) else {
            return;
        };
        self.total -= entry.size;
        for (subject, stored) in entry.subjects {
            let Some(sum) = self.subjects.get_mut(&subject) else {
                continue;
            };
            sum.bytes -= stored.bytes;
            sum.guest_bytes -= stored.guest_bytes;
            sum.mailboxes -= stored.mailboxes;
            if *sum == Stored::default() {
                self.subjects.remove(&subject);
            }
        }
    }
}
