//! The credit of a session: how many bytes of events and values the sender may still send.

use alloc::collections::VecDeque;

use crate::{
    rate_meter::RateMeter,
    replica::BatchId,
    time::Timestamp,
    wire::{FRAME_BYTES_MAX, Tag, kind},
};

/// The bytes that one CREDIT grants.
const GRANT_BYTES: u64 = 64 * 1024;

/// The credit at the beginning. With the frame that exceeds it and the bundle that the receiver is
/// filling, less than 1 MB is not stored yet.
const INITIAL_BYTES: u64 = 9 * GRANT_BYTES;

/// The largest window: 25 MB a second at a round trip of 300 ms. So many bytes may wait in memory
/// for the disk.
const WINDOW_BYTES_MAX: u64 = 128 * GRANT_BYTES;

/// The sender's side.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct SendWindow {
    /// The session. Its credit may arrive before its answer begins.
    tag: Option<Tag>,
    sent: u64,
    granted: u64,
}

impl SendWindow {
    pub(in crate::replica) fn new(tag: Tag) -> Self {
        Self {
            tag: Some(tag),
            ..Self::default()
        }
    }

    /// Returns how many frames may be sent now.
    pub(in crate::replica) fn frames_max(&self) -> u64 {
        (INITIAL_BYTES + self.granted)
            .saturating_sub(self.sent)
            .div_ceil(FRAME_BYTES_MAX as u64)
    }

    pub(in crate::replica) fn on_sent(&mut self, frame: &[u8]) {
        self.sent += cost(frame);
    }

    /// Handles a CREDIT. Returns whether it belongs to this session.
    pub(in crate::replica) fn on_credit(&mut self, tag: Tag) -> bool {
        let is_current = self.tag == Some(tag);
        if is_current {
            self.granted += GRANT_BYTES;
        }
        is_current
    }
}

/// The receiver's side. It counts the bytes of all sessions with one peer, so that a session can
/// begin while the one before it is being stored.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct ReceiveWindow {
    meter: RateMeter,
    opened_at: Timestamp,
    /// Positions in these bytes: up to where they are stored, received, and granted.
    stored: u64,
    received: u64,
    granted: u64,
    /// The positions between `stored` and `received`, each with the writes that store its bytes.
    unstored: VecDeque<(u64, Writes)>,
}

/// Writes to the disk that received bytes wait for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::replica) struct Writes {
    /// The number of bundles that must have been saved.
    pub(in crate::replica) bundles: u64,
    /// The batch that must be durable.
    pub(in crate::replica) batch: Option<BatchId>,
}

impl ReceiveWindow {
    /// Begins a session.
    pub(in crate::replica) fn open(&mut self, now: Timestamp) {
        self.opened_at = now;
        self.granted = self.received + INITIAL_BYTES;
    }

    pub(in crate::replica) fn on_received(&mut self, frame: &[u8], writes: Writes, now: Timestamp) {
        self.meter.add(cost(frame), self.opened_at, now);
        self.received += cost(frame);
        self.wait_for(writes);
    }

    /// Lets all bytes so far, and so all later ones, count as stored only after these writes.
    pub(in crate::replica) fn wait_for(&mut self, writes: Writes) {
        match self.unstored.back_mut() {
            Some((position, last)) if *last == writes => *position = self.received,
            _ => self.unstored.push_back((self.received, writes)),
        }
    }

    /// Counts the bytes as stored whose writes are done.
    pub(in crate::replica) fn advance(&mut self, is_done: impl Fn(&Writes) -> bool) {
        while let Some((position, _)) = self.unstored.pop_front_if(|(_, writes)| is_done(writes)) {
            self.stored = position;
        }
    }

    /// Returns whether a CREDIT is due, and counts it. Only a long transfer gets more than the
    /// initial window, so that short sessions need no CREDIT at all.
    pub(in crate::replica) fn take_grant(&mut self, is_long: bool) -> bool {
        let window = if is_long { self.window() } else { INITIAL_BYTES };
        let is_due = self.granted + GRANT_BYTES <= self.stored + window;
        if is_due {
            self.granted += GRANT_BYTES;
        }
        is_due
    }

    /// Returns whether the initial credit of another session fits beside the unstored bytes. With
    /// the smallest window it never does.
    pub(in crate::replica) fn has_room(&self) -> bool {
        self.received + INITIAL_BYTES < self.stored + self.window()
    }

    fn window(&self) -> u64 {
        self.meter.window(INITIAL_BYTES..=WINDOW_BYTES_MAX)
    }
}

fn cost(frame: &[u8]) -> u64 {
    match frame {
        [kind::EVENTS | kind::BODY, ..] => frame.len() as u64,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_sender_gets_more_than_the_largest_window_beyond_a_stalled_disk() {
        let writes = Writes {
            bundles: 1,
            batch: None,
        };
        let frame = [kind::EVENTS; GRANT_BYTES as usize];
        let mut window = ReceiveWindow::default();
        window.open(Timestamp(0));
        let mut grants = 0;
        // The sender ignores its credit, and so makes the line seem to carry 64 MB a second.
        for ms in 1..10_000 {
            window.on_received(&frame, writes, Timestamp(ms));
            window.advance(|_| false);
            while window.take_grant(true) {
                grants += 1;
            }
        }
        assert_eq!(INITIAL_BYTES + grants * GRANT_BYTES, WINDOW_BYTES_MAX);
        assert!(!window.has_room());
        assert_eq!(window.unstored.len(), 1);
    }
}
