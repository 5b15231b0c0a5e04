//! The own operations: invitations, changes of roles, and the name.

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use super::{Flags, Roster};
use crate::{
    id::MemberId,
    membership::{
        Act, Body, Draft, Invitation, LogError, LoggedInvitation, MEMBER_NAME_BYTES_MAX, MEMBERS_MAX, Operation,
        OperationId, PackHash, Role, Terms, Ticket,
    },
    mutation::Mutation,
    time::Timestamp,
};

/// The terms of an invitation for which none are given.
const DEFAULT_USES: u32 = 1_000;
const DEFAULT_SECONDS: u64 = 7 * 24 * 60 * 60;

/// Why an operation was not made. Nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MemberError {
    /// This member is no admin.
    NotAnAdmin,
    /// The member or invitation ranks above this admin, or is this admin.
    NotBelow,
    /// This device is no member.
    NotAMember,
    /// The log has no such member.
    NoSuchMember,
    /// The log has no such invitation.
    NoSuchInvitation,
    /// The role and the number of uses do not fit together, or the expiry has passed.
    InvalidTerms,
    /// The name is longer than [`MEMBER_NAME_BYTES_MAX`].
    NameTooLong,
    /// The store has [`MEMBERS_MAX`] members, or its log is full.
    TooManyMembers,
}

impl Roster {
    /// Returns the terms of an invitation for a role, if no others are given.
    pub fn default_terms(&self, role: Role, now: Timestamp) -> Terms {
        Terms {
            role,
            uses: if role == Role::Admin { 1 } else { DEFAULT_USES },
            expires: self.seconds(now) + DEFAULT_SECONDS,
        }
    }

    /// Opens an invitation.
    ///
    /// # Errors
    /// If this member is no admin, the terms are invalid, or the store is full.
    pub fn invite(&mut self, terms: Terms, now: Timestamp) -> Result<Ticket, MemberError> {
        let act = self.next_act()?;
        if !terms.is_valid() || terms.expires <= self.seconds(now) {
            return Err(MemberError::InvalidTerms);
        }
        if !terms.is_public() && self.log.members().iter().filter(|member| member.role.is_some()).count() >= MEMBERS_MAX
        {
            return Err(MemberError::TooManyMembers);
        }
        let ticket_for = |seen: &[OperationId]| self.keys.ticket(act.number, terms, seen);
        let draft = self
            .log
            .draft_invite(self.keys.identity(), act, terms, |seen| ticket_for(seen).keys().public);
        let ticket = ticket_for(&draft.seen);
        self.change(draft, now)?;
        Ok(ticket)
    }

    /// Returns an invitation for writers: the last one with the default terms while half of its
    /// time is left, or else a new one. Other members than admins get the one that they came by.
    ///
    /// # Errors
    /// If this member is no admin, and its own invitation has ended.
    pub fn invite_by_default(&mut self, now: Timestamp) -> Result<Ticket, MemberError> {
        let (terms, seconds) = (self.default_terms(Role::Writer, now), self.seconds(now));
        if self.next_act().is_err() {
            let is_open = self.invitation().is_none_or(|invitation| invitation.is_open(seconds));
            return self
                .membership
                .ticket
                .clone()
                .filter(|_| is_open)
                .ok_or(MemberError::NotAnAdmin);
        }
        let is_reusable = |last: &&LoggedInvitation| {
            last.inviter == self.keys.identity()
                && last.is_open(seconds)
                && (last.terms.role, last.terms.uses) == (terms.role, terms.uses)
                && (terms.expires - DEFAULT_SECONDS / 2..=terms.expires + DEFAULT_SECONDS / 2)
                    .contains(&last.terms.expires)
        };
        let last = self.log.invitations().iter().rfind(is_reusable);
        match last.zip(
            self.log
                .operations()
                .iter()
                .find(|operation| Some(operation.id) == last.map(|last| last.id)),
        ) {
            Some((last, operation)) => Ok(self.keys.ticket(last.number, last.terms, &operation.draft.seen)),
            None => self.invite(terms, now),
        }
    }

    /// Returns the invitation that carries a ticket. `name` is the store's.
    pub fn invitation_for(&self, name: &str, ticket: Ticket) -> Invitation {
        Invitation {
            name: name.into(),
            discovery: self.membership.discovery.clone(),
            store: self.membership.store,
            ticket,
            relays: self.membership.relays.clone(),
        }
    }

    /// Checks that [`Self::set_role`] is allowed. Returns whether the role is lower than before, so
    /// that the mailboxes have to be read first.
    ///
    /// # Errors
    /// As [`Self::set_role`].
    pub fn check_role(&self, member: MemberId, role: Option<Role>) -> Result<bool, MemberError> {
        self.next_act()?;
        // A removed member comes back only by an invitation, for which it has to ask.
        let found = self
            .log
            .find_members(&member.0)
            .max_by_key(|found| found.role)
            .filter(|found| found.role.is_some() || role.is_none());
        let found = found.ok_or(MemberError::NoSuchMember)?;
        match self.log.may_change(&self.keys.identity(), &found.identity) {
            true => Ok(role < found.role),
            false => Err(MemberError::NotBelow),
        }
    }

    /// Changes the role of a member, or removes it with `None`. `packs` are the valid packs that
    /// the mailboxes have just listed.
    ///
    /// # Errors
    /// If this member is no admin above the other, or there is no such member.
    pub fn set_role(
        &mut self,
        member: MemberId,
        role: Option<Role>,
        packs: &[PackHash],
        now: Timestamp,
    ) -> Result<(), MemberError> {
        self.check_role(member, role)?;
        let log = Arc::clone(&self.log);
        for found in log
            .find_members(&member.0)
            .filter(|found| found.role.is_some() && found.role != role)
        {
            self.change(
                self.log
                    .draft_role(self.keys.identity(), self.next_act()?, found.identity, role, packs),
                now,
            )?;
            // A surplus admin may have closed an invitation that it came by, and its acts end here.
            let after = Arc::clone(&self.log);
            let is_reopened = |invitation: &&LoggedInvitation| {
                !invitation.is_closed
                    && invitation.joins.iter().any(|join| join.draft.member == found.identity)
                    && log.invitation(&invitation.id).is_some_and(|before| before.is_closed)
            };
            let reopened: Vec<_> = after.invitations().iter().filter(is_reopened).collect();
            if !reopened.is_empty() {
                self.change(
                    after.draft_close(self.keys.identity(), self.next_act()?, &reopened, packs),
                    now,
                )?;
            }
        }
        Ok(())
    }

    /// Checks that [`Self::revoke`] is allowed.
    ///
    /// # Errors
    /// As [`Self::revoke`].
    pub fn check_revoke(&self, id: &OperationId) -> Result<&LoggedInvitation, MemberError> {
        self.next_act()?;
        let invitation = self.log.invitation(id).ok_or(MemberError::NoSuchInvitation)?;
        let may_close = self.log.may_close(&self.keys.identity(), invitation);
        may_close.then_some(invitation).ok_or(MemberError::NotBelow)
    }

    /// Closes an invitation. Those who have joined by it stay. `packs` is as in [`Self::set_role`].
    ///
    /// # Errors
    /// If this member is no admin above those invited, or there is no such invitation.
    pub fn revoke(&mut self, id: &OperationId, packs: &[PackHash], now: Timestamp) -> Result<(), MemberError> {
        match self.check_revoke(id)? {
            invitation if invitation.is_closed => Ok(()),
            invitation => self.change(
                self.log
                    .draft_close(self.keys.identity(), self.next_act()?, &[invitation], packs),
                now,
            ),
        }
    }

    /// Makes packs of former writers valid. Without any, it only checks the right to do so.
    ///
    /// # Errors
    /// If this member is no admin.
    pub fn vouch_for(&mut self, packs: &[PackHash], now: Timestamp) -> Result<(), MemberError> {
        let act = self.next_act()?;
        if packs.is_empty() {
            return Ok(());
        }
        self.change(self.log.draft_vouch(self.keys.identity(), act, packs), now)
    }

    /// Returns the invitations that are used up or expired, and that this member has to close.
    pub fn finished_invitations(&self, now: Timestamp) -> Vec<&LoggedInvitation> {
        // Closing cannot be undone, so both clocks have to agree.
        let seconds = self.seconds(now).min(now.0 / 1_000);
        let is_finished = |invitation: &&LoggedInvitation| {
            !invitation.is_closed
                && !invitation.is_open(seconds)
                && self.log.may_close(&self.keys.identity(), invitation)
        };
        let finished = self.log.invitations().iter().filter(is_finished);
        finished
            .filter(|_| !self.mutated.is(Mutation::InvitationsNeverClosed))
            .collect()
    }

    /// Closes these invitations for good. Call it right after all mailboxes were read, or without
    /// mailboxes while a writer is linked: newcomers that are unknown here lose their roles.
    pub fn close_finished(&mut self, packs: &[PackHash], now: Timestamp) {
        let finished = self.finished_invitations(now);
        if let (false, Ok(act)) = (finished.is_empty(), self.next_act()) {
            // A full log leaves this to the owner.
            let _ = self.sign(self.log.draft_close(self.keys.identity(), act, &finished, packs), now);
        }
    }

    /// Sets the own name.
    ///
    /// # Errors
    /// If the name is too long, or this device is no member and is not joining.
    pub fn set_name(&mut self, name: &str, now: Timestamp) -> Result<(), MemberError> {
        if name.len() > MEMBER_NAME_BYTES_MAX {
            return Err(MemberError::NameTooLong);
        }
        if self.access == super::Access::Joining {
            self.suggest_name(name, now);
            return Ok(());
        }
        let me = self.log.member(&self.keys.identity()).filter(|me| me.role.is_some());
        let counter = match me
            .ok_or(MemberError::NotAMember)?
            .name
            .as_ref()
            .map(|name| &name.draft.body)
        {
            Some(Body::Name(counter, _)) => counter.saturating_add(1),
            _ => 1,
        };
        Ok(self.merge(&[self.name_operation(counter, name)], now)?)
    }

    /// Sets the name that this member takes unless it has one. A name that is too long is left out.
    pub fn suggest_name(&mut self, name: &str, now: Timestamp) {
        if name.len() <= MEMBER_NAME_BYTES_MAX {
            self.first_name = Some(name.into());
            self.take_first_name(now);
            self.update_access(now);
        }
    }

    /// Gives this member its first name. It has the counter 0, so it loses against any that another
    /// device has set.
    pub(super) fn take_first_name(&mut self, now: Timestamp) {
        let me = self.log.member(&self.keys.identity()).filter(|me| me.role.is_some());
        if let Some(has_name) = me.map(|me| me.name.is_some())
            && let Some(name) = self.first_name.take().filter(|_| !has_name)
        {
            // In a full log, the member stays without a name.
            let _ = self.merge(&[self.name_operation(0, &name)], now);
        }
    }

    pub(super) fn name_operation(&self, counter: u64, name: &str) -> Arc<Operation> {
        let me = self.keys.identity();
        let body = Body::Name(counter, self.membership.discovery.seal_name(&me, name));
        Draft::new(me, body).sign(&self.keys.pair.signing, self.log.owner())
    }

    fn next_act(&self) -> Result<Act, MemberError> {
        self.log.next_act(&self.keys.identity()).ok_or(MemberError::NotAnAdmin)
    }

    fn change(&mut self, draft: Draft, now: Timestamp) -> Result<(), MemberError> {
        self.sign(draft, now)?;
        self.set_flags(Flags {
            has_unsent_change: true,
            ..self.flags
        });
        Ok(())
    }

    fn sign(&mut self, draft: Draft, now: Timestamp) -> Result<(), MemberError> {
        Ok(self.merge(&[draft.sign(&self.keys.pair.signing, self.log.owner())], now)?)
    }
}

impl From<LogError> for MemberError {
    /// The own signatures are right, so the log is full.
    fn from(_: LogError) -> Self {
        Self::TooManyMembers
    }
}

impl fmt::Display for MemberError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotAnAdmin => "only an admin can do this; ask one to do it, or for the role `admin`",
            Self::NotBelow => "an admin cannot change itself or the admins above it; ask a higher admin, or the owner",
            Self::NotAMember => "this device is no member of the store; ask an admin for an invitation",
            Self::NoSuchMember => "the store has no member with this id; take one from the list of members",
            Self::NoSuchInvitation => "the store has no invitation with this id; take one from the list of invitations",
            Self::InvalidTerms => "an invitation must expire in the future, one for an admin has one use, and a public link is for readers",
            Self::NameTooLong => "a member's name may have up to 128 bytes of UTF-8; shorten it",
            Self::TooManyMembers => "the store has 1,000 members, or its membership log is full; remove members, or let readers use a public link",
        })
    }
}

impl core::error::Error for MemberError {}
