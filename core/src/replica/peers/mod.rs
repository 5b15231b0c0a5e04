//! The links to peers, and the comparison of their state with ours.

mod agreement;
mod audit;
pub(super) mod credit;
mod delivery;
pub(super) mod digests;
mod equivocation;
pub(super) mod link;
pub(super) mod sync_state;
