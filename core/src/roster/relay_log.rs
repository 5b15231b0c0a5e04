//! Merges the log with that of one relay, by the LIST requests of a visit.

use alloc::vec::Vec;

use super::Roster;
use crate::{
    mailbox::{ListHead, LogOffer},
    membership::{LogDigest, LogError, Names, OperationId, read_operations},
    time::Timestamp,
};

/// A log of up to this many bytes is sent without asking first what the relay lacks.
const UNASKED_BYTES_MAX: usize = 4 * 1024;

/// What a device knows about the log of a relay.
#[derive(Clone, Debug, Default)]
pub struct RelayLog {
    /// Its operations and its digest at the last answer.
    ids: Option<Vec<OperationId>>,
    digest: Option<LogDigest>,
    /// The own digest, the relay's and the number of applying operations after an exchange that
    /// has changed nothing. Another one is useless until one of them changes.
    settled: Option<(LogDigest, Option<LogDigest>, usize)>,
    /// The same three when the last offer was made, if it had all that the relay lacked.
    offered: Option<(LogDigest, Option<LogDigest>, usize)>,
    is_denied: bool,
}

impl RelayLog {
    /// Returns whether the relay had the same log at its last answer.
    pub fn is_level(&self, roster: &Roster) -> bool {
        self.digest == Some(roster.log().digest(Names::Included))
    }

    /// Returns whether the next request has to make an offer.
    pub fn needs_exchange(&self, roster: &Roster) -> bool {
        (!self.is_level(roster) || !roster.application().is_empty()) && self.settled != Some(self.state(roster))
    }

    /// Returns whether the own log has all that the relay had at its last answer. Otherwise packs
    /// may be valid that do not seem so.
    pub fn is_covered(&self, roster: &Roster) -> bool {
        self.is_level(roster)
            || self
                .ids
                .as_ref()
                .is_some_and(|ids| ids.iter().all(|id| roster.log().contains(id)))
    }

    /// Returns the ids and the operations of the next offer, if one is needed.
    pub fn offer(&mut self, roster: &Roster) -> Option<(Vec<OperationId>, Vec<u8>)> {
        let log = roster.log();
        let known = self
            .ids
            .as_deref()
            .or((log.bytes() <= UNASKED_BYTES_MAX).then_some(&[]));
        self.offered = known.map(|_| self.state(roster));
        self.needs_exchange(roster).then(|| {
            let mut operations = known
                .map(|known| log.encode(known, Names::Included))
                .unwrap_or_default();
            roster
                .application()
                .iter()
                .for_each(|operation| operations.extend_from_slice(operation.bytes()));
            (log.ids(Names::Included), operations)
        })
    }

    /// Takes the head of an answer.
    ///
    /// # Errors
    /// If its operations cannot be merged.
    pub fn on_answer(&mut self, head: &ListHead<'_>, roster: &mut Roster, now: Timestamp) -> Result<(), LogError> {
        self.digest = Some(head.log);
        if core::mem::replace(&mut self.is_denied, head.denied_by.is_some()) && !self.is_denied {
            // The relay now also shows the names.
            self.settled = None;
        }
        if let Some(LogOffer { ids, operations }) = &head.offer {
            self.ids = Some(ids.clone());
            let has_offered_all = self
                .offered
                .is_some_and(|(own, ..)| own == roster.log().digest(Names::Included));
            roster.merge(&read_operations(operations).map_err(|_| LogError::Signature)?, now)?;
            // Names may change all the time, and the packs must not wait for them.
            let lacks_only_names = || {
                roster.log().missing_in(ids).all(|operation| operation.is_name())
                    && roster.application().is_empty()
                    && !self.is_denied
            };
            let state = self.state(roster);
            self.settled = (self.offered == Some(state) || has_offered_all && lacks_only_names()).then_some(state);
        }
        if self.is_level(roster) {
            roster.on_log_copied(now);
        }
        Ok(())
    }

    fn state(&self, roster: &Roster) -> (LogDigest, Option<LogDigest>, usize) {
        (
            roster.log().digest(Names::Included),
            self.digest,
            roster.application().len(),
        )
    }
}
