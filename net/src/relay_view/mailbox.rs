//! A mailbox as other tasks see it: the calls that it takes, and the report of its own task.

use std::sync::Arc;

use gossipstore_core::{
    causality::VersionVector,
    files::Reference,
    mailbox::Packs,
    membership::{LogDigest, OperationId},
    roster::Change,
    time::Timestamp,
};

use crate::{
    status::Reach,
    storage::{MaybeSend, MaybeSync, Pending},
};

/// The mailbox at one address, for other tasks than the one that keeps it up to date.
pub(crate) trait Mailbox: MaybeSend + MaybeSync {
    fn url(&self) -> &str;

    /// Returns false once the relay is known to keep no mailboxes.
    fn exists(&self) -> bool;

    /// Returns the bytes that the mailbox has for a part, decrypted but not verified.
    fn read(&self, file: Reference, part: u32) -> Pending<Option<Vec<u8>>>;

    /// Merges the logs, and answers a question. Fails with the reason.
    fn ask(&self, question: Question) -> Pending<Result<Packs, String>>;
}

/// A question that a change of members asks each mailbox.
#[derive(Clone)]
pub(crate) enum Question {
    /// Only its log, also if this device is no member. The answer has no packs. With an operation,
    /// it fails unless the relay has that afterwards.
    Log(Option<OperationId>),
    /// Its valid packs, as far as their headers show.
    Headers,
    /// Its packs, after the writers that a change will demote were announced to the relay.
    Packs(Change),
}

/// The facts about a mailbox. The status compares them with the replica each time it is read, so it
/// is right immediately after a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MailboxReport {
    pub(crate) relay: String,
    pub(crate) url: String,
    pub(crate) reach: Reach,
    /// `None` until it has been listed.
    pub(crate) contents: Option<Contents>,
    /// See [`Packs::valid_at_recovery`].
    pub(crate) valid_at_recovery: Option<u64>,
    /// The last log that the mailbox has got, with a key for it.
    pub(crate) log: Option<LogDigest>,
    pub(crate) has_stranded_writes: bool,
    /// Why the last step has failed.
    pub(crate) error: Option<String>,
}

/// What the last list has shown of a mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Contents {
    /// The events in the mailbox.
    pub(crate) vector: Arc<VersionVector>,
    /// False if this device may lack some of its events, because it cannot read their packs.
    pub(crate) is_readable: bool,
    /// When the last read has ended.
    pub(crate) read_at: Timestamp,
}

impl MailboxReport {
    pub(super) fn is_read(&self) -> bool {
        self.contents.as_ref().is_some_and(|contents| contents.is_readable)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.error.is_some() || self.reach.error().is_some()
    }

    pub(super) fn stored(&self) -> Option<&VersionVector> {
        self.contents.as_ref().map(|contents| &*contents.vector)
    }
}
