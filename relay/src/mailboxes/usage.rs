//! The sizes of all mailboxes and the use of each subject, for a storage that cannot be asked for
//! them. These figures exist in memory only. Each change and the sweep update them from the index
//! that they have read or written.
//!
//! After a start, the figures lack the mailboxes that have not been read yet. So until the first
//! sweep has ended, the quotas of subjects and of the relay can be exceeded.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::storage::{Name, Stored, Summary, Totals};

/// The table. A mailbox takes at least two blocks, so the limit for all mailboxes also bounds it:
/// 16 GiB are at most 2 million entries.
#[derive(Debug, Default)]
pub(super) struct Usage(Mutex<Table>);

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
    pub(super) fn of(&self, subject: &str) -> (Stored, Totals) {
        let table = self.lock();
        (table.subjects.get(subject).copied().unwrap_or_default(), table.totals())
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
    }

    /// Records the stored state of a mailbox. The caller holds its lock.
    pub(super) fn set(&self, name: Name, summary: &Summary) -> Totals {
        let mut table = self.lock();
        table.remove(name);
        if summary.bytes > 0 {
            let uses = summary.shares.iter().map(|share| (&share.subject, share.stored()));
            let uses = uses.filter(|(_, stored)| *stored != Stored::default());
            let subjects = uses
                .map(|(subject, stored)| (table.add(subject, stored), stored))
                .collect();
            let size = summary.bytes;
            table.total += size;
            table.mailboxes.insert(name, Entry { size, subjects });
        }
        table.totals()
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn totals(&self) -> Totals {
        Totals {
            mailboxes: self.mailboxes.len() as u64,
            bytes: self.total,
        }
    }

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
