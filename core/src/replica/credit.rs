//! The credit of a session: how many bytes of events and values the sender may still send.

use alloc::collections::VecDeque;

use super::BatchId;
use crate::wire::{FRAME_BYTES_MAX, kind};

/// The bytes that one CREDIT grants.
const GRANT_BYTES: u64 = 64 * 1024;

/// The credit at the beginning. With the frame that exceeds it and the bundle that the receiver is
/// filling, less than 1 MB is not stored yet.
const INITIAL_BYTES: u64 = 9 * GRANT_BYTES;

/// The sender's side.
#[derive(Clone, Debug, Default)]
pub(super) struct SendWindow {
    sent: u64,
    granted: u64,
}

impl SendWindow {
    /// Returns how many frames may be sent now.
    pub(super) fn frames_max(&self) -> u64 {
        (INITIAL_BYTES + self.granted)
            .saturating_sub(self.sent)
            .div_ceil(FRAME_BYTES_MAX as u64)
    }

    pub(super) fn on_sent(&mut self, frame: &[u8]) {
        self.sent += cost(frame);
    }

    pub(super) fn on_credit(&mut self) {
        self.granted += GRANT_BYTES;
    }
}

/// The receiver's side.
#[derive(Clone, Debug, Default)]
pub(super) struct ReceiveWindow {
    /// The received bytes that belong to no grant yet.
    received: u64,
    pending_grants: VecDeque<Grant>,
}

/// A CREDIT that waits for the disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    /// The number of spills that must have ended.
    pub(super) spills: u64,
    /// The batch with fetched values that must be durable.
    pub(super) batch: Option<BatchId>,
}

impl ReceiveWindow {
    /// Counts a frame, and queues `grant` if the frame completes its bytes.
    pub(super) fn on_received(&mut self, frame: &[u8], grant: Grant) {
        self.received += cost(frame);
        while self.received >= GRANT_BYTES {
            self.received -= GRANT_BYTES;
            self.pending_grants.push_back(grant);
        }
    }

    /// Removes the oldest grant if it is due. Returns whether it was.
    pub(super) fn pop_grant(&mut self, is_due: impl Fn(&Grant) -> bool) -> bool {
        self.pending_grants.front().is_some_and(is_due) && self.pending_grants.pop_front().is_some()
    }
}

fn cost(frame: &[u8]) -> u64 {
    match frame {
        [kind::EVENTS | kind::BODY, ..] => frame.len() as u64,
        _ => 0,
    }
}
