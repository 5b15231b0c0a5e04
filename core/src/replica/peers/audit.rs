//! The audits with one peer: sessions that compare live entries (PROTOCOL.md, "Forks").

use core::{mem, time::Duration};

use crate::time::Timestamp;

/// The shortest time between two audits that compare fingerprints with one peer.
const FINGERPRINT_INTERVAL: Duration = Duration::from_secs(1);

/// The state that an audit compares.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::replica) struct AuditState {
    /// The content digests of this replica and of the peer.
    pub(super) ours: u64,
    pub(super) theirs: u64,
    /// The number of equivocations that are known here.
    pub(super) forks: usize,
}

#[derive(Debug, Default)]
pub(in crate::replica) struct Audit {
    /// Whether the next session is an audit in any case, and whether the current one is.
    is_requested: bool,
    is_running: bool,
    /// The state that the last audit compared, and the one that the current audit compares.
    last: Option<AuditState>,
    current: Option<AuditState>,
    /// The number of audits in a row that did not make the content digests equal.
    inconclusive: u32,
    /// When the peer was last sent fingerprints.
    fingerprinted_at: Option<Timestamp>,
}

impl Audit {
    pub(in crate::replica) fn request(&mut self) {
        self.is_requested = true;
    }

    /// Returns whether an audit is due between equal vectors: after a new equivocation, and when
    /// the contents differ in a state that was not compared yet.
    pub(super) fn is_needed(&self, state: AuditState) -> bool {
        let has_new_forks = state.forks > self.last.map_or(0, |last| last.forks);
        has_new_forks || state.ours != state.theirs && self.last != Some(state)
    }

    /// Returns whether an audit has compared exactly this state, and the contents still differ.
    pub(in crate::replica) fn has_failed(&self, state: AuditState) -> bool {
        state.ours != state.theirs && self.last == Some(state)
    }

    /// Handles a new session, and returns whether it is an audit. `state` is `None` unless both
    /// vectors are equal, because only then are entries compared.
    pub(in crate::replica) fn on_session(&mut self, state: Option<AuditState>) -> bool {
        let is_needed = state.is_some_and(|state| self.is_needed(state));
        self.is_running = mem::take(&mut self.is_requested);
        self.inconclusive += u32::from(is_needed);
        self.current = state.filter(|_| self.is_running || is_needed);
        self.is_running || is_needed
    }

    /// Lets the next session repeat a requested audit.
    pub(in crate::replica) fn on_interrupted(&mut self) {
        self.is_requested |= self.is_running;
    }

    /// Handles a session that has compared the entries.
    pub(in crate::replica) fn on_compared(&mut self) {
        self.last = self.current.or(self.last);
    }

    pub(in crate::replica) fn on_session_ended(&mut self) {
        self.current = None;
    }

    pub(super) fn on_equal_contents(&mut self) {
        self.inconclusive = 0;
    }

    pub(super) fn inconclusive(&self) -> u32 {
        self.inconclusive
    }

    /// Returns whether the peer may be sent fingerprints now. Both sides hash values for them.
    pub(in crate::replica) fn try_fingerprint(&mut self, now: Timestamp) -> bool {
        let is_due = self.fingerprinted_at.is_none_or(|at| at + FINGERPRINT_INTERVAL <= now);
        self.fingerprinted_at = if is_due { Some(now) } else { self.fingerprinted_at };
        is_due
    }
}
