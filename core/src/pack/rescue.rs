//! Exports everything that is still readable on a damaged disk, as a file for import.
//!
//! If nothing is missing, the entries keep their dots, and the file merges like a backup. Otherwise
//! the version vector would mark the missing entries as deleted, and every member would delete
//! them. Therefore the entries are then written as events of a new author.

use alloc::vec::Vec;
use core::fmt;

use super::Export;
use crate::{
    budget::Budget,
    cache::Limits,
    causality::{Dots, Entry, Frontier, Key, Kind, StoredValue, Value, VersionVector, counter, subtract_ends},
    disk::{DiskEntry, DiskError, DiskReader},
    id::{AuthorId, Dot, StoreId},
    ordered::{OrderedMap, OrderedSet},
    replica::{Config, Replica},
    store::{LoadError, Loader, OwnAuthors, Scan, Store},
    time::Timestamp,
};

/// Reads the records of a disk and skips those that are damaged.
#[derive(Debug)]
pub struct Rescue {
    store: StoreId,
    reader: DiskReader,
    skipped: Vec<SkippedPart>,
}

/// The readable part of a disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rescued {
    /// A file in the format of [`Export`].
    pub file: Vec<u8>,
    /// How many values the file contains.
    pub values: usize,
    /// The parts that are missing from the file. If empty, the file is as good as a backup.
    pub skipped: Vec<SkippedPart>,
}

/// A part of the disk that could not be read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SkippedPart {
    /// A record is damaged or missing.
    Record(DiskError),
    /// A large value of this key, stored as a separate record, is damaged or missing.
    Value(Key),
    /// Storage failed to return the remaining records.
    Rest,
}

impl Rescue {
    /// Starts with no records, for the disk of this store.
    pub fn new(store: StoreId) -> Self {
        Self {
            store,
            reader: DiskReader::lenient(store),
            skipped: Vec::new(),
        }
    }

    /// Takes the next record. Records must come in the order of their keys.
    pub fn push(&mut self, key: &[u8], record: &[u8]) {
        let error = self.reader.push(key, record).err();
        let errors = self.reader.take_skipped().into_iter().chain(error);
        self.skipped.extend(errors.map(SkippedPart::Record));
    }

    /// Reports that the remaining records cannot be read.
    pub fn mark_truncated(&mut self) {
        self.skipped.push(SkippedPart::Rest);
    }

    /// Returns the file after the last readable record, or `None` if there is nothing to rescue.
    /// `seed` must be random bytes that are used for nothing else.
    pub fn finish(mut self, seed: [u8; 32]) -> Option<Rescued> {
        let mut bodies: OrderedMap<Dot, Value> = self.reader.take_bodies().into_iter().collect();
        let contents = self.reader.finish().ok()??;
        let mut skipped = self.skipped;
        skipped.extend(contents.skipped.into_iter().map(SkippedPart::Record));
        let mut entries = Vec::new();
        for DiskEntry { mut entry, .. } in contents.entries {
            if let Some(content_id) = entry.value.loaded().is_none().then(|| entry.value.content_id()) {
                let value = bodies.remove(&entry.dot).map(StoredValue::from);
                match value.filter(|value| value.content_id() == content_id) {
                    Some(value) => entry.value = value,
                    None => {
                        skipped.push(SkippedPart::Value(entry.key));
                        continue;
                    }
                }
            }
            entries.push(entry);
        }
        let config = Config {
            values: Limits::NONE,
            ..Config::new(self.store, seed)
        };
        // With nothing missing, keep dots and version vector, so that the file merges like a
        // backup.
        let empty = || Replica::new(config.clone(), Timestamp::default()).store().clone();
        let intact = skipped
            .is_empty()
            .then(|| fill(empty(), contents.vector, &entries, &contents.records, contents.frontier));
        let store = match intact {
            Some(Ok(store)) => store,
            _ => {
                let mut author = [0; 16];
                author.copy_from_slice(&seed[..16]);
                let entries = reauthor(AuthorId(author), &entries);
                let mut vector = VersionVector::new();
                vector.advance(AuthorId(author), entries.len() as u64);
                fill(empty(), vector, &entries, &[], Frontier::default()).ok()?
            }
        };
        Some(Rescued {
            file: Export::new(self.store, &store, &mut |_| None).finish(),
            values: store.entries(&Scan::default()).count(),
            skipped,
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
    let mut loader = Loader::new(store);
    for entry in entries {
        loader.add_entry(entry, false, &vector)?;
    }
    for (dot, removes) in records {
        loader.add_record(dot, removes, &vector)?;
    }
    loader.check(&mut Budget::unlimited())?;
    loader.finish(vector, frontier, Vec::new(), OwnAuthors::default())
}

/// Rewrites the entries as events of one author. Skips each entry that another entry has
/// superseded: it can reappear if the record of its removal is lost. An author has at most one
/// subtotal under a key, so the subtotals of each counter are replaced by their sum.
fn reauthor(author: AuthorId, entries: &[Entry]) -> Vec<Entry> {
    let superseded: OrderedSet<&Dot> = entries.iter().flat_map(|entry| entry.removes.iter()).collect();
    let live = subtract_ends(entries.iter().filter(|entry| !superseded.contains(&entry.dot)));
    let mut sums: OrderedMap<&Key, counter::Sum> = OrderedMap::new();
    let mut rewritten: Vec<Entry> = Vec::new();
    for entry in &live {
        if entry.kind == Kind::Counter {
            let is_first = !sums.contains_key(&entry.key);
            sums.entry(&entry.key).or_default().add_stored(&entry.value);
            if !is_first {
                continue;
            }
        }
        rewritten.push(Entry {
            dot: Dot::new(author, rewritten.len() as u64 + 1),
            removes: Dots::default(),
            ..entry.clone()
        });
    }
    for entry in rewritten.iter_mut().filter(|entry| entry.kind == Kind::Counter) {
        if let Some(sum) = sums.get(&entry.key) {
            entry.value = counter::encode(sum.get()).into();
        }
    }
    rewritten
}

impl fmt::Display for SkippedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(error) => write!(f, "{error}"),
            Self::Value(key) => write!(f, "a value of \"{key}\" is damaged or missing"),
            Self::Rest => write!(f, "the storage does not return the remaining records"),
        }
    }
}
