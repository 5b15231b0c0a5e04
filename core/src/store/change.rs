//! The effect of a step, as readers see it.

use super::Winner;
use crate::causality::Key;

/// The cause of a change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A command given to this replica.
    Local,
    /// Events from a peer.
    Remote,
}

/// How one key reads before and after a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change {
    /// The key that changed.
    pub key: Key,
    /// The winner after the step, or `None` if the key was deleted.
    pub current: Option<Winner>,
    /// The winner before the step. If its value is not in memory, it can still be read from the
    /// disk for a short time.
    pub previous: Option<Winner>,
    /// The number of siblings with different values after the step. More than one is a conflict.
    /// Counted up to [`SIBLINGS_COUNTED_MAX`](super::SIBLINGS_COUNTED_MAX).
    pub siblings: usize,
    /// The cause of the change.
    pub origin: Origin,
}
