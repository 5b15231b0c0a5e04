//! The state that the caller of a command could read.

use alloc::{sync::Arc, vec::Vec};

use super::{Operation, RowAction, Write};
use crate::{
    causality::{Entry, Kind, VersionVector},
    id::Dot,
    ordered::OrderedSet,
    rows::{self, Register},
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
            match operation.without_expiry() {
                Operation::Key(Write::Put { key, context: None, .. }) => {
                    let siblings = Vec::from_iter(store.siblings(key).map(Entry::from));
                    let read = siblings.iter().filter(|entry| is_read_with(siblings.first(), entry));
                    winners.extend(read.map(|entry| entry.dot));
                }
                Operation::Row(row, RowAction::Update(_) | RowAction::Upsert(_)) => {
                    for Register { entries, .. } in Register::all(row, rows::folded_entries(store, row).iter()) {
                        let winner = entries.iter().copied().find(|entry| !rows::is_marker(entry));
                        let read = entries.iter().filter(|entry| is_read_with(winner, entry));
                        winners.extend(read.map(|entry| entry.dot));
                    }
                }
                _ => {}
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

/// Returns whether a plain read returns an entry along with the winner: as the winner itself, as
/// its equal, or as a part of its sum.
pub(super) fn is_read_with(winner: Option<&Entry>, entry: &Entry) -> bool {
    winner.is_some_and(|winner| {
        winner.dot == entry.dot
            || winner.kind == entry.kind
                && (entry.kind == Kind::Counter || rows::have_same_origin(&winner.value, &entry.value))
    })
}
