//! The hashes of the latest transactions, to detect equivocation.

use alloc::collections::VecDeque;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::{
    causality::Tip,
    id::{Dot, TxnHash},
};

/// How many hashes are remembered, in about 100 KB. Two transactions under one dot are mostly
/// detected when the second one arrives. If the first hash has been dropped by then, an audit
/// detects them.
const RECENT_MAX: usize = 1_024;

/// Transaction hashes by the dot of the last event, and the order in which they arrived.
#[derive(Clone, Debug, Default)]
pub(super) struct RecentHashes {
    hashes: HashMap<Dot, TxnHash, FixedState>,
    order: VecDeque<Dot>,
}

impl RecentHashes {
    /// Remembers the hash of a transaction. The first hash of a dot is kept.
    pub(super) fn insert(&mut self, tip: Tip) {
        if self.hashes.try_insert(tip.dot, tip.hash).is_err() {
            return;
        }
        self.order.push_back(tip.dot);
        if self.order.len() > RECENT_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.hashes.remove(&oldest);
        }
    }

    pub(super) fn get(&self, dot: &Dot) -> Option<TxnHash> {
        self.hashes.get(dot).copied()
    }
}
