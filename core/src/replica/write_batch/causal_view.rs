//! The state that the caller of a command could read.

use alloc::{sync::Arc, vec::Vec};

use super::{Operation, RowAction, Write};
use crate::{
    causality::{Entry, Kind, VersionVector, is_reserved},
    id::Dot,
    ordered::OrderedSet,
    rows,
    store::Store,
};

/// The state that a caller could read when it made a write that has to wait. Events of others may
/// become visible meanwhile, and must not change which entries the write supersedes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CausalView {
    vector: Arc<VersionVector>,
    /// The entries that plain reads returned, of the keys and rows that are overwritten.
    winners: OrderedSet<Dot>,
}

impl CausalView {
    /// Records the present state for these operations. `vector` is that of the store.
    pub(in crate::replica) fn new(store: &Store, vector: Arc<VersionVector>, operations: &[Operation]) -> Self {
        let mut winners = OrderedSet::new();
        for operation in operations {
            let entries = match operation.without_expiry() {
                Operation::Key(Write::Put { key, context: None, .. }) => {
                    Vec::from_iter(store.siblings(key).map(Entry::from))
                }
                Operation::Row(row, RowAction::Update(_) | RowAction::Upsert(_)) => rows::entries_of(store, row),
                _ => continue,
            };
            for siblings in entries.chunk_by(|one, other| one.key == other.key) {
                let is_winner = winners_among(siblings);
                winners.extend(siblings.iter().filter(|entry| is_winner(entry)).map(|entry| entry.dot));
            }
        }
        Self { vector, winners }
    }

    pub(super) fn covers(&self, dot: &Dot) -> bool {
        self.vector.covers(dot)
    }

    pub(super) fn is_winner(&self, dot: &Dot) -> bool {
        self.winners.contains(dot)
    }
}

/// Selects the siblings that a plain read returns: the winner and its equals, or all counters of a
/// sum. The markers of a row hold no value that could be lost, so they count as read.
pub(super) fn winners_among(siblings: &[Entry]) -> impl Fn(&Entry) -> bool {
    let is_marker = |entry: &Entry| is_reserved(&entry.key) && rows::is_marker(entry);
    let winner = siblings.iter().find(|entry| !is_marker(entry));
    move |entry| {
        let equals = |winner: &Entry| {
            winner.dot == entry.dot
                || winner.kind == entry.kind && (entry.kind == Kind::Counter || winner.value == entry.value)
        };
        is_marker(entry) || winner.is_some_and(equals)
    }
}
