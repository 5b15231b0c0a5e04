//! Reading single keys while the rest of a disk is still being read.

use alloc::{sync::Arc, vec::Vec};

use super::{
    DiskError, page,
    record::{Key as RecordKey, unseal},
};
use crate::{
    cache::Limits,
    causality::{Entry, Key, Value, ValueRef},
    id::Dot,
    ordered::OrderedSet,
    store::{BLOCK_DOTS_MAX, Origin, Store},
};

/// An entry of the journal, and the number of its commit.
pub(super) type Journaled = (Entry, u64);

/// Reads single keys. It holds the entries that the journal has added and the dots that the journal
/// has removed, and applies both to the stored page of a key.
#[derive(Clone, Debug)]
pub struct PointReader {
    /// By key, and the winner of each key first. The reader of the whole disk shares them.
    pub(super) added: Arc<Vec<Journaled>>,
    pub(super) removed: OrderedSet<Dot>,
    /// Whether the journal was ever truncated, so that each key has a page.
    pub(super) has_pages: bool,
}

/// The result of reading a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PointRead {
    /// The value, or `None` if the key has none.
    Value(Option<Value>),
    /// The value has a record of its own, or is lost.
    Evicted(ValueRef),
    /// An entry of the key expires. Only the whole replica knows whether it is hidden.
    Expiring,
}

impl PointReader {
    /// Returns the key under which to look for the page of `key`. The page is the last record at or
    /// before it, if that record is a page.
    pub fn page_key(key: &str) -> Vec<u8> {
        RecordKey::Page(key).bytes()
    }

    /// Returns the value of a key, given the record that was found for [`Self::page_key`].
    ///
    /// # Errors
    /// If the record is damaged, or the page of the key is missing.
    pub fn read(&self, key: &str, found: Option<(&[u8], &[u8])>) -> Result<PointRead, DiskError> {
        let mut entries = match found {
            Some((record_key, record)) => self.page_entries(key, record_key, record)?,
            None => Vec::new(),
        };
        // Add the entries of the journal. If an entry is in both, its value may have arrived after
        // the page was written.
        for (entry, _) in self.added_from(key).iter().take_while(|(entry, _)| entry.key == *key) {
            match entries.iter_mut().find(|other| other.dot == entry.dot) {
                None => entries.push(entry.clone()),
                Some(on_page) if !entry.deferred => *on_page = entry.clone(),
                Some(_) => {}
            }
        }
        if entries.iter().any(|entry| entry.expires.is_some()) {
            return Ok(PointRead::Expiring);
        }
        // Choose the winner, or add up the counters, as a store does.
        let mut store = Store::new(0, BLOCK_DOTS_MAX, usize::MAX, 0, Limits::NONE);
        let mut edit = store.edit();
        entries.into_iter().for_each(|entry| edit.put(entry));
        edit.finish(Origin::Remote);
        Ok(match store.winner(key) {
            None => PointRead::Value(None),
            Some((dot, value)) => match ValueRef::of(dot, &Key::from(key), value) {
                Some(evicted) => PointRead::Evicted(evicted),
                None => PointRead::Value(value.loaded().cloned()),
            },
        })
    }

    /// Returns the entries of a key in its page, without those that the journal removed.
    /// Returns about how much memory the entries of the journal take, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let bytes = |(entry, _): &Journaled| {
            size_of::<Journaled>() + entry.key.len() + entry.value.loaded().map_or(0, |value| value.len())
        };
        self.added.iter().map(bytes).sum::<usize>() as u64
    }

    /// Returns the entries of the journal from a key on.
    pub(super) fn added_from(&self, key: &str) -> &[Journaled] {
        &self.added[self.added.partition_point(|(entry, _)| *entry.key < *key)..]
    }

    fn page_entries(&self, key: &str, record_key: &[u8], record: &[u8]) -> Result<Vec<Entry>, DiskError> {
        let RecordKey::Page(first) = RecordKey::parse(record_key)? else {
            return Ok(Vec::new());
        };
        let page_key = RecordKey::Page(first);
        let payload = unseal(record_key, record, page_key.name())?;
        let (next, mut entries) = page::decode(payload).map_err(|error| page_key.damaged(error))?;
        // This is the last stored page at or before the key. If it names a next page that also
        // begins at or before the key, the record of that page is lost.
        if let Some(next) = next.filter(|next| next.as_str() <= key) {
            return Err(DiskError::PageMissing(next));
        }
        entries.retain(|entry| entry.key == *key && !self.removed.contains(&entry.dot));
        Ok(entries)
    }
}
