//! Copies a store to all its mailboxes, and proves that each copy is complete. That is how a store
//! moves to another relay.

use gossipstore_core::roster::MemberError;

use super::{Mailboxes, relay_copy::RelayCopy};
use crate::status::{Access, MailboxState, Status};

const STRANDED: &str = "it has writes only from a removed member; wait for a writer that has them, or accept them";

/// Why a mailbox may lack a part of the store. The others are filled all the same.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FillError {
    /// This member may not upload.
    #[error("only a writer can fill mailboxes; ask one to do it")]
    NotAWriter,
    /// Another device has signed this one out.
    #[error("{}", MemberError::SignedOut)]
    SignedOut,
    /// The store has no relays.
    #[error("the store has no mailboxes; open it with relays, and with their mailboxes")]
    NoRelays,
    /// A mailbox could not be read or written.
    #[error("the mailbox at {relay} is not complete: {reason}; mend that, and try again")]
    Incomplete {
        /// The address of its relay.
        relay: String,
        /// The cause, in English.
        reason: String,
    },
}

impl Mailboxes {
    /// Reads all mailboxes anew, and gives each the writes and files that it lacks. On success,
    /// each mailbox at `relays` has the data of this device and of the other mailboxes at `relays`.
    /// `None` means the relays of the options. [`Self::run`] must be running.
    ///
    /// # Errors
    /// Fails if this member is no writer, and if one of these relays cannot be read or written.
    pub async fn fill(&self, relays: Option<Vec<String>>) -> Result<(), FillError> {
        let relays = relays.unwrap_or_else(|| self.store.configured_relays());
        self.lock().visit_anew(|_| true);
        self.flush().await;
        // A new relay learns the roles from this device's membership log. A new device may get that
        // log only in the first round, from the old relay, and is denied until then. So the
        // mailboxes that have failed get a second round.
        self.lock().visit_anew(RelayCopy::has_failed);
        let status = self.flush().await;
        match status.access {
            Access::Reader | Access::Left | Access::Removed => return Err(FillError::NotAWriter),
            Access::SignedOut => return Err(FillError::SignedOut),
            _ => {}
        }
        // If this device has never completed a sync (`arrived` is false), the data may be only at a
        // relay outside `relays`. So all mailboxes are checked in that case.
        let unread = status
            .mailboxes
            .iter()
            .filter(|_| !status.arrived)
            .map(|mailbox| &mailbox.relay);
        for relay in relays.iter().chain(unread) {
            if let Some(reason) = problem_of(relay, &status) {
                return Err(FillError::Incomplete {
                    relay: relay.clone(),
                    reason: reason.into(),
                });
            }
        }
        (!relays.is_empty()).then_some(()).ok_or(FillError::NoRelays)
    }
}

fn problem_of<'a>(relay: &str, status: &'a Status) -> Option<&'a str> {
    match status.mailboxes.iter().find(|mailbox| mailbox.relay == relay) {
        None => Some("it keeps no mailboxes, or the store is open without it"),
        Some(mailbox) if mailbox.has_stranded_writes => Some(STRANDED),
        Some(mailbox) if mailbox.state == MailboxState::Saved => None,
        Some(mailbox) => Some(mailbox.error.as_deref().unwrap_or("the store is closed")),
    }
}
