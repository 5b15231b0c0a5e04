//! The frames that a member has not acknowledged yet. Any connection can send them again.

use std::collections::VecDeque;

use web_time::Instant;

/// Added to the length of each frame, so that a limit on bytes also limits the number of frames.
const FRAME_OVERHEAD: u64 = 64;

/// Returns how many bytes a frame counts for in windows and acknowledgements.
pub(super) fn weight(frame: &[u8]) -> u64 {
    frame.len() as u64 + FRAME_OVERHEAD
}

#[derive(Debug, Default)]
pub(super) struct Outbox {
    frames: VecDeque<Entry>,
    /// The number of the first frame.
    first: u64,
    /// The weight of all frames since the link was opened.
    total: u64,
}

#[derive(Debug)]
struct Entry {
    frame: Vec<u8>,
    /// The weight of all earlier frames.
    offset: u64,
    sent_at: Option<Instant>,
}

impl Outbox {
    pub(super) fn push(&mut self, frame: Vec<u8>) {
        let offset = self.total;
        self.total += weight(&frame);
        self.frames.push_back(Entry {
            frame,
            offset,
            sent_at: None,
        });
    }

    /// Returns the number of the first frame without an acknowledgement.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Returns the number of the next new frame.
    pub(super) fn end(&self) -> u64 {
        self.first + self.frames.len() as u64
    }

    /// Returns the weight of the frames before the one with this number.
    pub(super) fn bytes_before(&self, number: u64) -> u64 {
        let offset = |index| self.frames.get(index).map_or(self.total, |entry: &Entry| entry.offset);
        offset(self.index(number)) - offset(0)
    }

    /// Returns a copy of a frame to send now.
    pub(super) fn send(&mut self, number: u64, now: Instant) -> Option<Vec<u8>> {
        let entry = self.frames.get_mut(self.index(number))?;
        entry.sent_at = Some(now);
        Some(entry.frame.clone())
    }

    /// Drops the frames before the one with this number. Returns when the last of them was sent.
    pub(super) fn acknowledge(&mut self, number: u64) -> Option<Instant> {
        let count = self.index(number);
        self.first += count as u64;
        self.frames.drain(..count).next_back()?.sent_at
    }

    fn index(&self, number: u64) -> usize {
        (number.clamp(self.first, self.end()) - self.first) as usize
    }
}
