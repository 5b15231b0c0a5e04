//! Counters of refused connections, frames and messages. Behind each counter is a limit that
//! protects the node from misbehaving peers.

use serde::Serialize;

/// How often each limit was reached since the store was opened. A few refusals are normal. Many
/// mean that a peer misbehaves or that a limit is too low.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct Refusals {
    /// Connections refused because 128 devices were already linked, or because 16 other connections
    /// were still authenticating.
    pub connections: u64,
    /// Connections whose other end did not authenticate as a member.
    pub unauthenticated: u64,
    /// Connections closed because the other end opened a second stream for frames or gossip.
    pub streams: u64,
    /// Invalid frames: too long, refused by the replica, or acknowledged although they were never
    /// sent. Also channels that were closed because the member acknowledged nothing.
    pub frames: u64,
    /// How often reading from a member was paused because it exceeded its rate limit of 2,000
    /// frames or 64 MB a second.
    pub throttled: u64,
    /// Gossip messages that are invalid, or that no member with the right to send them has signed.
    pub messages: u64,
    /// Gossip messages dropped by a member's rate limit: 20,000 messages, 16 MB or 1,000 presence
    /// messages a second. Sessions deliver the dropped writes later, and presences are repeated.
    pub rate_limited: u64,
    /// Tabs not shown as present because 256 were already known.
    pub presences: u64,
    /// Transactions dropped because they arrived before their dependencies and too many others were
    /// already waiting. Sessions deliver them later.
    pub transactions: u64,
    /// Members no longer tried because they could not be reached.
    pub members: u64,
}
