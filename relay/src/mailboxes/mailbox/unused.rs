//! The objects that no index refers to.
//!
//! Most are from requests that have failed. But if an index was lost, and a member has made a new
//! one, they are the data that a backup of the old one needs. So they are set aside for a week.

use std::{collections::HashSet, io, mem};

use super::Mailbox;
use crate::{
    mailboxes::{index::Damaged, journal::Cause},
    storage::ObjectId,
};

/// Seconds for which an unused object stays.
pub(in crate::mailboxes) const UNUSED_RETENTION: u64 = 7 * 24 * 60 * 60;

impl Mailbox {
    /// Deletes the objects that were set aside long enough before `earliest`, and are still unused.
    /// Then sets aside the other unused ones. `listed` is an earlier listing of the objects.
    pub(in crate::mailboxes) fn collect_unused(&mut self, listed: &[ObjectId], earliest: u64) -> io::Result<()> {
        // Reading the tables also finds their damage.
        let Ok::<_, Damaged>(used) = self.objects()? else {
            return self.review_damaged_tables(earliest);
        };
        let has_batch = !self.index.unused.is_empty();
        if has_batch && earliest.saturating_sub(self.index.unused_since) < UNUSED_RETENTION {
            return Ok(());
        }
        let used = HashSet::<_>::from_iter(used.into_iter().chain(self.dropped.iter().copied()));
        if !has_batch && listed.iter().all(|id| used.contains(id)) {
            return Ok(());
        }
        // Requests may have deleted objects since the earlier listing.
        let unused = self.blobs.list()?.into_iter().filter(|id| !used.contains(id));
        // The objects of a lost batch are set aside again.
        let batch = self.blobs.read(&self.index.unused)?.unwrap_or_default();
        let batch = HashSet::<_>::from_iter(batch.as_chunks().0.iter().copied().map(ObjectId));
        let (due, new): (Vec<_>, Vec<_>) = unused.partition(|id| batch.contains(id));
        if !has_batch && new.is_empty() {
            return Ok(());
        }
        self.record_deletion(Cause::Unused, due.len(), None);
        self.dropped.extend(due);
        let new = self.append(&[], &Vec::from_iter(new.iter().flat_map(|id| id.0)))?;
        let old = mem::replace(&mut self.change().unused, new);
        self.index.unused_since = self.now;
        self.drop_blob(&old);
        Ok(())
    }
}
