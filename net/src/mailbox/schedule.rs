//! Decides when to send which request to a mailbox.

use std::time::Duration;

use gossipstore_core::time::Timestamp;
use rand::rngs::SmallRng;

use super::retry::{FIRST_PAUSE, Retry, SHORT_PAUSE};
use crate::runtime::{backoff::jitter, pace::Pace};

/// Own writes are uploaded after a second without another one, and at the latest after five. The
/// upload of each single letter would cost more than the letters.
const UPLOAD_DEBOUNCE: Duration = Duration::from_secs(1);
const UPLOAD_DELAY_MAX: Duration = Duration::from_secs(5);

/// The writes of others are uploaded after 10 to 20 seconds, because usually their authors have
/// done so by then.
const REMOTE_UPLOAD_DELAY: Duration = Duration::from_secs(15);

/// How often to ask for the list without a reason. Links and hints bring changes at once, so this
/// only backs them up. A relay keeps an idle connection open for 75 seconds.
const READ_INTERVAL: Duration = Duration::from_secs(65);

/// The shortest time from one read to the next that a hint causes.
const HINT_INTERVAL: Duration = Duration::from_secs(1);

/// How often in a row a step is repeated at once because another member was faster.
const CONFLICTS_MAX: u32 = 5;

/// A step of a visit. An upload needs a read before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Read,
    Upload,
}

/// The times of the next steps. A new schedule has all of them due.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// Stretches the intervals between polls.
    pub(super) pace: Pace,
    /// When a read is requested ahead of its interval.
    read_at: Option<Timestamp>,
    upload_at: Option<Timestamp>,
    /// When the last read began.
    last_read_at: Option<Timestamp>,
    /// When the first own write was made that is not uploaded.
    unsaved_since: Option<Timestamp>,
    /// Whether a read has just ended. Its upload comes next, also if another read is due.
    has_read: bool,
    pub(super) retry: Retry,
    /// When the last step has failed, if that was for lack of room.
    full_at: Option<Timestamp>,
    conflicts: u32,
}

impl Schedule {
    /// Returns the step that is due, and counts it as begun.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Option<Step> {
        if now < self.poll_timeout() {
            None
        } else if !std::mem::take(&mut self.has_read) && self.next_read() <= now {
            self.last_read_at = Some(now);
            self.read_at = None;
            self.upload_at = Some(now);
            Some(Step::Read)
        } else {
            self.upload_at = None;
            self.unsaved_since = None;
            Some(Step::Upload)
        }
    }

    /// Returns when the next step is due.
    pub(super) fn poll_timeout(&self) -> Timestamp {
        let next = self.next_read();
        self.upload_at
            .map_or(next, |at| at.min(next))
            .max(self.retry.not_before)
    }

    pub(super) fn on_local_write(&mut self, now: Timestamp) {
        let since = *self.unsaved_since.get_or_insert(now);
        self.upload_at = Some((now + UPLOAD_DEBOUNCE).min(since + UPLOAD_DELAY_MAX));
        // The write may delete data, and so make room.
        if let Some(at) = self.full_at {
            self.retry.not_before = self.retry.not_before.min(at + SHORT_PAUSE);
        }
    }

    /// Handles events of other members that the mailbox is not known to hold. A read comes first,
    /// because their authors may have uploaded them. An upload follows each read. `is_alone` means
    /// that no writer is linked, so this device does not wait for another one to upload them.
    pub(super) fn on_remote_write(&mut self, is_alone: bool, now: Timestamp, rng: &mut SmallRng) {
        let delay = if is_alone {
            UPLOAD_DEBOUNCE
        } else {
            jitter(REMOTE_UPLOAD_DELAY, 1.0 / 3.0, rng)
        };
        self.request(Step::Read, now + delay);
    }

    /// Handles the hint that the mailbox has changed. If the read for the writes of a linked writer
    /// is planned already, the change is probably their upload.
    pub(super) fn on_hint(&mut self, has_writers: bool) {
        if self.read_at.is_none() || !has_writers {
            self.request(Step::Read, self.last_read_at.unwrap_or_default() + HINT_INTERVAL);
        }
    }

    /// Handles a relay that does not know this member. There is nothing to upload then.
    pub(super) fn on_denied(&mut self) {
        self.upload_at = None;
        self.on_succeeded(Step::Upload);
    }

    /// Makes a step due by a time.
    pub(super) fn request(&mut self, step: Step, at: Timestamp) {
        let due = match step {
            Step::Read => self.read_at.get_or_insert(at),
            Step::Upload => self.upload_at.get_or_insert(at),
        };
        *due = at.min(*due);
    }

    /// Handles the successful end of a step.
    pub(super) fn on_succeeded(&mut self, step: Step) {
        self.has_read = step == Step::Read;
        if step == Step::Upload {
            self.retry.failures = 0;
            self.conflicts = 0;
        }
    }

    /// Handles an outdated list. Returns false if that happens too often, and so is a failure.
    pub(super) fn on_conflict(&mut self, now: Timestamp) -> bool {
        self.request(Step::Read, now);
        self.conflicts = self.conflicts.saturating_add(1);
        self.conflicts <= CONFLICTS_MAX
    }

    /// Starts the visit again after a short pause.
    pub(super) fn on_postponed(&mut self, now: Timestamp) {
        self.request(Step::Read, now);
        self.retry.not_before = now + FIRST_PAUSE;
    }

    /// Starts the visit again after the pause of [`Self::retry`].
    pub(super) fn on_failed(&mut self, is_full: bool, now: Timestamp) {
        self.request(Step::Read, now);
        self.full_at = is_full.then_some(now);
    }

    fn next_read(&self) -> Timestamp {
        let poll = self
            .last_read_at
            .map(|last| last + self.pace.stretch(READ_INTERVAL))
            .unwrap_or_default();
        self.read_at.map_or(poll, |at| at.min(poll))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    const START: Timestamp = Timestamp(1_000_000);

    fn steps(schedule: &mut Schedule, now: Timestamp) -> Vec<Step> {
        std::iter::from_fn(|| schedule.take_due(now)).take(9).collect()
    }

    fn after_first_sync() -> Schedule {
        let mut schedule = Schedule::default();
        assert_eq!(steps(&mut schedule, START), [Step::Read, Step::Upload]);
        schedule
    }

    #[test]
    fn debounces_uploads_for_at_most_five_seconds() {
        let mut schedule = after_first_sync();
        schedule.on_local_write(START);
        assert_eq!(schedule.poll_timeout(), START + UPLOAD_DEBOUNCE);
        for half in 1..10 {
            let now = START + UPLOAD_DEBOUNCE / 2 * half;
            assert_eq!(steps(&mut schedule, now), []);
            schedule.on_local_write(now);
        }
        assert_eq!(steps(&mut schedule, START + UPLOAD_DELAY_MAX), [Step::Upload]);
    }

    #[test]
    fn reads_the_list_before_it_uploads_the_writes_of_others() {
        let mut schedule = after_first_sync();
        schedule.on_remote_write(false, START, &mut SmallRng::seed_from_u64(1));
        assert_eq!(steps(&mut schedule, START + Duration::from_secs(9)), []);
        assert_eq!(
            steps(&mut schedule, START + Duration::from_secs(20)),
            [Step::Read, Step::Upload]
        );
    }

    #[test]
    fn uploads_after_a_read_that_was_so_slow_that_the_next_is_due() {
        let mut schedule = Schedule::default();
        assert_eq!(schedule.take_due(START), Some(Step::Read));
        schedule.on_succeeded(Step::Read);
        assert_eq!(schedule.take_due(START + 2 * READ_INTERVAL), Some(Step::Upload));
    }

    #[test]
    fn a_write_shortens_only_the_pause_after_a_lack_of_room() {
        let end = START + Duration::from_mins(5);
        for (is_full, expected) in [(false, end), (true, START + SHORT_PAUSE)] {
            let mut schedule = after_first_sync();
            schedule.retry.not_before = end;
            schedule.on_failed(is_full, START);
            schedule.on_local_write(START);
            assert_eq!(schedule.poll_timeout(), expected);
        }
    }
}
