//! New operations, with all that they have to list.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Act, Body, Draft, Identity, Invitation, Log, LogBug, Operation, OperationId, PackHash, PublicKeys, Role, Target,
    Terms,
    groups::Groups,
    operation::{JOIN_SEEN_MAX, LISTED_PACKS_MAX},
    roles::latest,
};

/// How many joins of one member by one invitation stay: those of two devices with different logs.
const JOINS_PER_MEMBER_MAX: usize = 2;

impl Log {
    /// Returns the authority for the next operation of a member. `None` if it is no admin.
    pub fn next_act(&self, admin: &Identity) -> Option<Act> {
        let (_, appointment) = self.member(admin)?.appointment?;
        let own = self
            .operations
            .iter()
            .filter(|operation| operation.draft.member == *admin);
        let last = own.filter_map(|operation| Some(operation.act()?.number)).max();
        let number = last.map_or(0, |last| last.saturating_add(1));
        Some(Act { appointment, number })
    }

    /// Returns whether one member can change the role of another: an admin can change all, except
    /// itself and the admins above it.
    pub fn may_change(&self, admin: &Identity, member: &Identity) -> bool {
        self.rank(admin)
            .is_some_and(|own| self.rank(member).is_none_or(|other| own < other))
    }

    /// Returns whether a member can close an invitation.
    pub fn may_close(&self, admin: &Identity, invitation: &Invitation) -> bool {
        self.rank(admin)
            .is_some_and(|own| invitation.terms.role < Role::Admin || own < invitation.rank)
    }

    /// Drafts an invitation. It lists all that no earlier one lists, so a newcomer learns every
    /// removal that its inviter knew. `keys_for` gets that list.
    pub fn draft_invite(
        &self,
        admin: Identity,
        act: Act,
        terms: Terms,
        keys_for: impl FnOnce(&[OperationId]) -> PublicKeys,
    ) -> Draft {
        let mut listed = Groups::default();
        for invite in self
            .operations
            .iter()
            .filter(|operation| matches!(operation.draft.body, Body::Invite(..)))
        {
            invite.draft.seen.iter().for_each(|id| listed.add(*id, 0));
        }
        let unlisted = self
            .operations
            .iter()
            .filter(|operation| !operation.is_name() && !listed.contains(&operation.id));
        let seen = sorted_ids(&mut unlisted.map(|operation| operation.id));
        let body = Body::Invite(act, terms, keys_for(&seen));
        Draft {
            seen,
            ..Draft::new(admin, body)
        }
    }

    /// Drafts a join. It lists the last changes about the member, which it overrides.
    pub fn draft_join(&self, member: Identity, invitation: OperationId) -> Draft {
        let is_about = |at: &usize| self.roles.is_valid[*at] && is_about(&self.operations[*at], &member);
        let changes: Vec<usize> = (0..self.operations.len()).filter(is_about).collect();
        let latest = latest(&self.operations, &changes).into_iter().take(JOIN_SEEN_MAX);
        Draft {
            seen: sorted_ids(&mut latest.map(|change| change.id)),
            ..Draft::new(member, Body::Join(invitation))
        }
    }

    /// Drafts a change of a role. A lower role also closes the invitations that the member came by.
    /// `packs` are the valid packs that the mailboxes have just listed.
    pub fn draft_role(
        &self,
        admin: Identity,
        act: Act,
        member: Identity,
        role: Option<Role>,
        packs: &[PackHash],
    ) -> Draft {
        let is_lower = role < self.role(&member);
        let came_by = |invitation: &&Invitation| {
            let has_joined = invitation.joins.iter().any(|join| join.draft.member == member);
            is_lower && has_joined && !invitation.is_closed && !self.bugs.has(LogBug::InvitationStaysOpen)
        };
        let closes: Vec<_> = self.invitations().iter().filter(came_by).collect();
        let made = self
            .invitations()
            .iter()
            .filter(|invitation| invitation.inviter == member);
        let mut accepted = Groups::default();
        for invitation in self.invitations() {
            self.accepted(invitation)
                .iter()
                .for_each(|join| accepted.add(join.id, 0));
        }
        let concerns = |operation: &&Arc<Operation>| {
            !operation.is_name()
                && (accepted.contains(&operation.id) || !matches!(operation.draft.body, Body::Join(_)))
                && (operation.draft.member == member || is_about(operation, &member))
        };
        let joins = made
            .chain(closes.iter().copied())
            .flat_map(|invitation| self.accepted(invitation));
        let name = self.member(&member).and_then(|member| member.name.as_ref());
        let target = Target {
            member,
            role,
            name: name.map(|name| name.id).unwrap_or_default(),
        };
        Draft {
            member: admin,
            seen: sorted_ids(&mut self.valid().filter(concerns).chain(joins).map(|operation| operation.id)),
            packs: listed_packs(if is_lower { packs } else { &[] }),
            body: Body::Change(
                act,
                Some(target),
                closes.iter().map(|invitation| invitation.id).collect(),
            ),
        }
    }

    /// Drafts the end of invitations. The newcomers that it does not list lose their roles.
    pub fn draft_close(&self, admin: Identity, act: Act, closes: &[&Invitation], packs: &[PackHash]) -> Draft {
        let joins = closes.iter().flat_map(|invitation| self.accepted(invitation));
        let ends_writers = closes.iter().any(|invitation| invitation.terms.role >= Role::Writer);
        Draft {
            member: admin,
            seen: sorted_ids(&mut joins.map(|join| join.id)),
            packs: listed_packs(if ends_writers { packs } else { &[] }),
            body: Body::Change(act, None, closes.iter().map(|invitation| invitation.id).collect()),
        }
    }

    /// Drafts a change that only makes packs valid.
    pub fn draft_vouch(&self, admin: Identity, act: Act, packs: &[PackHash]) -> Draft {
        Draft {
            packs: listed_packs(packs),
            ..self.draft_close(admin, act, &[], &[])
        }
    }

    /// Returns the joins that stay when an invitation is closed: the first, as many as it has uses.
    fn accepted<'a>(&self, invitation: &'a Invitation) -> Vec<&'a Arc<Operation>> {
        let uses = match self.bugs.has(LogBug::SurplusListed) {
            true => usize::MAX,
            false => invitation.terms.uses as usize,
        };
        let mut by_member = Groups::default();
        let is_needed = |join: &&Arc<Operation>| {
            by_member.add(join.draft.member, 0);
            by_member.get(&join.draft.member).len() <= JOINS_PER_MEMBER_MAX
        };
        invitation.joins.iter().filter(is_needed).take(uses).collect()
    }

    fn rank(&self, member: &Identity) -> Option<usize> {
        Some(self.member(member)?.appointment?.0)
    }
}

fn is_about(operation: &Operation, member: &Identity) -> bool {
    operation.target().is_some_and(|target| target.member == *member)
}

fn listed_packs(packs: &[PackHash]) -> Vec<PackHash> {
    packs[..packs.len().min(LISTED_PACKS_MAX)].into()
}

fn sorted_ids(ids: &mut dyn Iterator<Item = OperationId>) -> Vec<OperationId> {
    let mut set = Groups::default();
    ids.for_each(|id| set.add(id, 0));
    set.iter().map(|(id, _)| *id).collect()
}
