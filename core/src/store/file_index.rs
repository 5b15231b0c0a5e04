//! The live entries that refer to files. So garbage is found without an event.

use super::{Store, authors::CompactDot, pages::EntrySlot};
use crate::{
    causality::Value,
    files::{FileId, Reference},
    id::Dot,
    ordered::OrderedSet,
};

#[derive(Clone, Debug, Default)]
pub(super) struct FileIndex {
    entries: OrderedSet<(FileId, CompactDot)>,
    /// How often an entry was added or removed.
    changes: u64,
}

/// A live entry that refers to a file.
#[derive(Clone, Copy, Debug)]
pub struct FileEntry<'a> {
    /// The id of the file.
    pub id: FileId,
    /// The file.
    pub file: Reference,
    /// The event that wrote the entry.
    pub dot: Dot,
    /// Whether the entry is hidden, and waits to be deleted.
    pub is_expired: bool,
    /// The value of the entry.
    pub value: &'a Value,
}

impl FileIndex {
    pub(super) fn set(&mut self, entry: &EntrySlot, is_live: bool) {
        let Some(entry) = entry.value.file().map(|file| (file.id(), entry.dot())) else {
            return;
        };
        match is_live {
            true => self.entries.insert(entry),
            false => self.entries.remove(&entry),
        };
        self.changes += 1;
    }
}

impl Store {
    /// Iterates over the entries that refer to files, by their ids. That includes siblings, hidden
    /// entries, and those that the step under way adds or removes, but no deferred values.
    pub fn files(&self) -> impl Iterator<Item = FileEntry<'_>> {
        self.file_index
            .entries
            .iter()
            .filter_map(|entry| self.file_entry(entry))
    }

    /// Returns whether one of [`Self::files`] refers to this file.
    pub fn refers_to(&self, id: &FileId) -> bool {
        self.file(id).is_some()
    }

    /// Returns the file with this id, if one of [`Self::files`] refers to it.
    pub fn file(&self, id: &FileId) -> Option<Reference> {
        self.references_to(id).next().map(|entry| entry.file)
    }

    /// Iterates over those of [`Self::files`] that refer to this file.
    pub fn references_to(&self, id: &FileId) -> impl Iterator<Item = FileEntry<'_>> {
        let entries = self
            .file_index
            .entries
            .range((*id, CompactDot::MIN)..=(*id, CompactDot::MAX));
        entries.filter_map(|entry| self.file_entry(entry))
    }

    /// Returns a number that changes with [`Self::files`]. It is 0 until the first file.
    pub fn files_version(&self) -> u64 {
        self.file_index.changes
    }

    fn file_entry(&self, &(id, dot): &(FileId, CompactDot)) -> Option<FileEntry<'_>> {
        let entry = self.listed(dot).entry;
        Some(FileEntry {
            id,
            file: entry.value.file()?,
            dot: self.authors.dot(dot),
            is_expired: self.is_expired(self.expiries.of(entry)),
            value: entry.value.loaded()?,
        })
    }
}
