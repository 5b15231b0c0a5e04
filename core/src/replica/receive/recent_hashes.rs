//! The hashes of the latest transactions, to detect equivocation.

use alloc::collections::VecDeque;

use crate::{
    causality::Tip,
    id::{Dot, TxnHash},
    ordered::OrderedMap,
};

/// How many hashes are remembered, in about 100 KB. Two transactions under one dot are mostly
/// detected when the second one arrives. If the first hash has been dropped by then, an audit
/// detects them.
const RECENT_MAX: usize = 1_024;

/// Transaction hashes by the dot of the last event, and the order in which they arrived.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct RecentHashes {
    hashes: OrderedMap<Dot, TxnHash>,
    order: VecDeque<Dot>,
}

impl RecentHashes {
    /// Remembers the hash of a transaction. The first hash of a dot is kept.
    pub(in crate::replica) fn insert(&mut self, tip: Tip) {
        if self.hashes.contains_key(&tip.dot) {
            return;
        }
        self.hashes.insert(tip.dot, tip.hash);
        self.order.push_back(tip.dot);
        if self.order.len() > RECENT_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.hashes.remove(&oldest);
        }
    }

    pub(in crate::replica) fn get(&self, dot: &Dot) -> Option<TxnHash> {
        self.hashes.get(dot).copied()
    }
}
