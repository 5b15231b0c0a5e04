//! Tracks refreshes. A refresh needs a read of the mailbox that starts after its call.

/// The progress of refreshes at one mailbox. Calls are numbered from 1. A read serves all calls
/// that precede its LIST.
#[derive(Clone, Copy, Default)]
pub(super) struct Refreshes {
    asked: u64,
    /// The last call that the present read serves.
    reading: u64,
    /// The last call whose read has ended, or has failed.
    ended: u64,
    /// The last call whose read has brought all events of the mailbox.
    read: u64,
}

impl Refreshes {
    pub(super) fn ask(&mut self, number: u64) {
        self.asked = number;
    }

    /// Notes that a read has yet to send its LIST, and so serves all calls up to now.
    pub(super) fn on_read_ahead(&mut self) {
        self.reading = self.asked;
    }

    /// Notes the end of a step. `is_complete`: it has brought all events of the mailbox.
    pub(super) fn on_step_ended(&mut self, is_complete: bool) {
        self.ended = self.reading;
        if is_complete {
            self.read = self.reading;
        }
    }

    /// Returns whether a call still waits for the end of a read.
    pub(super) fn has_waiting(&self) -> bool {
        !self.has_ended(self.asked)
    }

    pub(super) fn has_ended(&self, number: u64) -> bool {
        self.ended >= number
    }

    pub(super) fn has_read(&self, number: u64) -> bool {
        self.read >= number
    }
}
