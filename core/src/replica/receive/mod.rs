//! Remote events: they are checked, wait for their dependencies, and are merged into the store.

pub(super) mod acceptance;
mod gossip;
pub(super) mod merge;
pub(super) mod pending_txns;
mod recent_hashes;
pub(super) mod replay;
