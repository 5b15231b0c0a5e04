//! The encoding of an event's timestamp.

use super::super::bytes::{unzigzag, zigzag};
use crate::time::Hlc;

/// The encoded form of a timestamp relative to the previous one, without the counter that may
/// follow. The default is the form of an equal timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct TimestampForm(pub(super) u64);

impl TimestampForm {
    /// Returns the form of a timestamp that follows `previous`.
    pub(super) fn of(hlc: Hlc, previous: Hlc) -> Self {
        // Both operands have 48 bits, so the difference leaves room for the two flag bits.
        let difference = zigzag((hlc.0 >> 16).wrapping_sub(previous.0 >> 16) as i64);
        Self(match difference.checked_sub(1) {
            None => (hlc.0.wrapping_sub(previous.0) & COUNTER_MASK) << 1,
            Some(difference) => difference << 2 | u64::from(hlc.0 & COUNTER_MASK != 0) << 1 | 1,
        })
    }

    /// Whether the counter follows.
    pub(super) fn is_counted(self) -> bool {
        self.0 & 3 == 3
    }

    /// Returns the timestamp. `counter` is the counter that follows, or 0. Returns `None` if the
    /// result is out of range.
    pub(super) fn timestamp(self, previous: Hlc, counter: u64) -> Option<Hlc> {
        let (millis, before) = (previous.0 >> 16, previous.0 & COUNTER_MASK);
        let (millis, counter) = if self.0 & 1 == 0 {
            let more = Some(self.0 >> 1).filter(|more| *more <= COUNTER_MASK)?;
            (millis, (before + more) & COUNTER_MASK)
        } else {
            (millis.wrapping_add(unzigzag((self.0 >> 2) + 1) as u64), counter)
        };
        (millis >> 48 == 0 && counter <= COUNTER_MASK).then_some(Hlc(millis << 16 | counter))
    }
}

/// The bits of a timestamp that hold the counter within a millisecond.
pub(super) const COUNTER_MASK: u64 = 0xffff;
