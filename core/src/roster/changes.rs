//! The changes that people ask for: the roles that they need, and the operations that they sign.

use alloc::{sync::Arc, vec, vec::Vec};

use super::{MemberError, Roster, naming::CHOSEN_COUNTER_MIN};
use crate::{
    id::MemberId,
    membership::{
        ADMINS_MAX, Authority, Body, Draft, Edit, HANDOVERS_MAX, Identity, Keys, MEMBERS_MAX, Member, Operation,
        OperationId, PackHash, Role,
    },
    time::Timestamp,
};

/// A change of the membership log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// Gives a member a role, or accepts one that waits.
    SetRole(MemberId, Role),
    /// Lets a member in that has left and has joined again, with the role of its new invitation.
    Readmit(MemberId),
    /// Removes members, or newcomers that wait.
    Remove(Vec<MemberId>),
    /// The same. Admins among them are removed with all members that they have invited.
    Purge(Vec<MemberId>),
    /// Closes an invitation. Its members stay.
    Revoke(OperationId),
    /// Closes an invitation, and removes its members except admins.
    Ban(OperationId),
    /// Gives up the own role.
    Leave,
    /// Makes a member the owner.
    HandOver(MemberId),
    /// The same for an owner that belongs to an account.
    HandOverWith(MemberId, Authority),
    /// Replaces the own keys. The number must be random.
    Rekey(u32),
    /// Gives a member of an account the keys of a later generation, which signs out each device
    /// that lacks it.
    LockOut(Authority),
    /// Adds a note to the store of an account, of up to 12 KiB. Relays and former members can read
    /// it.
    AddNote(Vec<u8>),
    /// Stops reporting the members that a void policy would remove or demote. They keep their
    /// roles.
    KeepReturned,
    /// Changes no role. It only lists the given packs in the own policy, which makes them valid.
    Endorse,
}

/// The risks of a change. Mailboxes have to be read before one that has any.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Impact {
    /// Whether a member or an invitation loses a right.
    pub takes_right: bool,
    /// Whether the key of an admin or a writer ends, so that its unseen acts become void.
    pub ends_key: bool,
    /// The other members that lose the right to write.
    pub demoted: Vec<Identity>,
    /// The members that are removed.
    pub removed: Vec<MemberId>,
}

impl Roster {
    /// Checks a change, and returns its effect.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn preview(&self, change: &Change, now: Timestamp) -> Result<Impact, MemberError> {
        let merged = self.log.merge(&self.operations_for(change, &[], now)?).ok().flatten();
        let after = merged.as_ref().unwrap_or(&self.log);
        // A new role can fail to take effect in two ways. If a member would vanish, it is an admin
        // whose enrollment another admin has removed, and only its appointment keeps it in.
        // Otherwise an existing statement outranks the new one.
        let is_overruled = match change {
            Change::SetRole(id, _) if self.log.find_member(&id.0).is_some() && after.find_member(&id.0).is_none() => {
                return Err(MemberError::RemovalPending);
            }
            Change::SetRole(id, role) => after.find_member(&id.0).is_none_or(|member| member.granted != *role),
            _ => false,
        };
        let mut impact = Impact {
            takes_right: after.has_revoked(&self.log),
            ends_key: matches!(
                change,
                Change::Rekey(_) | Change::LockOut(_) | Change::HandOver(_) | Change::HandOverWith(..)
            ),
            ..Impact::default()
        };
        for member in self.log.members() {
            let granted = after.member(&member.identity).map(|member| member.granted);
            let loses = |role| member.granted >= role && granted < Some(role);
            impact.ends_key |= loses(Role::Admin);
            impact.demoted.extend(loses(Role::Writer).then_some(member.identity));
            impact
                .removed
                .extend(loses(Role::Reader).then(|| MemberId::of(&member.identity)));
        }
        // A change by the owner can also end the policy of the last handover. That drops its grants
        // to members whose joins this log lacks. Any one mailbox may have such a join, so all must
        // be read, as when a key ends.
        impact.ends_key |= self.log.table().statements().iter().any(|statement| {
            statement.value.role().is_some()
                && after
                    .table()
                    .get(statement.enrollment, statement.value.column())
                    .is_none()
                && !after.table().removes(statement.enrollment)
        });
        impact.takes_right |= impact.ends_key;
        if is_overruled {
            Err(MemberError::Overruled)
        } else {
            Ok(impact)
        }
    }

    /// Makes a change. `packs` are the valid packs that the mailboxes have just listed, the most
    /// important first.
    ///
    /// # Errors
    /// If this member lacks the right, the change names something unknown, or a limit is reached.
    pub fn apply(&mut self, change: &Change, packs: &[PackHash], now: Timestamp) -> Result<(), MemberError> {
        let operations = self.operations_for(change, packs, now)?;
        match change {
            Change::LockOut(authority) => self.decide_lock_out(authority, &operations, now),
            Change::Leave => {
                // Otherwise the device would come back at once, by a ticket that it has not used.
                self.record.is_ticket_spent |= self
                    .claim
                    .as_ref()
                    .is_some_and(|claim| !self.log.contains(&claim.join.id));
                self.decide(&operations, now)
            }
            _ => self.decide(&operations, now),
        }
    }

    /// Returns the members to which this one may apply [`Change::Readmit`].
    pub fn returning(&self) -> Vec<MemberId> {
        let members = self.log.members().iter();
        members
            .filter(|member| member.is_returning() && self.check_above(&member.identity).is_ok())
            .map(|member| MemberId::of(&member.identity))
            .collect()
    }

    /// Checks that this member may change or remove another.
    ///
    /// # Errors
    /// If it is no admin, or the other is the owner, or an admin and this is not the owner.
    pub fn check_above(&self, other: &Identity) -> Result<(), MemberError> {
        self.check_admin()?;
        match self.log.member(other).map(|other| other.granted) {
            _ if *other == self.log.owner() => Err(MemberError::IsTheOwner),
            Some(Role::Admin) => self.check_owner(),
            _ => Ok(()),
        }
    }

    pub(super) fn check_admin(&self) -> Result<(), MemberError> {
        match self.role() {
            Some(Role::Admin) => Ok(()),
            _ if self.is_signed_out() => Err(MemberError::SignedOut),
            _ => Err(MemberError::NotAnAdmin),
        }
    }

    pub(super) fn edit(&self, now: Timestamp) -> Edit<'_> {
        self.log.edit(self.keys.identity(), self.earliest_seconds(now))
    }

    pub(super) fn sign_policy(&self, edit: Edit<'_>, packs: &[PackHash]) -> Result<Arc<Operation>, MemberError> {
        let draft = edit.finish(packs).ok_or(MemberError::LogFull)?;
        Ok(draft.sign(&self.keys.pair.signing, self.log.store()))
    }

    /// Adds own operations to the log.
    pub(super) fn decide(&mut self, operations: &[Arc<Operation>], now: Timestamp) -> Result<(), MemberError> {
        if let Some(merged) = self.log.merge(operations).map_err(|_| MemberError::Overruled)? {
            self.replace_log(merged, true, None, now);
        }
        Ok(())
    }

    fn operations_for(
        &self,
        change: &Change,
        packs: &[PackHash],
        now: Timestamp,
    ) -> Result<Vec<Arc<Operation>>, MemberError> {
        let log = &self.log;
        let mut edit = self.edit(now);
        match change {
            Change::LockOut(authority) => return self.lock_out(authority, packs, now),
            _ if self.is_signed_out() && self.keys.seed().is_none() => return Err(MemberError::SignedOut),
            Change::Leave => return self.leave(),
            Change::Rekey(random) => return self.rekey(*random, packs, now),
            Change::HandOver(id) => return self.hand_over(*id, &self.keys, packs, now),
            Change::HandOverWith(id, authority) => {
                let keys = self.keys.with_authority(authority).ok_or(MemberError::NeedsRoot)?;
                return self.hand_over(*id, &keys, packs, now);
            }
            _ if self.check_admin().is_err() => return Err(MemberError::NotAnAdmin),
            Change::SetRole(id, role) => edit.set_role(&self.check_role(*id, *role)?, *role),
            Change::Readmit(id) => {
                let member = log
                    .member(&self.find_below(*id)?)
                    .filter(|member| member.is_returning());
                edit.readmit(member.ok_or(MemberError::NotPresent)?);
            }
            Change::Remove(ids) | Change::Purge(ids) => {
                let members: Vec<_> = ids.iter().map(|id| self.find_below(*id)).collect::<Result<_, _>>()?;
                edit.remove(&members, matches!(change, Change::Purge(_)));
            }
            Change::Revoke(id) | Change::Ban(id)
                if log.table().state(*id).is_none() && log.joins_by(*id).all(|join| join.witness().is_none()) =>
            {
                return Err(MemberError::NoSuchInvitation);
            }
            Change::Revoke(id) => edit.close(*id),
            Change::Ban(id) => edit.ban(*id),
            Change::AddNote(note) => self.check_owner().map(|()| edit.add_note(note))?,
            Change::KeepReturned => edit.mute_undone(),
            Change::Endorse => {}
        }
        let is_needed = edit.has_effect() || !packs.is_empty();
        Ok(Vec::from_iter(
            is_needed.then(|| self.sign_policy(edit, packs)).transpose()?,
        ))
    }

    fn check_role(&self, id: MemberId, role: Role) -> Result<Identity, MemberError> {
        let identity = self.find_below(id)?;
        let before = self.log.role(&identity);
        let is_waiting = self.log.waiting().any(|join| join.draft.member == identity);
        if before.is_none() && (!is_waiting || role == Role::Admin) {
            return Err(MemberError::NotPresent);
        } else if self.log.member(&identity).is_none() && self.log.members().len() >= MEMBERS_MAX {
            return Err(MemberError::TooManyMembers);
        } else if role == Role::Admin {
            self.check_appointment(&identity)?;
        }
        Ok(identity)
    }

    fn check_appointment(&self, member: &Identity) -> Result<(), MemberError> {
        self.check_owner()?;
        let is_other_admin = |other: &&Member| other.granted == Role::Admin && other.identity != *member;
        let has_room = self.log.members().iter().filter(is_other_admin).count() <= ADMINS_MAX;
        has_room.then_some(()).ok_or(MemberError::TooManyAdmins)
    }

    fn leave(&self) -> Result<Vec<Arc<Operation>>, MemberError> {
        let me = self.log.member(&self.keys.identity()).ok_or(MemberError::NotAMember)?;
        if me.identity == self.log.owner() {
            return Err(MemberError::IsTheOwner);
        }
        Ok(self.leaves(&self.keys, me))
    }

    pub(super) fn leaves(&self, keys: &Keys, me: &Member) -> Vec<Arc<Operation>> {
        me.enrollments()
            .map(|enrollment| Draft::new(me.identity, Body::Leave(enrollment.invitation)))
            .map(|draft| draft.sign(&keys.pair.signing, self.log.store()))
            .collect()
    }

    fn rekey(&self, random: u32, packs: &[PackHash], now: Timestamp) -> Result<Vec<Arc<Operation>>, MemberError> {
        // A leave counts only if the present key has signed it. So a member that has left must not
        // rekey here, or it would get its role back.
        let me = self.log.member(&self.keys.identity()).filter(|me| me.role.is_some());
        let me = me.ok_or(MemberError::NotAMember)?;
        let next = self.keys.at(self.next_generation(&[], random, now)?);
        self.rekey_to(&next.ok_or(MemberError::NeedsRoot)?, me, &|_| {}, packs, now)
    }

    /// Returns the operations of a rekey. `extend` adds to the policy of an admin.
    pub(super) fn rekey_to(
        &self,
        next: &Keys,
        me: &Member,
        extend: &dyn Fn(&mut Edit<'_>),
        packs: &[PackHash],
        now: Timestamp,
    ) -> Result<Vec<Arc<Operation>>, MemberError> {
        let store = self.log.store();
        let rekey = next.rekey(me.granted == Role::Admin, packs, store);
        let mut operations = vec![rekey.ok_or(MemberError::NeedsRoot)?];
        if me.granted == Role::Admin {
            let mut edit = self.edit(now);
            edit.rekey(me, next.credential());
            extend(&mut edit);
            operations.push(
                edit.finish(packs)
                    .ok_or(MemberError::LogFull)?
                    .sign(&next.pair.signing, store),
            );
        }
        operations.extend(
            self.name_of(me)
                .map(|name| self.name_operation(next, CHOSEN_COUNTER_MIN, &name)),
        );
        Ok(operations)
    }

    fn hand_over(
        &self,
        id: MemberId,
        keys: &Keys,
        packs: &[PackHash],
        now: Timestamp,
    ) -> Result<Vec<Arc<Operation>>, MemberError> {
        self.check_owner()?;
        let successor = self
            .log
            .member(&self.check_role(id, Role::Admin)?)
            .ok_or(MemberError::NotPresent)?;
        let enrollment = successor.enrollments().last().ok_or(MemberError::NotPresent)?;
        if self.log.handovers().len() >= HANDOVERS_MAX {
            return Err(MemberError::LogFull);
        }
        let mut edit = self.edit(now);
        edit.hand_over(
            self.log.member(&self.log.owner()).ok_or(MemberError::NotAMember)?,
            successor,
        );
        let policy = self.sign_policy(edit, packs)?;
        let handover = keys.handover(enrollment, policy.id, &self.log);
        Ok(vec![handover.ok_or(MemberError::NeedsRoot)?, policy])
    }

    /// Returns the identity of a present, waiting or removed member that this one may change.
    fn find_below(&self, id: MemberId) -> Result<Identity, MemberError> {
        let enrollments = self
            .log
            .waiting()
            .map(|join| join.enrollment())
            .chain(self.log.removed_enrollments());
        let member = self.log.find_member(&id.0).map(|member| member.identity);
        let identity = member.or_else(|| {
            enrollments
                .map(|enrollment| enrollment.member)
                .find(|other| MemberId::of(other) == id)
        });
        let identity = identity.ok_or(MemberError::NoSuchMember)?;
        self.check_above(&identity).map(|()| identity)
    }

    fn check_owner(&self) -> Result<(), MemberError> {
        let is_owner = self.log.owner() == self.keys.identity() && self.role().is_some();
        is_owner.then_some(()).ok_or(MemberError::NotTheOwner)
    }
}
