//! Snapshots: a consistent copy of a replica in one file.
//!
//! ```text
//! file   = magic (16 bytes), version (1 byte), store (16 bytes),
//!          records in the order of their keys, 0, sum
//! record = varint length of its key (not 0), key, varint length, bytes
//! sum    = BLAKE3 of everything before it (32 bytes)
//! ```
//!
//! The records are those of a disk after a full checkpoint: state, ring, pages and bodies, without
//! a journal.

use alloc::vec::{IntoIter, Vec};
use core::{fmt, iter::Peekable, mem};

use super::{
    INLINE_BYTES_MAX, Sizes, page,
    record::{FIRST_COMMIT, Key as RecordKey},
    ring,
    state::State,
};
use crate::{
    causality::{Entry, Key, Value, ValueRef},
    id::{Dot, StoreId},
    ordered::OrderedMap,
    store::{Scan, Store},
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The first bytes of each file.
const MAGIC: &[u8; 16] = b"GossipStore file";

/// The version of the file around the records. The records have a version of their own.
const VERSION: u8 = 1;

const CHECKSUM_BYTES: usize = 32;

/// The approximate size of an entry beyond its key and value, in bytes.
const ENTRY_OVERHEAD: usize = 32;

/// The reason why a file is not a valid snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SnapshotError {
    /// It is another kind of file.
    WrongFormat,
    /// A newer version of GossipStore has written the file, in this version of the format.
    Version(u8),
    /// The file is damaged or truncated.
    Damaged,
}

/// Writes a snapshot of a replica into a file.
///
/// Taking the snapshot copies no value. The file is written in steps, so that a large store does
/// not keep the caller busy for seconds.
#[derive(Debug)]
pub struct Export {
    /// The entries whose pages are not written yet, in key order.
    entries: Peekable<IntoIter<Entry>>,
    /// The first key of the next page, or `None` if all pages are written.
    next_page: Option<Key>,
    /// Large values. Their records follow the pages.
    bodies: OrderedMap<Dot, Value>,
    file: Vec<u8>,
    hasher: blake3::Hasher,
    hashed_bytes: usize,
}

impl Export {
    /// Takes the snapshot. `value` returns the values that are not in memory.
    pub fn new(id: StoreId, store: &Store, mut value: impl FnMut(&ValueRef) -> Option<Value>) -> Self {
        let mut entries: Vec<Entry> = store.entries(&Scan::default()).map(Entry::from).collect();
        let mut bodies = OrderedMap::new();
        let mut bytes = 0;
        for entry in &mut entries {
            let evicted = ValueRef::of(entry.dot, &entry.key, &entry.value);
            let read = evicted.map_or_else(|| entry.value.loaded().cloned(), |evicted| value(&evicted));
            // A value that is not in the file must be fetched from a peer.
            entry.deferred = read.is_none();
            match read {
                // The page has only the hash and length of a large value. An evicted entry has them
                // already, and hashing many large values for one page would take long.
                Some(large) if large.len() > INLINE_BYTES_MAX => {
                    bodies.insert(entry.dot, large);
                }
                Some(read) => entry.value = read.into(),
                None => {}
            }
            bytes += entry.key.len() + entry.value.len() + ENTRY_OVERHEAD;
        }
        let mut export = Self {
            entries: entries.into_iter().peekable(),
            next_page: Some(Key::new()),
            bodies,
            file: Vec::with_capacity(bytes),
            hasher: blake3::Hasher::new(),
            hashed_bytes: 0,
        };
        export.file.extend(MAGIC);
        export.file.push(VERSION);
        export.file.extend(id.0);
        let state = State {
            vector: store.vector().clone(),
            frontier: store.frontier().clone(),
            forks: store.equivocations().copied().collect(),
            totals: store.totals(),
            ..State::empty(id)
        };
        export.put(RecordKey::State, state.encode());
        if store.records_pushed() > 0 {
            export.put(RecordKey::Ring(FIRST_COMMIT), ring::encode(store.records_since(0)));
        }
        export
    }

    /// Writes about `bytes` bytes, and at least one record. Returns the file when it is complete.
    pub fn step(&mut self, bytes: usize) -> Option<Vec<u8>> {
        let end = self.file.len().saturating_add(bytes);
        let mut is_complete = false;
        while !is_complete && self.file.len() < end {
            is_complete = !self.write_record();
        }
        self.hasher.update(&self.file[self.hashed_bytes..]);
        self.hashed_bytes = self.file.len();
        is_complete.then(|| {
            let checksum = self.hasher.finalize();
            self.file.extend(checksum.as_bytes());
            mem::take(&mut self.file)
        })
    }

    /// Writes the rest of the file and returns it.
    pub fn finish(mut self) -> Vec<u8> {
        self.step(usize::MAX).unwrap_or_default()
    }

    /// Writes the next record, or the mark after the last one. Returns whether there may be another
    /// record.
    fn write_record(&mut self) -> bool {
        if let Some(first) = self.next_page.take() {
            let mut entries = Vec::new();
            let (sizes, mut bytes) = (Sizes::default(), 0);
            while let Some(entry) = self.entries.next_if(|next| {
                // The siblings of one key stay in one page.
                let is_sibling = entries.last().is_some_and(|last: &Entry| last.key == next.key);
                let has_room = entries.len() < sizes.page_entries && bytes < sizes.page_bytes;
                is_sibling || has_room
            }) {
                bytes += page::weight(&entry.as_ref());
                entries.push(entry);
            }
            self.next_page = self.entries.peek().map(|next| next.key.clone());
            let payload = page::encode(self.next_page.as_deref(), entries.iter().map(Entry::as_ref));
            self.put(RecordKey::Page(&first), payload);
            return true;
        }
        if let Some((dot, value)) = self.bodies.pop_first() {
            self.put(RecordKey::Body(dot), value.to_vec());
            return true;
        }
        self.file.varint(0);
        false
    }

    fn put(&mut self, key: RecordKey<'_>, payload: Vec<u8>) {
        let (record, key) = (key.seal(payload), key.bytes());
        self.file.varint(key.len() as u64);
        self.file.extend(key);
        self.file.varint(record.len() as u64);
        self.file.extend(record);
    }
}

/// Reads a file that [`Export`] has written.
#[derive(Debug)]
pub struct Import {
    file: Vec<u8>,
    hasher: blake3::Hasher,
    hashed_bytes: usize,
}

/// A record: its key and its bytes.
pub type Record<'a> = (&'a [u8], &'a [u8]);

impl Import {
    /// Opens the contents of a file.
    ///
    /// # Errors
    /// If it is another kind of file, or has another version.
    pub fn new(file: Vec<u8>) -> Result<Self, SnapshotError> {
        let rest = file.strip_prefix(MAGIC).ok_or(SnapshotError::WrongFormat)?;
        match rest.first() {
            Some(&VERSION) if rest.len() > CHECKSUM_BYTES => {}
            Some(&newer) if newer != VERSION => return Err(SnapshotError::Version(newer)),
            _ => return Err(SnapshotError::Damaged),
        }
        Ok(Self {
            file,
            hasher: blake3::Hasher::new(),
            hashed_bytes: 0,
        })
    }

    /// Adds the next `bytes` bytes to the checksum. Returns whether the whole file is checked.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn check(&mut self, bytes: usize) -> Result<bool, SnapshotError> {
        let length = self.file.len() - CHECKSUM_BYTES;
        let end = self.hashed_bytes.saturating_add(bytes).min(length);
        self.hasher.update(&self.file[self.hashed_bytes..end]);
        self.hashed_bytes = end;
        if end < length {
            return Ok(false);
        }
        if self.hasher.finalize().as_bytes() == &self.file[length..] {
            Ok(true)
        } else {
            Err(SnapshotError::Damaged)
        }
    }

    /// Checks the rest of the file. Returns the store that the file was exported from, and its
    /// records in the order of their keys.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn records(&mut self) -> Result<(StoreId, Vec<Record<'_>>), SnapshotError> {
        self.check(usize::MAX)?;
        let records = &self.file[MAGIC.len() + 1..self.hashed_bytes];
        read(&mut Reader::new(records)).map_err(|_| SnapshotError::Damaged)
    }
}

fn read<'a>(reader: &mut Reader<'a>) -> Result<(StoreId, Vec<Record<'a>>), WireError> {
    let (id, mut records) = (StoreId(reader.array()?), Vec::new());
    loop {
        let length = reader.length("key", usize::MAX)?;
        if length == 0 {
            return Ok((id, records));
        }
        let key = reader.take(length)?;
        let length = reader.length("record", usize::MAX)?;
        records.push((key, reader.take(length)?));
    }
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WrongFormat => write!(f, "the file is not a GossipStore export"),
            Self::Version(version) => write!(
                f,
                "the file has version {version}, and this version of GossipStore supports versions up to {VERSION}; use a newer one"
            ),
            Self::Damaged => write!(f, "the file is damaged or was cut short; use another copy"),
        }
    }
}

impl core::error::Error for SnapshotError {}
