//! The state of one replica between two inputs.

use std::collections::BTreeSet;

use gossipstore_core::{
    id::{AuthorId, Digest, Dot},
    replica::{Key, Replica, Scan, StoredValue, VersionVector},
};

use super::{
    step::{Opening, Step},
    table::Number,
};

/// The state of a replica between two inputs: the steps that lead to it, and its visible part.
pub(crate) struct Snapshot {
    pub(crate) origin: Origin,
    pub(crate) author: Option<AuthorId>,
    pub(crate) vector: VersionVector,
    pub(crate) live: BTreeSet<Dot>,
    pub(crate) frontier: Vec<Dot>,
    pub(crate) visible: VisibleState,
}

/// The last step that leads to a state.
pub(crate) enum Origin {
    Opening(Opening),
    /// A step from another state, after this many pauses.
    Step(Number, Step, u8),
}

/// Everything that a caller can read.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct VisibleState {
    digest: Digest,
    items: Vec<(Key, StoredValue, usize)>,
}

impl Snapshot {
    pub(crate) fn new(replica: &Replica, digest: Digest, origin: Origin) -> Self {
        let items = replica.store().scan(&Scan::default());
        let items = items.map(|(key, (_, value), siblings, _)| (key.into(), value.clone(), siblings));
        Self {
            origin,
            author: replica.author(),
            vector: replica.vector().clone(),
            live: replica.live_dots().collect(),
            frontier: replica.frontier().iter().map(|tip| tip.dot).collect(),
            visible: VisibleState {
                digest,
                items: items.collect(),
            },
        }
    }

    pub(crate) fn is_removed(&self, dot: &Dot) -> bool {
        self.vector.covers(dot) && !self.live.contains(dot)
    }
}

impl VisibleState {
    /// Returns whether a key has siblings.
    pub(crate) fn has_siblings(&self) -> bool {
        self.items.iter().any(|(_, _, siblings)| *siblings > 1)
    }
}
