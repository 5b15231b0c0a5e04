//! Prunes the rows in which a write of another moment repeats dead data.
//!
//! A successor repeats the live values of its predecessor, and a marker of version 2 spells its
//! element. If another replica has replaced or deleted those meanwhile, such an entry would carry
//! them to newcomers. So it does not wait for a sweep.

use alloc::vec::Vec;

use crate::{
    causality::{Entry, HOLLOW, Key, Succession, is_reserved},
    limits::TXN_EVENTS_MAX,
    replica::{Operation, Replica, WriteBatch, write::pending_command::CommandKind},
    rows::{self, RowKey},
    store::{Batch, Status},
};

/// The most rows in one transaction. Each may need several events.
const ROWS_PER_TXN: usize = TXN_EVENTS_MAX / 64;

impl Replica {
    /// Handles [`Input::AllowPruning`](crate::replica::Input::AllowPruning). Own writes that are
    /// not sent yet may be of version 2.
    pub(in crate::replica) fn allow_pruning(&mut self) {
        self.upkeep.may_prune = true;
        let unsent = self.store.own_authors().iter().flat_map(|(author, delivery)| {
            let last = self.store.vector().get(&author);
            self.store.live(author, delivery.confirmed.min(last), last)
        });
        let rows = unsent.filter_map(|entry| row_with_spelled_element(&entry.into()));
        self.queue_pruning(rows.collect());
    }

    /// Queues the pruning of the rows in which a step has left several successors of one entry, one
    /// without a predecessor, or a marker of version 2.
    pub(in crate::replica) fn prune_after(&mut self, batch: &Batch) {
        if !self.upkeep.may_prune {
            return;
        }
        let is_concurrent = |key: &Key| {
            Succession::of(key).is_some_and(|succession| {
                let alone = usize::from(self.store.status(&succession.dot) == Status::Live);
                self.store.live_siblings(key).nth(alone).is_some()
            })
        };
        let removed = batch
            .removed
            .iter()
            .filter(|removed| removed.bytes == HOLLOW.len() && is_reserved(&removed.key));
        let left = Vec::from_iter(removed.map(|removed| Succession::key_for(&removed.key, removed.dot)));
        let keys = batch.entries.iter().map(|entry| &entry.key).chain(&left);
        let concurrent = keys.filter(|key| is_concurrent(key)).filter_map(RowKey::of);
        let spelled = batch.entries.iter().filter_map(row_with_spelled_element);
        self.queue_pruning(concurrent.chain(spelled).collect());
    }

    fn queue_pruning(&mut self, mut rows: Vec<RowKey>) {
        if rows.is_empty() || self.check_writable().is_err() {
            return;
        }
        rows.sort_unstable();
        rows.dedup();
        for rows in rows.chunks(ROWS_PER_TXN) {
            let batch = WriteBatch {
                may_prune: true,
                ..WriteBatch::atomic(rows.iter().cloned().map(Operation::Prune))
            };
            self.queue_own_command(CommandKind::Write(batch.into()));
        }
    }
}

fn row_with_spelled_element(entry: &Entry) -> Option<RowKey> {
    let row = rows::is_marker(entry).then(|| RowKey::of(&entry.key))??;
    rows::spells_removed_element(&row, entry).then_some(row)
}
