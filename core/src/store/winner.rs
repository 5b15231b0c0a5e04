//! The value that a plain read of a key shows.

use crate::{causality::StoredValue, id::Dot, time::Hlc};

/// The value that a plain read shows, and the event that wrote it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Winner {
    /// The dot of the winner. For a sum of counters, the counter with the greatest rank.
    pub dot: Dot,
    /// When the winner was written.
    pub time: Hlc,
    /// The value, or the sum of all counters.
    pub value: StoredValue,
}
