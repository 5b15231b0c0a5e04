//! The records of files: the buckets of the catalog, and the parts. Also the lists of mailboxes.
//!
//! They are written in transactions of their own, so a disk that has no room for a file still takes
//! small writes. A part has no checksum, because each reader checks its hash.

use alloc::{format, string::String, vec::Vec};

use super::record::{Key, Transaction, unseal};
use crate::{
    files::{Catalog, FileId, Update},
    time::Timestamp,
};

/// A kind of numbered lists that stay on this device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LocalKind {
    /// The buckets of [`SearchTexts`](crate::rows::SearchTexts).
    Texts,
    /// The log of marks, whose records only the npm package reads.
    Marks,
}

impl LocalKind {
    /// Returns the name of a list.
    pub fn name(self, number: u32) -> String {
        let kind = match self {
            Self::Texts => "texts",
            Self::Marks => "marks",
        };
        format!("\x01{kind}{number:08x}")
    }
}

/// Updates of files for one transaction.
#[derive(Debug, Default)]
pub struct FileRecords {
    updates: Vec<Update>,
    /// The bytes of the parts, or nothing for an update that has none.
    parts: Vec<Vec<u8>>,
    lists: Transaction,
}

impl FileRecords {
    /// Returns the key of a part's record, which contains only its bytes.
    pub fn part_key(id: FileId, part: u32) -> Vec<u8> {
        Key::Part(id, part).bytes()
    }

    /// Returns the key of a list's record.
    pub fn list_key(name: &str) -> Vec<u8> {
        Key::List(name).bytes()
    }

    /// Returns the bytes in a record, if it is the undamaged list of this name.
    pub fn read_list<'a>(name: &str, record: &'a [u8]) -> Option<&'a [u8]> {
        unseal(&Self::list_key(name), record, Key::List(name).name()).ok()
    }

    /// Replaces the list of this name.
    pub fn set_list(&mut self, name: &str, bytes: Vec<u8>) {
        self.lists.put(Key::List(name), bytes);
    }

    /// Takes back the replacement of a list.
    pub fn unset_list(&mut self, name: &str) {
        self.lists.changes.remove(&Self::list_key(name));
    }

    /// Adds the deletion of all parts of a file to a transaction.
    pub fn delete_parts(transaction: &mut Transaction, catalog: &Catalog, id: FileId) {
        let parts = catalog.get(&id).map_or(0, |record| record.part_count());
        (0..parts).for_each(|part| transaction.delete(Key::Part(id, part)));
    }

    /// Adds an update, with the bytes of its part if it has one.
    pub fn push(&mut self, update: Update, bytes: Vec<u8>) {
        self.updates.push(update);
        self.parts.push(bytes);
    }

    /// Returns whether there is no update.
    pub fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    /// Returns the transaction, without a guard, and the updates to apply to the catalog when it
    /// has succeeded.
    pub fn plan(self, catalog: &mut Catalog, now: Timestamp) -> (Transaction, Vec<Update>) {
        let mut transaction = self.lists;
        for (update, bytes) in self.updates.iter().zip(self.parts) {
            match update {
                Update::Add(file, part) | Update::Cache(file, part) => {
                    transaction.put_sealed(Key::Part(file.id(), *part), bytes);
                }
                Update::Remove(id) => Self::delete_parts(&mut transaction, catalog, *id),
                Update::Note(..) => {}
            }
        }
        for (number, bucket) in catalog.take_buckets(&self.updates, now) {
            match bucket.is_empty() {
                true => transaction.delete(Key::Catalog(number)),
                false => transaction.put(Key::Catalog(number), bucket),
            }
        }
        (transaction, self.updates)
    }
}
