//! Documents: fields that hold a set of opaque updates (PROTOCOL.md, "Documents").

use alloc::{string::String, vec::Vec};

use base64ct::{Base64UrlUnpadded, Encoding as _};

use super::{RowKey, entries_of};
use crate::{
    causality::{Entry, Key},
    store::Store,
};

/// The length of ids and versions before they are encoded. Each keystroke sends an id.
const HASH_BYTES: usize = 12;

/// Ends the id of a scrubbed update.
const SCRUB_SUFFIX: &str = ".";

/// Ends the id of an update that has replaced others.
const COMPACTION_SUFFIX: &str = "+";

/// The updates of one field.
#[derive(Clone, Debug)]
pub struct Document {
    /// Whether the row exists. If not, the updates were concurrent with its delete.
    pub has_row: bool,
    /// The updates with their ids, the oldest first.
    pub updates: Vec<(Key, Entry)>,
}

/// Names a document of a row, without its content.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DocumentVersion {
    /// The name of the field.
    pub field: Key,
    /// A hash of the ids of its updates.
    pub version: String,
}

impl Document {
    /// Reads the entries of a document. Their values may be evicted.
    pub fn read(store: &Store, row: &RowKey, field: &str) -> Self {
        let entries = entries_of(store, row);
        Self {
            has_row: row.exists(&entries),
            updates: updates_in(row, field, &entries),
        }
    }
}

/// Returns the updates of a field among the entries of a row, as in [`Document::updates`].
pub(crate) fn updates_in(row: &RowKey, field: &str, entries: &[Entry]) -> Vec<(Key, Entry)> {
    let prefix = row.update(field, "");
    let from = entries.partition_point(|entry| entry.key < prefix);
    let updates = winners(&entries[from..])
        .map_while(|entry| Some((Key::from(entry.key.strip_prefix(prefix.as_str())?), entry.clone())));
    let mut updates = Vec::from_iter(updates);
    updates.sort_unstable_by_key(|(_, entry)| (entry.hlc, entry.dot));
    updates
}

/// Returns the documents among the entries of a row.
pub(crate) fn documents_in(row: &RowKey, entries: &[Entry]) -> Vec<DocumentVersion> {
    let updates = Vec::from_iter(winners(entries).filter_map(|entry| row.update_of(&entry.key)));
    let by_field = updates.chunk_by(|(one, _), (other, _)| one == other);
    let documents = by_field.map(|updates| DocumentVersion {
        field: updates[0].0.into(),
        version: short_hash(String::from_iter(updates.iter().map(|(_, id)| *id)).as_bytes()),
    });
    documents.collect()
}

/// Returns the key of an update. It follows from the bytes, so storing one twice is harmless.
pub(crate) fn update_key(row: &RowKey, field: &str, update: &[u8]) -> Key {
    row.update(field, &short_hash(update))
}

/// Returns the key of an update that a scrub has written. It is no edit, so it keeps no deleted
/// document alive.
pub(crate) fn scrub_key(row: &RowKey, field: &str, update: &[u8]) -> Key {
    row.update(field, &(short_hash(update) + SCRUB_SUFFIX))
}

/// Returns the key of an update that replaces others. It tells their removal from a delete.
pub(crate) fn compaction_key(row: &RowKey, field: &str, update: &[u8]) -> Key {
    row.update(field, &(short_hash(update) + COMPACTION_SUFFIX))
}

/// Returns whether the key of an update is a [`compaction_key`] or a [`scrub_key`].
pub(crate) fn is_compaction(key: &str) -> bool {
    key.ends_with(COMPACTION_SUFFIX) || is_scrub(key)
}

/// Returns whether the key of an update is a [`scrub_key`].
pub(crate) fn is_scrub(key: &str) -> bool {
    key.ends_with(SCRUB_SUFFIX)
}

fn short_hash(bytes: &[u8]) -> String {
    Base64UrlUnpadded::encode_string(&blake3::hash(bytes).as_bytes()[..HASH_BYTES])
}

fn winners(entries: &[Entry]) -> impl Iterator<Item = &Entry> {
    entries
        .chunk_by(|one, other| one.key == other.key)
        .map(|siblings| &siblings[0])
}
