//! Witnesses: the relays and members that let newcomers in. Only a witness looks at its clock. Its
//! *attestation* then proves to everybody, and permanently, that a join came in time.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Column, Enrollment, Log, LogError, MEMBERS_MAX, Operation, OperationId, PublicKey, SigningKey, groups::Groups,
};

/// Why an invitation lets nobody in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// Its time is over, or it has lapsed.
    Expired,
    /// As many have joined as it allows.
    UsedUp,
    /// An admin has ended it, or its admin was removed.
    Revoked,
    /// The store has [`MEMBERS_MAX`] members.
    TooManyMembers,
}

impl Log {
    /// Returns why an invitation cannot be used at a time, in seconds since 1970. `None` also if it
    /// is unknown.
    pub fn refusal(&self, id: &OperationId, now: u64) -> Option<Refusal> {
        match self.invitation(id) {
            None => self.table.state(*id).map(|_| Refusal::Revoked),
            Some(invitation) if invitation.is_used_up() => Some(Refusal::UsedUp),
            Some(invitation) if !invitation.is_usable(now) => Some(Refusal::Expired),
            Some(invitation) => (!invitation.terms.is_public() && self.is_full(0)).then_some(Refusal::TooManyMembers),
        }
    }

    /// Returns whether the attestations of a key count for an invitation.
    pub fn is_witness(&self, invitation: OperationId, key: PublicKey) -> bool {
        self.table
            .get(Enrollment::new(invitation, key.id()), Column::Witness)
            .is_some()
    }

    /// Like [`Self::merge`], and attests the offered joins whose invitations are usable at a time,
    /// in seconds since 1970. That needs a key that is one of their witnesses.
    ///
    /// A relay also passes the access key of the mailbox, which the invitation has to name like a
    /// witness. Anybody can make another mailbox for a store, in which no admin would see the join.
    ///
    /// # Errors
    /// As [`Self::merge`].
    pub fn merge_as_witness(
        &self,
        offered: &[Arc<Operation>],
        key: &SigningKey,
        mailbox: Option<PublicKey>,
        now: u64,
    ) -> Result<Option<Self>, LogError> {
        let merged = self.merge(offered)?;
        let log = merged.as_ref().unwrap_or(self);
        let mut attested = Vec::new();
        let mut by_invitation = Groups::default();
        for join in offered
            .iter()
            .filter(|join| join.join().is_some() && !log.contains(&join.id))
        {
            let enrollment = join.enrollment();
            let Some(invitation) = log.invitation(&enrollment.invitation) else {
                continue;
            };
            // Other logs ignore the attestation of a key that the inviter has not named.
            if log.is_witness(invitation.id, key.public())
                // In a mailbox that the inviter has not named, no admin would see the newcomer.
                && mailbox.is_none_or(|mailbox| log.is_witness(invitation.id, mailbox))
                // Only here does the expiry decide on a join: evaluating a log uses no clock.
                && invitation.is_usable(now)
                // `used` lacks the joins that this loop has attested, so they are added.
                && invitation.used + by_invitation.get(&invitation.id).len() < invitation.terms.uses as usize
                // A member that opens a link again must not spend a use, unless its role rises.
                && log.role(&enrollment.member) < Some(invitation.terms.role)
                // A removal is final, so the attestation would have no effect.
                && !log.table.removes(enrollment)
                // The size of a log is bounded by the number of its members.
                && !log.is_full(attested.len())
            {
                // The merge above verifies only the joins that it stores, and may have left this
                // one out.
                if !join.verify(self.store()) {
                    return Err(LogError::Signature);
                }
                by_invitation.add(invitation.id, attested.len());
                attested.push(join.cosign(key, self.store()));
            }
        }
        if attested.is_empty() {
            return Ok(merged);
        }
        // A log drops the name of a non-member. The newcomers are members now, so the offer is
        // merged again.
        attested.extend_from_slice(offered);
        Ok(log.merge(&attested)?.or(merged))
    }

    fn is_full(&self, newcomers: usize) -> bool {
        self.members.len() + newcomers >= MEMBERS_MAX
    }
}
