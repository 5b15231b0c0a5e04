//! Merges the log with that of one relay, by the LIST requests of a visit.

use alloc::{sync::Arc, vec::Vec};

use super::Roster;
use crate::{
    mailbox::{ListHead, LogOffer},
    membership::{LogDigest, LogError, Names, OFFER_BYTES_MAX, Operation, OperationId, Role, read_offer},
    time::Timestamp,
};

/// A log of up to this many bytes is sent without asking first which operations the relay lacks.
const UNASKED_BYTES_MAX: usize = 4 * 1024;

/// So many joins leave room for all handovers and the longest policy in one request.
const ADMIN_JOINS_MAX: usize = 100;

/// The state of a relay's log, as far as this device knows it.
#[derive(Clone, Debug, Default)]
pub struct RelayLog {
    /// Its digest at the last answer, and the operations that it has named under that digest.
    ids: Option<Vec<OperationId>>,
    digest: Option<LogDigest>,
    /// The own digest, the relay's digest and the length of the own application, after an exchange
    /// that has left nothing to do. The two logs may never become equal, so no further offer is
    /// made until one of these three changes.
    settled: Option<(LogDigest, Option<LogDigest>, usize)>,
    /// The same three when the last offer was made, if it had all that the relay lacked.
    offered: Option<(LogDigest, Option<LogDigest>, usize)>,
    is_denied: bool,
    lacks_room: bool,
    /// See [`ListHead::withheld_bytes`].
    withheld_bytes: usize,
    /// The policies of offers that did not have room for all. They are not sent again while the
    /// relay's log stays the same, so those that it refuses cannot hold up the others.
    tried: Vec<OperationId>,
}

impl RelayLog {
    /// Returns whether the relay had the same log at its last answer.
    pub fn is_level(&self, roster: &Roster) -> bool {
        self.digest == Some(roster.log().digest(Names::Included))
    }

    /// Returns whether the relay had an operation of the own log at its last answer.
    pub fn has(&self, id: &OperationId, roster: &Roster) -> bool {
        self.is_level(roster) && roster.log().contains(id) || self.ids.as_ref().is_some_and(|ids| ids.contains(id))
    }

    /// Returns the digest of the relay's log at its last answer.
    pub fn digest(&self) -> Option<LogDigest> {
        self.digest
    }

    /// Takes the digest of an earlier opening. If the own log has it, no offer is needed at first.
    pub fn assume(&mut self, digest: LogDigest) {
        self.digest.get_or_insert(digest);
    }

    /// Returns whether a quota has kept the last offer out.
    pub fn lacks_room(&self) -> bool {
        self.lacks_room
    }

    /// Returns the length of the operations that the last answer has only announced, and 0 from
    /// then on.
    pub fn take_withheld_bytes(&mut self) -> usize {
        core::mem::take(&mut self.withheld_bytes)
    }

    /// Lets such an offer be made again, because there may be room now.
    pub fn begin_visit(&mut self) {
        if self.lacks_room {
            self.settled = None;
            self.tried.clear();
        }
    }

    /// Returns whether the next request has to make an offer.
    pub fn needs_exchange(&self, roster: &Roster) -> bool {
        (!self.is_level(roster) || !roster.application().is_empty()) && self.settled != Some(self.state(roster))
    }

    /// Returns whether the own log has all operations that the relay had at its last answer. If
    /// not, a pack may look void only because the join of its signer, or the policy that lists it,
    /// is missing here.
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
        let missing = known.map(|known| log.missing_in(known));
        self.offered = known.map(|_| self.state(roster));
        self.needs_exchange(roster).then(|| {
            let missing = missing
                .into_iter()
                .flatten()
                .filter(|operation| !self.tried.contains(&operation.id));
            let mut offered: Vec<_> = missing.chain(roster.application()).collect();
            if offered.iter().map(|operation| operation.bytes().len()).sum::<usize>() > OFFER_BYTES_MAX {
                offered = first_part(offered, roster);
                self.tried.extend(
                    offered
                        .iter()
                        .filter(|policy| policy.is_policy())
                        .map(|policy| policy.id),
                );
                self.offered = self
                    .offered
                    .filter(|_| !offered.iter().any(|policy| policy.is_policy()));
            }
            let mut operations = Vec::new();
            offered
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
        if self.digest.replace(head.log) != Some(head.log) {
            // The relay may have lost operations that it had.
            self.ids = None;
            self.tried.clear();
        }
        if core::mem::replace(&mut self.is_denied, head.is_denied) && !self.is_denied {
            // The relay now also shows the names.
            self.settled = None;
        }
        if let Some(LogOffer { ids, operations }) = &head.offer {
            self.lacks_room = head.lacks_room;
            self.withheld_bytes = head.withheld_bytes;
            self.ids = Some(ids.clone());
            let has_offered_all = self
                .offered
                .is_some_and(|(own, ..)| own == roster.log().digest(Names::Included));
            let operations = read_offer(operations).map_err(|_| LogError::Malformed)?;
            roster.merge(&operations, now)?;
            roster.keep_refused_notes(&operations);
            // Packs are read only after this exchange. Any member can keep sending new names or
            // rekeys, and anybody with a ticket new waiting joins, so the logs might never agree.
            // So the exchange also ends if the relay lacks only names, waiting joins, void
            // policies, or rekeys of other members that are no admins.
            let log = Arc::clone(roster.log());
            let is_foreign_rekey = |operation: &Operation| {
                let member = operation.draft.member;
                operation.generation() > 0
                    && member != roster.keys().identity()
                    && log.role(&member) < Some(Role::Admin)
            };
            let has_all_rights = || {
                log.missing_in(ids)
                    .all(|operation| !log.gives_rights(operation) || is_foreign_rekey(operation))
                    && roster.application().is_empty()
                    && !self.is_denied
            };
            let state = self.state(roster);
            let is_settled = self.offered == Some(state) || has_offered_all && has_all_rights();
            self.settled = (is_settled && head.withheld_bytes == 0).then_some(state);
            // The digests may never become equal: the relay sends no names to a member that has
            // left, and may have given the last use of an invitation to another join. So the own
            // changes count as copied once the relay has all decisions that this member has signed.
            if !log
                .missing_in(ids)
                .any(|operation| log.is_decision(operation) && operation.draft.member == roster.keys().identity())
            {
                roster.on_log_copied(now);
            }
        }
        if self.is_level(roster) {
            self.lacks_room &= self.is_denied;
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

/// Returns the operations for one request. The admins' joins come first, since all else needs them.
/// The own operations follow, so that no flood of others keeps a removal or a rekey back.
fn first_part<'a>(mut operations: Vec<&'a Arc<Operation>>, roster: &Roster) -> Vec<&'a Arc<Operation>> {
    let is_of_admin = |join: &mut &Arc<Operation>| {
        let member = roster.log().member(&join.draft.member);
        join.join().is_some() && member.is_some_and(|member| member.granted == Role::Admin)
    };
    let mut part: Vec<_> = operations.extract_if(.., is_of_admin).take(ADMIN_JOINS_MAX).collect();
    let is_own = |operation: &mut &Arc<Operation>| operation.draft.member == roster.keys().identity();
    part.extend(operations.extract_if(.., is_own));
    part.append(&mut operations);
    let mut bytes = 0;
    part.retain(|operation| {
        bytes += operation.bytes().len();
        bytes <= OFFER_BYTES_MAX
    });
    part
}
