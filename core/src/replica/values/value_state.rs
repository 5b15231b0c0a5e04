//! The state of a value. The key of an entry is always in memory, but its value may be elsewhere.

use crate::{id::Dot, replica::Replica};

/// The place of a live entry's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ValueState {
    /// It is in memory.
    InMemory,
    /// It is on the disk, unless a read finds that the disk has lost it.
    OnDisk,
    /// A transfer has brought its key, and is expected to bring the value. Queries, exports and
    /// uploads wait for it.
    Awaited,
    /// The disk has lost it, or the replica has given up waiting. Nothing waits for it. It is still
    /// taken from any peer, pack or backup that has it.
    Lost,
}

impl ValueState {
    /// Returns whether this device does not have the value.
    pub fn is_missing(self) -> bool {
        matches!(self, Self::Awaited | Self::Lost)
    }
}

impl Replica {
    /// Returns the state of an entry's value, or `None` if the entry is not live.
    pub fn value_state(&self, dot: &Dot) -> Option<ValueState> {
        self.store.key_of(dot)?;
        Some(if self.store.evicted_len(dot).is_none() {
            ValueState::InMemory
        } else if self.awaits_values() && self.store.is_deferred(dot) {
            ValueState::Awaited
        } else if self.store.is_missing(dot) {
            ValueState::Lost
        } else {
            ValueState::OnDisk
        })
    }

    /// Returns whether any value is [`ValueState::Awaited`].
    pub fn awaits_values(&self) -> bool {
        self.upkeep.backlog.is_some() && self.store.deferred_count() > 0
    }
}
