//! The calls of people. A call becomes *intents*, by the members that its person saw.

use std::collections::BTreeSet;

use gossipstore_core::membership::{Column, Enrollment, Identity, Log, Operation, OperationId, Role, Value};

use super::meaning::Meaning;

pub(super) type Intents = BTreeSet<Intent>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Intent {
    Invite(OperationId),
    Revoke(OperationId),
    Ban(OperationId),
    /// With the time of the call. 0 says only that a member stays.
    Role(Enrollment, u64, Role),
    Remove(Enrollment),
    Appoint(Enrollment, u64, bool),
    NeverAppoint(Enrollment),
}

/// A call of a person.
#[derive(Clone, Debug)]
pub(super) enum Call {
    Invite,
    SetRole(Identity, Role),
    /// No person calls this: the device of an admin lets a member in that returns.
    Readmit(Identity),
    Remove(Vec<Identity>),
    Purge(Vec<Identity>),
    Revoke(OperationId),
    Ban(OperationId),
    Leave,
    Rekey,
    HandOver(Identity),
    KeepReturned,
}

impl Call {
    /// Returns the readmission that an own step of a log is, unless it is the pending call.
    pub(super) fn readmission(before: &Log, after: &Log, pending: Option<&Self>) -> Option<Self> {
        let mut returning = before.members().iter().filter(|member| member.is_returning());
        let member = returning.find(|member| after.role(&member.identity).is_some())?;
        let time = |log: &Log, enrollment| log.table().get(enrollment, Column::Role).map_or(0, |role| role.time);
        let is_asked = match pending {
            Some(Self::SetRole(..)) => member.enrollments().any(|own| time(after, own) > time(before, own)),
            Some(Self::Ban(id)) => member.left.iter().any(|left| left.invitation == *id),
            Some(Self::Purge(all)) => all.iter().all(|purged| after.enrollments_of(purged).is_empty()),
            _ => false,
        };
        (!is_asked).then_some(Self::Readmit(member.identity))
    }
}

/// Turns one call into the intents that its admin stands behind afterwards.
pub(super) struct Caller<'a> {
    pub(super) me: Identity,
    pub(super) log: &'a Log,
    pub(super) meaning: &'a Meaning,
    pub(super) now: u64,
    pub(super) intents: Intents,
}

impl Caller<'_> {
    pub(super) fn make(&mut self, call: &Call) {
        match call {
            Call::SetRole(member, role) => self.set_role(*member, *role),
            Call::Readmit(member) => {
                self.remove_left(*member);
                if self.meaning.admins.contains(member) {
                    self.take_over(*member);
                    self.inherit();
                }
            }
            Call::Remove(members) => members.iter().for_each(|member| self.remove(*member)),
            Call::Purge(members) => {
                members.iter().for_each(|member| self.remove(*member));
                let joins = self.log.operations().iter().filter_map(|join| join.join());
                joins
                    .filter(|join| members.contains(&join.inviter))
                    .for_each(|join| self.ban(join.invitation));
            }
            Call::Revoke(invitation) => self.revoke(*invitation),
            Call::Ban(invitation) => self.ban(*invitation),
            Call::Rekey => {
                self.intents.clear();
                self.take_over(self.me);
                self.inherit();
            }
            Call::HandOver(successor) => {
                if self.is_former_owner(*successor) {
                    self.take_over(*successor);
                }
                self.inherit();
                self.intents.remove(&Intent::NeverAppoint(self.meaning.owner));
                self.intents.insert(Intent::Appoint(self.meaning.owner, self.now, true));
            }
            Call::Invite | Call::Leave | Call::KeepReturned => {}
        }
        match call {
            Call::Remove(members) | Call::Purge(members) if members.iter().all(|member| self.only_waits(member)) => {}
            Call::Remove(_) | Call::Purge(_) | Call::Ban(_) => self.revoke_shared(None),
            _ => {}
        }
    }

    fn only_waits(&self, member: &Identity) -> bool {
        self.log.member(member).is_none() && self.log.waiting().any(|join| join.draft.member == *member)
    }

    /// No link for several people gives more than the role that a member keeps.
    fn revoke_shared(&mut self, kept: Option<Role>) {
        for link in self.log.invitations() {
            if link.terms.uses > 1 && Some(link.terms.role) > kept && link.is_usable(self.now) {
                self.revoke(link.id);
            }
        }
    }

    pub(super) fn is_former_owner(&self, admin: Identity) -> bool {
        self.meaning.admins.contains(&admin) && self.log.handovers().iter().any(|past| past.draft.member == admin)
    }

    fn set_role(&mut self, member: Identity, role: Role) {
        let before = self.log.member(&member);
        let mut enrollments = self.log.enrollments_of(&member);
        enrollments.retain(|enrollment| before.is_none_or(|before| !before.left.contains(enrollment)));
        if before.is_some_and(|before| role < before.granted) {
            self.revoke_known_to(member);
            self.revoke_shared(Some(role));
            self.inherit();
        }
        self.remove_left(member);
        let is_dismissed = role < Role::Admin && self.meaning.admins.contains(&member);
        for &enrollment in &enrollments {
            if before.is_none_or(|before| before.enrollments().all(|own| own != enrollment)) {
                self.let_stay(enrollment.invitation);
            }
            self.intents
                .insert(Intent::Role(enrollment, self.now, role.min(Role::Writer)));
            self.intents
                .extend(is_dismissed.then_some(Intent::Appoint(enrollment, self.now, false)));
        }
        if role == Role::Admin {
            self.intents.insert(Intent::Appoint(enrollments[0], self.now, true));
        } else if is_dismissed {
            self.take_over(member);
        }
    }

    fn remove_left(&mut self, member: Identity) {
        for &enrollment in self.log.member(&member).iter().flat_map(|member| &member.left) {
            self.remove_enrollment(enrollment);
            self.revoke(enrollment.invitation);
        }
    }

    fn remove(&mut self, member: Identity) {
        let mut enrollments = self.log.enrollments_of(&member);
        if enrollments.is_empty() {
            enrollments.extend(
                self.log
                    .removed_enrollments()
                    .filter(|enrollment| enrollment.member == member),
            );
        }
        for enrollment in enrollments {
            self.remove_enrollment(enrollment);
            self.revoke(enrollment.invitation);
        }
        self.revoke_known_to(member);
        self.inherit();
        if self.meaning.admins.contains(&member) {
            self.take_over(member);
        }
    }

    fn remove_enrollment(&mut self, enrollment: Enrollment) {
        self.intents.insert(Intent::Remove(enrollment));
        self.intents
            .extend((self.me == self.meaning.owner.member).then_some(Intent::NeverAppoint(enrollment)));
    }

    fn ban(&mut self, invitation: OperationId) {
        let enrollments = self.log.joins_by(invitation).map(|join| join.enrollment());
        let (admins, others): (Vec<_>, Vec<_>) =
            enrollments.partition(|enrollment| self.meaning.admins.contains(&enrollment.member));
        if admins.is_empty() {
            self.intents.insert(Intent::Ban(invitation));
        } else {
            self.revoke(invitation);
            self.intents.extend(others.into_iter().map(Intent::Remove));
        }
    }

    fn revoke_known_to(&mut self, member: Identity) {
        self.log
            .enrollments_of(&member)
            .iter()
            .for_each(|enrollment| self.revoke(enrollment.invitation));
        for keys in self
            .log
            .member(&member)
            .iter()
            .flat_map(|member| [member.keys, member.root.first])
        {
            let is_witness = |id: &&OperationId| {
                self.meaning
                    .witnesses
                    .contains(&Enrollment::new(**id, keys.signing.id()))
            };
            self.meaning
                .open
                .keys()
                .filter(is_witness)
                .for_each(|id| self.revoke(*id));
        }
    }

    fn revoke(&mut self, invitation: OperationId) {
        if self.meaning.terms.contains_key(&invitation) {
            self.intents.insert(Intent::Revoke(invitation));
            self.let_stay(invitation);
        }
    }

    /// "Those who have joined by it stay."
    fn let_stay(&mut self, invitation: OperationId) {
        for join in self.log.joins_by(invitation).filter(|join| self.log.contains(&join.id)) {
            let role = self.meaning.role_by_attestation(join);
            self.intents
                .extend(role.map(|role| Intent::Role(join.enrollment(), 0, role)));
        }
    }

    fn is_unseen_grant(&self, intent: Intent) -> bool {
        matches!(intent, Intent::Role(enrollment, ..) | Intent::Appoint(enrollment, _, true) if !self.log.enrollments_of(&enrollment.member).contains(&enrollment))
    }

    /// A new owner stands behind the intents of the former one, as far as it sees their members.
    fn inherit(&mut self) {
        for &intent in &self.meaning.handed {
            if self.me == self.meaning.owner.member && !self.is_unseen_grant(intent) {
                self.intents.insert(intent);
            }
        }
    }

    /// The acts of an admin outlive its key, but its invitations do not.
    fn take_over(&mut self, admin: Identity) {
        for intent in standing(&self.meaning.intents_of(admin)) {
            match intent {
                Intent::Invite(invitation) => self.revoke(invitation),
                Intent::Appoint(..) | Intent::NeverAppoint(_) if admin != self.meaning.owner.member => {}
                _ if self.is_unseen_grant(intent) => {}
                _ => drop(self.intents.insert(intent)),
            }
        }
    }
}

/// Returns the intents that a policy states.
pub(super) fn stated_in(policy: &Operation) -> Intents {
    let intents = policy.table().statements().iter().filter_map(|statement| {
        Some(match statement.value {
            Value::Open => Intent::Invite(statement.enrollment.invitation),
            Value::Closed => Intent::Revoke(statement.enrollment.invitation),
            Value::Banned => Intent::Ban(statement.enrollment.invitation),
            Value::Writer => Intent::Role(statement.enrollment, statement.time, Role::Writer),
            Value::Reader => Intent::Role(statement.enrollment, statement.time, Role::Reader),
            Value::Removed => Intent::Remove(statement.enrollment),
            Value::Admin | Value::NoAdmin => {
                Intent::Appoint(statement.enrollment, statement.time, statement.value == Value::Admin)
            }
            Value::NeverAdmin => Intent::NeverAppoint(statement.enrollment),
            _ => return None,
        })
    });
    intents.collect()
}

/// Returns the intents that no other overrides. The later one wins, and at one time the lower role.
pub(super) fn standing(all: &Intents) -> Intents {
    let is_overridden = |intent: &&Intent| match **intent {
        Intent::Invite(id) => all.contains(&Intent::Revoke(id)) || all.contains(&Intent::Ban(id)),
        Intent::Revoke(id) => all.contains(&Intent::Ban(id)),
        Intent::Remove(enrollment) => all.contains(&Intent::Ban(enrollment.invitation)),
        Intent::Role(enrollment, time, role) => {
            let mut rivals = all
                .range(Intent::Role(enrollment, time, Role::Reader)..=Intent::Role(enrollment, u64::MAX, Role::Admin));
            removes(all, enrollment)
                || rivals.any(|rival| matches!(*rival, Intent::Role(_, at, other) if at > time || other < role))
        }
        Intent::Appoint(enrollment, time, is_admin) => {
            let mut rivals =
                all.range(Intent::Appoint(enrollment, time, false)..=Intent::Appoint(enrollment, u64::MAX, true));
            all.contains(&Intent::NeverAppoint(enrollment))
                || rivals
                    .any(|rival| matches!(*rival, Intent::Appoint(_, at, other) if at > time || is_admin && !other))
        }
        Intent::Ban(_) | Intent::NeverAppoint(_) => false,
    };
    all.iter().filter(|intent| !is_overridden(intent)).copied().collect()
}

pub(super) fn removes(intents: &Intents, enrollment: Enrollment) -> bool {
    intents.contains(&Intent::Remove(enrollment)) || intents.contains(&Intent::Ban(enrollment.invitation))
}
