//! The folded texts of documents: a cache on this device.
//!
//! ```text
//! bucket = for each text: name (8), version (8), length, bytes
//! ```
//!
//! The *name* is a hash of the document's key, and chooses its bucket. The *version* is a hash of
//! the dots of its updates. A commit that removes an update deletes the record of that bucket, so
//! no text outlives its source. Texts that are missing or outdated are asked for again.

use alloc::{boxed::Box, vec::Vec};
use core::cell::RefCell;

use super::{Fold, folding::Folder};
use crate::{
    causality::{FIRST_PLAIN_KEY, Key},
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    rows::{RowKey, entries_of},
    store::{Change, Scan, Store},
    wire::bytes::{Reader, Writer as _},
};

/// The most entries that one step compares with the texts. That takes some milliseconds.
const CHECK_ENTRIES: usize = 8 * 1024;

/// The texts of a replica's documents.
#[derive(Default, Debug)]
pub struct SearchTexts {
    folder: RefCell<Folder>,
    texts: OrderedMap<u64, Text>,
    /// The documents without a text, each as its collection, field and id.
    missing: OrderedSet<Key>,
    /// The expired documents. The next change marks them as missing, because it may revive them.
    expired: Vec<Key>,
    /// The buckets that differ from their records.
    unsaved: OrderedSet<u64>,
    check: Check,
}

#[derive(Debug)]
struct Text {
    version: u64,
    is_checked: bool,
    bytes: Box<[u8]>,
}

/// The progress of comparing the texts with the documents, which the first search begins.
#[derive(Default, Debug)]
enum Check {
    #[default]
    Unused,
    /// The first key that is not compared yet.
    From(Key),
    Done,
}

impl SearchTexts {
    /// The number of buckets. A lost one costs some texts, and reading all takes few requests.
    pub const BUCKETS: u32 = 1 << BUCKET_BITS;

    /// Takes the texts of a stored bucket, before the first search.
    pub fn load(&mut self, bucket: &[u8]) -> Option<()> {
        let mut reader = Reader::new(bucket);
        while !reader.is_empty() && matches!(self.check, Check::Unused) {
            let [name, version] = [reader.array().ok()?, reader.array().ok()?].map(u64::from_le_bytes);
            let length = reader.varint().ok()?.try_into().ok()?;
            let text = Text {
                version,
                is_checked: false,
                bytes: reader.take(length).ok()?.into(),
            };
            self.texts.insert(name, text);
        }
        Some(())
    }

    /// Returns the number and the bytes of a bucket that has to be stored, and counts it as stored.
    pub fn take_unsaved(&mut self) -> Option<(u32, Vec<u8>)> {
        let first = *self.unsaved.first().filter(|_| matches!(self.check, Check::Done))?;
        self.unsaved.remove(&first);
        let mut bytes = Vec::new();
        for (name, text) in self.texts.range(first..=first | NAME_MASK) {
            bytes.put(&name.to_le_bytes());
            bytes.put(&text.version.to_le_bytes());
            bytes.varint(text.bytes.len() as u64);
            bytes.put(&text.bytes);
        }
        Some((number_of(first), bytes))
    }

    /// Iterates over the ids of the rows whose document in a field has no text.
    pub fn missing(&self, collection: &str, field: &str) -> impl Iterator<Item = &str> {
        let [from, until] = ["\0", "\x01"].map(|end| Key::from([collection, "\0", field, end].concat()));
        let skipped = from.len();
        self.missing.range(from..until).map(move |key| &key[skipped..])
    }

    /// Returns the version of a document, or 0 if it has no updates that a reader gets.
    pub fn version(store: &Store, row: &RowKey, field: &str) -> u64 {
        let prefix = row.update(field, "");
        let entries = entries_of(store, row);
        let updates = entries.iter().filter(|entry| entry.key.starts_with(&*prefix));
        updates.fold(0, |version, entry| with_update(version, entry.dot))
    }

    /// Takes the plain text of a document that has its present [`Self::version`].
    pub fn set(&mut self, store: &Store, row: &RowKey, field: &str, text: &str, fold: Fold) {
        let version = Self::version(store, row, field);
        let name = name_of(row.head(), field);
        let key = missing_key(row.head(), field);
        if !self.missing.remove(&key) {
            return;
        } else if version == 0 {
            let prefix = &row.update(field, "");
            let is_live = store
                .entries(&Scan {
                    prefix,
                    ..Scan::default()
                })
                .next()
                .is_some();
            return self.expired.extend(is_live.then_some(key));
        }
        let mut bytes = Vec::new();
        self.fold(text.as_bytes(), fold, &mut bytes);
        let text = Text {
            version,
            is_checked: true,
            bytes: bytes.into(),
        };
        self.texts.insert(name, text);
        self.unsaved.insert(name & !NAME_MASK);
    }

    /// Invalidates the cached text of each changed document.
    pub(crate) fn on_changes(&mut self, changes: &[Change]) {
        if matches!(self.check, Check::Unused) {
            return;
        }
        while let Some(key) = self.expired.pop() {
            self.missing.insert(key);
        }
        for (head, field) in changes.iter().filter_map(|change| split_update(&change.key)) {
            self.drop_text(name_of(head, field));
            self.missing.insert(missing_key(head, field));
        }
    }

    /// Does a step of the comparison. Returns whether that is complete, without having done one.
    pub(crate) fn check(&mut self, store: &Store) -> bool {
        let from = match &self.check {
            Check::Unused => Key::new(),
            Check::From(from) => from.clone(),
            Check::Done => return true,
        };
        let scan = Scan {
            gte: Some(&from),
            lt: Some(FIRST_PLAIN_KEY),
            ..Scan::default()
        };
        let mut entries = store.entries(&scan);
        let (mut document, mut version) = (None, 0);
        for count in 0.. {
            let entry = entries.next();
            let next = entry.as_ref().and_then(|entry| split_update(entry.key));
            if next != document
                && let Some((head, field)) = core::mem::replace(&mut document, next)
            {
                match self.texts.get_mut(&name_of(head, field)) {
                    Some(text) if text.version == version => text.is_checked = true,
                    _ => _ = self.missing.insert(missing_key(head, field)),
                }
                version = 0;
            }
            let Some(entry) = entry else { break };
            if count >= CHECK_ENTRIES && version == 0 {
                self.check = Check::From(entry.key.into());
                return false;
            } else if next.is_some() {
                version = with_update(version, entry.dot);
            }
        }
        let outdated = self.texts.iter().filter(|(_, text)| !text.is_checked);
        for name in Vec::from_iter(outdated.map(|(name, _)| *name)) {
            self.drop_text(name);
        }
        self.check = Check::Done;
        false
    }

    /// Returns a folded text, which is empty if its document has no updates.
    pub(super) fn get(&self, name: u64) -> &[u8] {
        self.texts.get(&name).map_or(&[], |text| &text.bytes)
    }

    pub(super) fn fold(&self, text: &[u8], fold: Fold, out: &mut Vec<u8>) {
        self.folder.borrow_mut().fold(text, fold, out);
    }

    fn drop_text(&mut self, name: u64) {
        if self.texts.remove(&name).is_some() {
            self.unsaved.insert(name & !NAME_MASK);
        }
    }
}

/// The highest bits of a name are the number of its bucket.
const BUCKET_BITS: u32 = 11;
const NAME_MASK: u64 = u64::MAX >> BUCKET_BITS;

/// Returns the bucket with the text of a document, if this is the key of one of its updates.
pub fn bucket_of_update(key: &str) -> Option<u32> {
    split_update(key).map(|(head, field)| number_of(name_of(head, field)))
}

pub(super) fn name_of(head: &str, field: &str) -> u64 {
    hash(hash(hash(FNV_BASIS, head.as_bytes()), &[0]), field.as_bytes())
}

fn number_of(name: u64) -> u32 {
    (name >> (u64::BITS - BUCKET_BITS)) as u32
}

/// Returns the key of the head and the field, if this is the key of an update.
fn split_update(key: &str) -> Option<(&str, &str)> {
    let bytes = key.as_bytes();
    let separator = |from: usize| Some(from + bytes.get(from..)?.iter().position(|byte| *byte == 0)?);
    let head_end = separator(separator(1).filter(|_| bytes[0] == 0)? + 1)?;
    let field_end = separator(head_end + 1)?;
    let is_update = field_end > head_end + 1 && bytes.get(field_end + 1) == Some(&b'u');
    is_update.then(|| (&key[..head_end], &key[head_end + 1..field_end]))
}

fn missing_key(head: &str, field: &str) -> Key {
    let (collection, id) = head[1..].split_once('\0').unwrap_or_default();
    [collection, "\0", field, "\0", id].concat().into()
}

/// The result is odd, so only a document without updates has the version 0.
fn with_update(version: u64, dot: Dot) -> u64 {
    hash(hash(version ^ FNV_BASIS, &dot.author.0), &dot.n.to_le_bytes()) | 1
}

const FNV_BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues FNV-1a. It is stored, so it must be the same in each release, and a search computes
/// it for each row.
fn hash(state: u64, bytes: &[u8]) -> u64 {
    let step = |state: u64, byte: &u8| (state ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(state, step)
}
