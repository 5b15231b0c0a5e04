//! New invitations, and their witnesses.

use alloc::vec::Vec;

use super::{MemberError, Roster};
use crate::{
    membership::{Edit, Invitation, LoggedInvitation, MEMBERS_MAX, OperationId, PublicKey, Role, Terms, Ticket, Value},
    time::Timestamp,
};

/// The terms of an invitation for which none are given.
const DEFAULT_USES: u32 = 10;
const DEFAULT_SECONDS: u64 = 7 * 24 * 60 * 60;

/// How many default invitations an admin makes within half of their time. An app that shows a link
/// after each edit would otherwise fill the log.
const RECENT_DEFAULTS_MAX: usize = 4;

/// The most witness statements of an invitation: the inviter's key, and for each of 16 relays its
/// own key and the access key of its mailbox. Without a limit, a hostile relay could fill the
/// inviter's policy by showing a new key at each visit.
const WITNESSES_MAX: usize = 33;

/// How many writers become witnesses in a store without mailboxes.
const WRITER_WITNESSES_MAX: usize = 8;

impl Roster {
    /// Returns the terms of an invitation for a role, if no others are given.
    pub fn default_terms(&self, role: Role, now: Timestamp) -> Terms {
        Terms {
            role,
            uses: DEFAULT_USES,
            expires: self.invitation_time(now) + DEFAULT_SECONDS,
        }
    }

    /// Opens an invitation. `nonce` must be random.
    ///
    /// # Errors
    /// If this member is no admin, the terms are invalid, or the store or the log is full.
    pub fn invite(&mut self, terms: Terms, nonce: [u8; 16], now: Timestamp) -> Result<Ticket, MemberError> {
        self.check_admin()?;
        // The expiry must be in the future by the own clock and by the relay's. This device leaves
        // an invitation out of its key packs as soon as it has expired by either.
        if !terms.is_valid() || terms.expires <= self.seconds(now) {
            return Err(MemberError::InvalidTerms);
        } else if terms.expires <= self.latest_seconds(now) {
            let minutes = (self.latest_seconds(now) - self.seconds(now)).div_ceil(60);
            return Err(MemberError::ClockAhead { minutes });
        } else if !terms.is_public() && self.log.members().len() >= MEMBERS_MAX {
            return Err(MemberError::TooManyMembers);
        }
        let ticket = self.keys.ticket(nonce, terms);
        let invitation = LoggedInvitation::new(ticket.inviter, nonce, terms, ticket.keys().public);
        let mut edit = self.edit(now);
        edit.invite(&invitation);
        if !terms.is_public() {
            self.add_witnesses(&mut edit, invitation.id);
        }
        self.decide(&[self.sign_policy(edit, &[])?], now)?;
        Ok(ticket)
    }

    /// Returns an invitation for writers: an earlier one with the default terms while half of its
    /// time and uses are left and no cutoff follows it, or else a new one. Other members than
    /// admins get the one that they came by.
    ///
    /// # Errors
    /// If this member is no admin, and its own invitation has ended.
    pub fn invite_by_default(&mut self, nonce: [u8; 16], now: Timestamp) -> Result<Ticket, MemberError> {
        let terms = self.default_terms(Role::Writer, now);
        let seconds = self.seconds(now);
        if let Err(error) = self.check_admin() {
            let enrollments = self.log.enrollments_of(&self.keys.identity());
            let is_usable = |ticket: &&Ticket| {
                (enrollments.is_empty()
                    || enrollments
                        .iter()
                        .any(|enrollment| enrollment.invitation == ticket.id()))
                    && self.log.refusal(&ticket.id(), seconds).is_none()
            };
            return self.record.tickets.iter().rfind(is_usable).cloned().ok_or(error);
        }
        let is_reusable = |earlier: &&LoggedInvitation| {
            earlier.inviter == self.keys.identity()
                && earlier.is_usable(seconds)
                && (earlier.terms.role, earlier.terms.uses) == (terms.role, terms.uses)
                && earlier.terms.expires.abs_diff(terms.expires) <= DEFAULT_SECONDS / 2
                && earlier.used <= DEFAULT_USES as usize / 2
                // A member that has left would get the same enrollment again, to which its leave
                // still applies. It needs a new invitation to come back.
                && self.log.joins_by(earlier.id).all(|join| self.log.role(&join.draft.member).is_some())
        };
        let reusable = Vec::from_iter(self.log.invitations().iter().filter(is_reusable));
        // The holder of one from before a cutoff may have kept the packs with the dead data.
        let is_fit = |earlier: &&&LoggedInvitation| {
            earlier.terms.expires >= self.last_cutoff().saturating_add(DEFAULT_SECONDS)
                || reusable.len() >= RECENT_DEFAULTS_MAX
        };
        match reusable
            .iter()
            .filter(is_fit)
            .max_by_key(|earlier| earlier.terms.expires)
        {
            Some(earlier) => Ok(self.keys.ticket(earlier.nonce, earlier.terms)),
            None => self.invite(terms, nonce, now),
        }
    }

    /// Returns the invitation that carries a ticket. `name` is the store's.
    pub fn invitation_for(&self, name: &str, ticket: Ticket) -> Invitation {
        Invitation {
            name: name.into(),
            discovery: self.membership.discovery.clone(),
            store: self.membership.store,
            handover: self.membership.handover,
            ticket,
            relays: self.membership.relays.clone(),
        }
    }

    /// Returns the argument of the last [`Self::set_relay_witnesses`].
    pub fn relay_witnesses(&self) -> &Option<Vec<PublicKey>> {
        &self.relay_witnesses
    }

    /// Takes the keys of the identified relays and their mailboxes, or `None` if the store has no
    /// mailboxes. They become witnesses of this admin's usable invitations.
    pub fn set_relay_witnesses(&mut self, keys: Option<Vec<PublicKey>>, now: Timestamp) {
        if core::mem::replace(&mut self.relay_witnesses, keys) != self.relay_witnesses {
            self.update_witnesses(now);
        }
    }

    /// Adds missing witnesses to this admin's usable invitations. An invitation that was made
    /// offline may lack the keys of the relays, which could then attest no join by it.
    pub(super) fn update_witnesses(&mut self, now: Timestamp) {
        if self.check_admin().is_err() {
            return;
        }
        let mut edit = self.edit(now);
        for invitation in self
            .log
            .invitations()
            .iter()
            .filter(|invitation| !invitation.terms.is_public())
        {
            let is_usable = invitation.is_usable(self.seconds(now));
            if is_usable && invitation.inviter == self.keys.identity() {
                self.add_witnesses(&mut edit, invitation.id);
            }
        }
        // With a full policy, newcomers wait until an admin accepts them.
        if edit.has_effect()
            && let Ok(policy) = self.sign_policy(edit, &[])
        {
            let _ = self.merge(&[policy], now);
        }
    }

    fn add_witnesses(&self, edit: &mut Edit<'_>, invitation: OperationId) {
        let count = self
            .log
            .table()
            .under(invitation)
            .iter()
            .filter(|statement| statement.value == Value::Witness)
            .count();
        let writers = self
            .log
            .members()
            .iter()
            .filter(|member| member.role >= Some(Role::Writer));
        let (others, max) = match &self.relay_witnesses {
            Some(relays) => (relays.clone(), WITNESSES_MAX),
            None => (
                writers.map(|writer| writer.keys.signing).collect(),
                1 + WRITER_WITNESSES_MAX,
            ),
        };
        let keys = [self.keys.credential().key].into_iter().chain(others);
        for key in keys
            .filter(|key| !self.log.is_witness(invitation, *key))
            .take(max.saturating_sub(count))
        {
            edit.add_witness(invitation, key);
        }
    }
}
