//! Keeps the base of the own edits of a document that another replica has deleted meanwhile
//! (PROTOCOL.md, "Documents").
//!
//! The delete removes the updates that it has seen. A concurrent edit stays, but cannot be read
//! without those. So its author puts copies of them back.

use alloc::{sync::Arc, vec::Vec};

use crate::{
    causality::{Entry, StoredValue, Value, ValueRef, VersionVector, is_update},
    replica::{Event, Operation, Output, Replica, WriteBatch, write::pending_command::CommandKind},
    rows::{self, RowKey},
    store::Batch,
};

/// The removed updates that own edits of one row may build on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LostUpdates {
    row: RowKey,
    updates: Vec<Entry>,
}

impl LostUpdates {
    /// Returns the values that have to be read, before the disk gets the batch that removes them.
    pub fn evicted_values(&self) -> Vec<ValueRef> {
        let updates = self.updates.iter();
        Vec::from_iter(updates.filter_map(|entry| ValueRef::of(entry.dot, &entry.key, &entry.value)))
    }

    /// Returns the batch that puts back the updates whose values are in memory or `loaded`.
    pub fn into_batch(mut self, loaded: &[(ValueRef, Option<Value>)]) -> WriteBatch {
        for entry in &mut self.updates {
            if let Some((_, Some(value))) = loaded.iter().find(|(value_ref, _)| value_ref.dot == entry.dot) {
                entry.value = StoredValue::Loaded(value.clone());
            }
        }
        self.updates.retain(|entry| entry.value.loaded().is_some());
        let nothing_seen = Arc::new(VersionVector::new());
        WriteBatch::atomic([Operation::RewritePart(
            self.row.head().clone(),
            self.updates,
            nothing_seen,
        )])
    }
}

impl Replica {
    /// Handles the documents that a step has deleted beside updates of this replica.
    pub(in crate::replica) fn keep_documents_whole(&mut self, batch: &Batch) {
        let mut removed = self.store.take_removed_updates();
        let is_own_step = matches!(&batch.vector[..], [(author, _)] if self.store.own_authors().contains(author));
        if is_own_step || batch.removed.is_empty() || self.check_writable().is_err() {
            return;
        }
        removed.sort_unstable_by(rows::rank_order);
        let heads = batch.removed.iter();
        let heads = heads.filter_map(|entry| RowKey::of(&entry.key).filter(|row| *row.head() == entry.key));
        let mut changed = Vec::from_iter(heads.map(|row| (row, false)));
        changed.extend(removed.iter().filter_map(|entry| Some((RowKey::of(&entry.key)?, true))));
        changed.sort_unstable();
        changed.dedup_by(|later, earlier| later.0 == earlier.0);
        let compactions = batch
            .entries
            .iter()
            .filter(|entry| is_update(&entry.key) && rows::is_compaction(&entry.key));
        let mut compacted = Vec::from_iter(compactions.filter_map(|entry| RowKey::of(&entry.key)));
        compacted.sort_unstable();
        for (row, has_kept_head) in changed {
            // A compaction removes updates, too. A delete may have seen none of the heads here.
            if has_kept_head && compacted.binary_search(&row).is_ok() {
                continue;
            }
            let live = rows::live_entries(&self.store, &row);
            let updates = || live.iter().filter(|entry| row.update_of(&entry.key).is_some());
            let own = || updates().filter(|entry| self.store.own_authors().contains(&entry.dot.author));
            if !row.exists(&live) && updates().all(|entry| rows::is_scrub(&entry.key)) {
                let is_noted =
                    |note: &&Entry| rows::is_note(&row, note) && own().any(|scrub| rows::applies(note, scrub));
                let scrubs = Vec::from_iter(own().chain(live.iter().filter(is_noted)).map(|entry| entry.dot));
                if !scrubs.is_empty() {
                    self.queue_own_command(CommandKind::Remove(scrubs));
                }
                continue;
            }
            let edits = own().filter(|entry| !rows::is_scrub(&entry.key));
            let mut fields = Vec::from_iter(edits.filter_map(|entry| row.field_of(&entry.key)));
            fields.dedup();
            let of_row = &removed[removed.partition_point(|entry| entry.key < *row.head())..];
            let of_row = of_row.iter().take_while(|entry| row.contains(&entry.key));
            let mut lost = Vec::from_iter(of_row.cloned());
            lost.retain(|entry| {
                let is_edited = row.field_of(&entry.key).is_some_and(|field| fields.contains(&field));
                is_edited && rows::siblings_in(&live, &entry.key).is_empty() && !self.store.is_expired(entry.expires)
            });
            lost.dedup_by(|later, earlier| later.key == earlier.key);
            if !lost.is_empty() {
                self.put_back(LostUpdates { row, updates: lost });
            }
        }
    }

    fn put_back(&mut self, lost: LostUpdates) {
        match lost.evicted_values().is_empty() {
            true => self.queue_own_command(CommandKind::Write(lost.into_batch(&[]).into())),
            false => self.outputs.push_back(Output::Emit(Event::UpdatesLost(lost))),
        }
    }
}
