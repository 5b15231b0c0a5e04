//! The last known state of one peer, and whether it equals the own.

use crate::{id::Digest, time::Timestamp};

#[derive(Debug, Default)]
pub(in crate::replica) struct Agreement {
    /// The digests of the peer's vector and contents, and when they were received.
    theirs: Option<(Digest, u64, Timestamp)>,
    /// The digests of both vectors when the last session ended. Until one of them changes, another
    /// session would bring nothing.
    last_session: Option<(Digest, Digest)>,
    state: State,
    /// Since when the vectors differ.
    differs_since: Option<Timestamp>,
}

/// The result of the last comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Unknown,
    OtherVector,
    OtherContents,
    Equal,
}

impl Agreement {
    /// Takes the digests of the peer's vector and contents.
    pub(in crate::replica) fn set(&mut self, vector: Digest, contents: u64, now: Timestamp) {
        self.theirs = Some((vector, contents, now));
    }

    pub(in crate::replica) fn digests(&self) -> Option<(Digest, u64)> {
        self.theirs.map(|(vector, contents, _)| (vector, contents))
    }

    pub(super) fn received_at(&self) -> Option<Timestamp> {
        self.theirs.map(|(.., at)| at)
    }

    pub(super) fn differs_since(&self) -> Option<Timestamp> {
        self.differs_since
    }

    pub(super) fn has_same_vector(&self) -> bool {
        matches!(self.state, State::OtherContents | State::Equal)
    }

    pub(in crate::replica) fn is_equal(&self) -> bool {
        self.state == State::Equal
    }

    pub(in crate::replica) fn on_session_ended(&mut self, ours: Digest) {
        self.last_session = self.theirs.map(|(theirs, ..)| (ours, theirs));
    }

    /// Returns whether a session between exactly the present two vectors has ended.
    pub(super) fn is_settled(&self, ours: Digest) -> bool {
        self.theirs
            .is_some_and(|(theirs, ..)| self.last_session == Some((ours, theirs)))
    }

    /// Handles a local change. Returns whether callers have to be notified.
    pub(super) fn mark_stale(&mut self) -> bool {
        let was_equal = self.is_equal();
        if self.state != State::Unknown {
            self.state = State::OtherVector;
        }
        was_equal
    }

    /// Compares the peer's digests with these. Returns whether callers have to be notified.
    pub(super) fn compare(&mut self, vector: Digest, contents: u64, now: Timestamp) -> bool {
        let before = (self.state == State::Unknown, self.is_equal());
        self.state = match self.digests() {
            None => State::Unknown,
            Some((theirs, _)) if theirs != vector => State::OtherVector,
            Some((_, theirs)) if theirs != contents => State::OtherContents,
            Some(_) => State::Equal,
        };
        self.differs_since = (self.state == State::OtherVector).then(|| self.differs_since.unwrap_or(now));
        before != (self.state == State::Unknown, self.is_equal())
    }
}
