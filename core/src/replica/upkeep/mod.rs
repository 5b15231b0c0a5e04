//! The changes that a replica makes on its own, and their schedules.

pub(super) mod backlog;
pub(super) mod crowded_keys;
pub(super) mod expiry;
mod join_event;
pub(super) mod lost_updates;
mod pruning;
pub(super) mod reload;
