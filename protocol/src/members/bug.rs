//! Deliberate bugs of the log, which the simulation must find (mutation testing).
//!
//! The rules must stay easy to review. So a bug is one condition, without a field or an algorithm
//! of its own, and a function has at most one.

#[cfg(feature = "mutations")]
use super::Log;

/// A deliberate bug. Only a build with the feature `mutations` can have one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs, reason = "each name states its bug")]
pub enum LogBug {
    // Policies.
    NewestPolicyWins,
    VoidPolicyDropped,
    // Statements.
    CounterAsTime,
    RemovedStayStored,
    StaleRemovalSparesAdmin,
    // Invitations.
    WitnessIgnoresExpiry,
    NoLapse,
    UsesUnchecked,
    OfferedFirst,
    ClosingKeepsNobody,
    AcceptKeepsNobody,
    NobodyWaits,
    InvitationStaysOpen,
    // The ends of keys.
    RemovalsNotReissued,
    PurgeReissuesAll,
    TrimmingForgetsNamed,
    OldKeyCounts,
    OldKeyLeaves,
    LastRekeyWins,
    RekeyWithoutPolicy,
    HandoverWithoutPolicy,
    LaterHandoverWins,
    HandoverPolicyStays,
    FormerTenureCounts,
    UnseenGrantReissued,
    UnseenKeyUnreported,
    // Signatures and packs.
    PacksIgnored,
    SignatureUnchecked,
    RelayTakesReaders,
}

/// The deliberate bug of a log, if it has one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bugs(#[cfg(feature = "mutations")] Option<LogBug>);

#[cfg(feature = "mutations")]
impl Log {
    /// Returns the same log with a deliberate bug.
    #[must_use]
    pub fn with_bug(&self, bug: LogBug) -> Self {
        let mut log = self.clone();
        log.bugs = Bugs(Some(bug));
        log
    }
}

impl Bugs {
    #[cfg(feature = "mutations")]
    pub(crate) fn has(self, bug: LogBug) -> bool {
        self.0 == Some(bug)
    }

    #[cfg(not(feature = "mutations"))]
    pub(crate) fn has(self, _: LogBug) -> bool {
        false
    }
}
