//! Exports everything that is still readable on a damaged disk, as a file for import.
//!
//! If nothing is missing, the entries keep their dots, and the file merges like a backup. Otherwise
//! the version vector would mark the missing entries as deleted, and every member would delete
//! them. Therefore the entries are then written as events of a new author.

use alloc::vec::Vec;
use core::fmt;

use super::{Config, Replica};
use crate::{
    budget::Budget,
    cache::Limits,
    causality::{Dots, Entry, Frontier, Key, Kind, StoredValue, Value, VersionVector, counter},
    disk::{DiskEntry, DiskError, Export, Reading},
    id::{AuthorId, Dot, StoreId},
    ordered::{OrderedMap, OrderedSet},
    store::{LoadError, Loading, OwnAuthors, Scan, Store},
    time::Timestamp,
};

/// Reads the records of a disk and skips those that are damaged.
#[derive(Debug)]
pub struct Rescue {
    disk: StoreId,
    reading: Reading,
    left_out: Vec<LeftOut>,
}

/// The readable part of a disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rescued {
    /// A file in the format of [`Export`].
    pub file: Vec<u8>,
    /// How many values the file contains.
    pub values: usize,
    /// The parts that are missing from the file. If empty, the file is as good as a backup.
    pub left_out: Vec<LeftOut>,
}

/// A part of the disk that could not be read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LeftOut {
    /// A record is damaged or missing.
    Record(DiskError),
    /// A large value of this key, stored as a separate record, is damaged or missing.
    Value(Key),
    /// Storage failed to return the remaining records.
    Rest,
}

impl Rescue {
    /// Starts with no records, for the disk of this store.
    pub fn new(disk: StoreId) -> Self {
        Self {
            disk,
            reading: Reading::of_damaged(disk),
            left_out: Vec::new(),
        }
    }

    /// Takes the next record. Records must come in the order of their keys.
    pub fn take(&mut self, key: &[u8], record: &[u8]) {
        let error = self.reading.take(key, record).err();
        let passed_over = self.reading.take_left_out().into_iter().chain(error);
        self.left_out.extend(passed_over.map(LeftOut::Record));
    }

    /// Reports that the remaining records cannot be read.
    pub fn cut_short(&mut self) {
        self.left_out.push(LeftOut::Rest);
    }

    /// Returns the file after the last readable record, or `None` if there is nothing to rescue.
    /// `seed` must be random bytes that are used for nothing else.
    pub fn finish(mut self, seed: [u8; 32]) -> Option<Rescued> {
        let mut bodies: OrderedMap<Dot, Value> = self.reading.take_bodies().into_iter().collect();
        let kept = self.reading.finish().ok()??;
        let mut left_out = self.left_out;
        left_out.extend(kept.left_out.into_iter().map(LeftOut::Record));
        let mut entries = Vec::new();
        for DiskEntry { mut entry, .. } in kept.entries {
            if let Some(print) = entry.value.here().is_none().then(|| entry.value.print()) {
                let value = bodies.remove(&entry.dot).map(StoredValue::from);
                match value.filter(|value| value.print() == print) {
                    Some(value) => entry.value = value,
                    None => {
                        left_out.push(LeftOut::Value(entry.key));
                        continue;
                    }
                }
            }
            entries.push(entry);
        }
        let config = Config {
            values: Limits::NONE,
            ..Config::new(self.disk, seed)
        };
        // With nothing missing, keep dots and version vector, so that the file merges like a
        // backup.
        let empty = || Replica::new(config.clone(), Timestamp::default()).store;
        let whole = left_out
            .is_empty()
            .then(|| fill(empty(), kept.vector, &entries, &kept.records, kept.frontier));
        let store = match whole {
            Some(Ok(store)) => store,
            _ => {
                let mut author = [0; 16];
                author.copy_from_slice(&seed[..16]);
                let entries = anew(AuthorId(author), &entries);
                let mut vector = VersionVector::new();
                vector.advance(AuthorId(author), entries.len() as u64);
                fill(empty(), vector, &entries, &[], Frontier::default()).ok()?
            }
        };
        Some(Rescued {
            file: Export::new(self.disk, &store, |_| None).complete(),
            values: store.entries(&Scan::default()).count(),
            left_out,
        })
    }
}

/// Fills an empty store with these entries.
fn fill(
    store: Store,
    vector: VersionVector,
    entries: &[Entry],
    records: &[(Dot, Dots)],
    frontier: Frontier,
) -> Result<Store, LoadError> {
    let mut loading = Loading::new(store);
    for entry in entries {
        loading.entry(entry, false, &vector)?;
    }
    for (dot, removes) in records {
        loading.record(dot, removes, &vector)?;
    }
    loading.check(&mut Budget::unlimited())?;
    loading.finish(vector, frontier, Vec::new(), OwnAuthors::default())
}

/// Rewrites the entries as events of one author. Skips entries that another one has superseded, and
/// sums up the subtotals of each counter.
fn anew(author: AuthorId, entries: &[Entry]) -> Vec<Entry> {
    let superseded: OrderedSet<&Dot> = entries.iter().flat_map(|entry| entry.removes.iter()).collect();
    let mut sums: OrderedMap<&Key, counter::Sum> = OrderedMap::new();
    let mut anew: Vec<Entry> = Vec::new();
    for entry in entries.iter().filter(|entry| !superseded.contains(&entry.dot)) {
        if entry.kind == Kind::Counter {
            let is_first = !sums.contains_key(&entry.key);
            sums.entry(&entry.key).or_default().add_body(&entry.value);
            if !is_first {
                continue;
            }
        }
        anew.push(Entry {
            dot: Dot::new(author, anew.len() as u64 + 1),
            removes: Dots::default(),
            ..entry.clone()
        });
    }
    for entry in anew.iter_mut().filter(|entry| entry.kind == Kind::Counter) {
        if let Some(sum) = sums.get(&entry.key) {
            entry.value = counter::encode(sum.get()).into();
        }
    }
    anew
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(error) => write!(f, "{error}"),
            Self::Value(key) => write!(f, "a value of \"{key}\" is damaged or missing"),
            Self::Rest => write!(f, "the storage does not return the remaining records"),
        }
    }
}
