//! Backups: a pack of one segment from the empty vector, without encryption.
//!
//! ```text
//! backup = "GossipStore file", version (1), version of the rows (1), store (16), length of the
//!          index (8), hash of the last chunk (32), the first half of the BLAKE3 hash of all
//!          before (16), pack
//! ```
//!
//! Version 2 lacks the version of the rows.

use alloc::{sync::Arc, vec, vec::Vec};
use core::mem;

use super::{Chunk, PackReader, PackRoot, Recorder, index::shorten};
use crate::{
    budget::Budget,
    causality::{Value, ValueRef, VersionVector},
    id::{Dot, StoreId},
    ordered::OrderedMap,
    replica::Replay,
    rows,
    store::{Scan, Store},
    sync::{Applied, STAGE_BYTES_MAX, STAGED_EVENT_BYTES, Staged},
    wire::{BUNDLE_BYTES, WireError, bytes::Reader},
};

const MAGIC: &[u8; 16] = b"GossipStore file";
const VERSION: u8 = 3;
const OLDEST_VERSION: u8 = 2;
const CHECKSUM_BYTES: usize = 16;
/// The bytes of the head after the versions.
const FIELDS_BYTES: usize = 16 + 8 + 32 + CHECKSUM_BYTES;
const HEAD_BYTES: usize = MAGIC.len() + 2 + FIELDS_BYTES;

/// How many events one step of an export looks at: a few milliseconds of work.
const EVENTS_PER_STEP: usize = 4_000;

/// The reason why a file is not a valid backup.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// It is another kind of file.
    #[error("the file is not a GossipStore export")]
    WrongFormat,
    /// The file has this other version of the format.
    #[error(
        "the file has version {0}, and this GossipStore reads versions {OLDEST_VERSION} to {VERSION}; use {age} one",
        age = if *.0 > VERSION { "a newer" } else { "an older" }
    )]
    Version(u8),
    /// The file has rows of this later version.
    #[error(
        "the file has rows of version {0}, and this GossipStore reads them up to version {present}; use a newer one",
        present = rows::VERSION
    )]
    RowVersion(u8),
    /// The file is damaged or truncated.
    #[error("the file is damaged or was cut short; use another copy")]
    Damaged,
}

/// Writes a backup in steps, so that a large store does not keep the caller busy for seconds.
#[derive(Debug)]
pub struct Export {
    id: StoreId,
    /// A snapshot, which shares its values with the original.
    store: Store,
    evicted: OrderedMap<Dot, Value>,
    /// The lowest version that reads its rows.
    rows_version: u8,
    recorder: Recorder,
    file: Vec<u8>,
}

/// Reads a backup in steps.
#[derive(Debug)]
pub struct Import {
    id: StoreId,
    file: Vec<u8>,
    head_bytes: usize,
    is_pruned: bool,
    reader: PackReader,
    staged: Staged,
}

/// A backup whose bytes are intact.
#[derive(Clone, Debug)]
pub struct Backup {
    /// The store that it was exported from.
    pub store: StoreId,
    /// Whether it has pruned rows, which only a store may take whose log allows pruning.
    pub is_pruned: bool,
    /// Its events, for [`Input::Replay`](crate::replica::Input::Replay).
    pub replay: Replay,
}

impl Export {
    /// Returns whether an import could stage the backup of a store, which it does as a whole.
    pub fn fits(store: &Store) -> bool {
        // Nearly every event has removed at most one dot. The sixteenth is for those with more.
        let overhead = store.entry_count() as u64 * (STAGED_EVENT_BYTES + size_of::<Dot>()) as u64;
        store.size() + overhead <= STAGE_BYTES_MAX as u64 / 16 * 15
    }

    /// Takes the snapshot. `value` returns the values that are not in memory.
    pub fn new(id: StoreId, store: &Store, value: &mut dyn FnMut(&ValueRef) -> Option<Value>) -> Self {
        // If all values are in memory, `take_while` skips the pass over the entries.
        let entries = store.entries(&Scan::default()).take_while(|_| !store.is_fully_loaded());
        let evicted =
            entries.filter_map(|entry| Some((entry.dot, value(&ValueRef::of(entry.dot, entry.key, entry.value)?)?)));
        let evicted: OrderedMap<Dot, Value> = evicted.collect();
        let is_pruned =
            rows::has_pruned_rows(store) || evicted.values().any(|value| rows::is_pruned(&value.clone().into()));
        Self {
            id,
            store: store.clone(),
            evicted,
            rows_version: if is_pruned {
                rows::VERSION
            } else {
                rows::UNPRUNED_VERSION
            },
            recorder: Recorder::new(None, Arc::default(), store, BUNDLE_BYTES),
            file: vec![0; HEAD_BYTES],
        }
    }

    /// Does some milliseconds of work. Returns the file when it is complete.
    pub fn step(&mut self) -> Option<Vec<u8>> {
        let recorded = self.recorder.step(&self.store, &mut Budget::of(EVENTS_PER_STEP));
        let loads = self.recorder.take_loads().into_iter();
        self.recorder.supply(
            loads
                .map(|load| (load.dot, self.evicted.get(&load.dot).cloned()))
                .collect(),
        );
        self.file.append(&mut self.recorder.take());
        let PackRoot { index_length, hash, .. } = recorded?.root;
        let mut head = [
            &MAGIC[..],
            &[VERSION, self.rows_version],
            &self.id.0,
            &index_length.to_le_bytes(),
            &hash,
        ]
        .concat();
        head.extend(shorten(blake3::hash(&head).as_bytes()));
        self.file[..HEAD_BYTES].copy_from_slice(&head);
        Some(mem::take(&mut self.file))
    }

    /// Writes the rest of the file and returns it.
    pub fn finish(mut self) -> Vec<u8> {
        loop {
            if let Some(file) = self.step() {
                return file;
            }
        }
    }
}

impl Import {
    /// Opens the contents of a file.
    ///
    /// # Errors
    /// If it is another kind of file, has another version, or is damaged.
    pub fn new(file: Vec<u8>) -> Result<Self, BackupError> {
        let head_bytes = match *file.strip_prefix(MAGIC).ok_or(BackupError::WrongFormat)? {
            [VERSION, rows, ..] if rows > rows::VERSION => return Err(BackupError::RowVersion(rows)),
            [VERSION, ..] | [] => HEAD_BYTES,
            [OLDEST_VERSION, ..] => HEAD_BYTES - 1,
            [other, ..] => return Err(BackupError::Version(other)),
        };
        Self::read_head(file, head_bytes).map_err(|_| BackupError::Damaged)
    }

    /// Verifies and decodes the next chunk. Returns the backup after the last.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn step(&mut self) -> Result<Option<Backup>, BackupError> {
        let span = self.reader.next_span(None, 0).ok_or(BackupError::Damaged)?;
        let bytes = &self.file[self.head_bytes + span.bytes.start as usize..];
        match self.reader.read_chunk(&span, bytes, span.chunks.start) {
            Ok(Chunk::Bundle { bundle, .. }) => {
                // The target replica is not known here, so stage the whole bundle: the empty vector
                // covers no event, and with `usize::MAX` no value is deferred.
                let applied = Applied {
                    vector: &VersionVector::new(),
                    lacks_value: &|_| false,
                };
                let staged = self.staged.add_bundle(bundle, applied, usize::MAX);
                staged.map(|_| None).map_err(|_| BackupError::Damaged)
            }
            // A backup has one session, which must be its last chunk.
            Ok(Chunk::Session(recording)) if self.reader.next_span(None, 0).is_none() => Ok(Some(Backup {
                store: self.id,
                is_pruned: self.is_pruned,
                replay: Replay::Backup(recording, mem::take(&mut self.staged)),
            })),
            _ => Err(BackupError::Damaged),
        }
    }

    /// Reads the rest of the file.
    ///
    /// # Errors
    /// If it is damaged.
    pub fn finish(mut self) -> Result<Backup, BackupError> {
        loop {
            if let Some(backup) = self.step()? {
                return Ok(backup);
            }
        }
    }

    fn read_head(file: Vec<u8>, head_bytes: usize) -> Result<Self, WireError> {
        let (head, pack) = file.split_at_checked(head_bytes).ok_or(WireError::Truncated)?;
        let mut fields = Reader::new(&head[head_bytes - FIELDS_BYTES..]);
        let id = StoreId(fields.array()?);
        let root = PackRoot {
            length: pack.len() as u64,
            index_length: u64::from_le_bytes(fields.array()?),
            hash: fields.array()?,
        };
        if fields.rest() != shorten(blake3::hash(&head[..head_bytes - CHECKSUM_BYTES]).as_bytes()) {
            return Err(WireError::OutOfRange("checksum"));
        }
        let mut reader = PackReader::new(None, root, Arc::default(), &VersionVector::new())?;
        reader.read_index(&pack[reader.index_range().start as usize..])?;
        let is_pruned = head_bytes == HEAD_BYTES && head[MAGIC.len() + 1] > rows::UNPRUNED_VERSION;
        Ok(Self {
            id,
            file,
            is_pruned,
            head_bytes,
            reader,
            staged: Staged::default(),
        })
    }
}
