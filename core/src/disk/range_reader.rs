//! Reading a range of keys while the rest of a disk is still being read.

use alloc::{string::String, vec::Vec};

use super::{
    DiskError, PointReader, page,
    point_reader::Journaled,
    record::{Key as RecordKey, unseal},
};
use crate::{
    causality::{Entry, Key},
    rows::rank_order,
};

/// Is given the pages of a range in order, and returns their entries under the journal. It has the
/// rules of [`DiskReader`](super::DiskReader).
#[derive(Debug)]
pub struct RangeReader<'a> {
    journal: &'a PointReader,
    from: String,
    until: String,
    /// The entries of the journal that are not passed yet.
    added: &'a [Journaled],
    /// The entries of the last page. They wait here until the first key of the next page is known.
    page: Vec<Entry>,
    /// The key at or before which the next page has to begin, if there has to be one.
    expected: Option<Key>,
}

impl<'a> RangeReader<'a> {
    /// Begins with the keys from `from` up to, but without, `until`.
    pub fn new(journal: &'a PointReader, from: String, until: String) -> Self {
        let added = journal.added_from(&from);
        Self {
            expected: journal.has_pages.then(|| from.as_str().into()),
            journal,
            from,
            until,
            added,
            page: Vec::new(),
        }
    }

    /// Returns the keys of the records to read: the last record at or before the first key, and all
    /// further ones up to the second.
    pub fn record_keys(&self) -> [Vec<u8>; 2] {
        [&self.from, &self.until].map(|key| PointReader::page_key(key))
    }

    /// Takes the next record, and appends the entries before it to `out`.
    ///
    /// # Errors
    /// If the record is damaged, or a page before it is missing.
    pub fn push(&mut self, record_key: &[u8], record: &[u8], out: &mut Vec<Entry>) -> Result<(), DiskError> {
        let parsed @ RecordKey::Page(first) = RecordKey::parse(record_key)? else {
            return Ok(());
        };
        if let Some(expected) = self.expected.take().filter(|expected| **expected < *first) {
            return Err(DiskError::PageMissing(expected));
        }
        self.close_page(first, out);
        let payload = unseal(record_key, record, parsed.name())?;
        (self.expected, self.page) = page::decode(payload).map_err(|error| parsed.damaged(error))?;
        Ok(())
    }

    /// Appends the remaining entries to `out`, after the last record.
    ///
    /// # Errors
    /// If a page is missing.
    pub fn finish(mut self, out: &mut Vec<Entry>) -> Result<(), DiskError> {
        if let Some(expected) = self.expected.take().filter(|expected| **expected <= *self.until) {
            return Err(DiskError::PageMissing(expected));
        }
        self.close_page(&self.until.clone(), out);
        Ok(())
    }

    /// Appends the entries before a key. Later ones of the last page are outdated.
    fn close_page(&mut self, next: &str, out: &mut Vec<Entry>) {
        let (start, end) = (out.len(), next.min(&self.until));
        let mut page = core::mem::take(&mut self.page);
        page.truncate(page.partition_point(|entry| *entry.key < *end));
        let first = page.partition_point(|entry| *entry.key < *self.from);
        out.extend(
            page.drain(first..)
                .filter(|entry| !self.journal.removed.contains(&entry.dot)),
        );
        let on_page = out.len();
        while let [(entry, _), later @ ..] = self.added
            && *entry.key < *end
        {
            self.added = later;
            match out[start..on_page].binary_search_by(|other| rank_order(other, entry)) {
                // It has become hollow, or its value has arrived, since the page was written.
                Ok(at) if !entry.deferred && !out[start + at].value.is_hollow() => out[start + at] = entry.clone(),
                Ok(_) => {}
                Err(_) => out.push(entry.clone()),
            }
        }
        if out.len() > on_page {
            out[start..].sort_by(rank_order);
        }
    }
}
