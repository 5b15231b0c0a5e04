//! The calls of people. A call becomes *intents*, by the members that its person saw.

use std::collections::BTreeSet;

use gossipstore_core::membership::{Identity, Log, Operation, OperationId, Role, Seat, Value};

use super::meaning::Meaning;

pub(super) type Intents = BTreeSet<Intent>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Intent {
    Invite(OperationId),
    Revoke(OperationId),
    Ban(OperationId),
    /// With the time of the call. 0 says only that a member stays.
    Role(Seat, u64, Role),
    Remove(Seat),
    Appoint(Seat, u64, bool),
    NeverAppoint(Seat),
}

/// A call of a person.
#[derive(Clone, Debug)]
pub(super) enum Call {
    Invite,
    SetRole(Identity, Role),
    Remove(Vec<Identity>),
    Purge(Vec<Identity>),
    Revoke(OperationId),
    Ban(OperationId),
    Leave,
    Rekey,
    HandOver(Identity),
    KeepReturned,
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
            Call::HandOver(heir) => {
                if self.is_former_owner(*heir) {
                    self.take_over(*heir);
                }
                self.inherit();
                self.intents.remove(&Intent::NeverAppoint(self.meaning.owner));
                self.intents.insert(Intent::Appoint(self.meaning.owner, self.now, true));
            }
            Call::Invite | Call::Leave | Call::KeepReturned => {}
        }
    }

    pub(super) fn is_former_owner(&self, admin: Identity) -> bool {
        self.meaning.admins.contains(&admin) && self.log.handovers().iter().any(|past| past.draft.member == admin)
    }

    fn set_role(&mut self, member: Identity, role: Role) {
        let before = self.log.member(&member);
        let (left, seats): (Vec<_>, Vec<_>) = self
            .log
            .seats_of(&member)
            .into_iter()
            .partition(|seat| before.is_some_and(|before| before.left.contains(seat)));
        if before.is_some_and(|before| role < before.granted) {
            self.revoke_known_to(member);
            self.inherit();
        }
        left.into_iter().for_each(|seat| self.remove_seat(seat));
        let is_dismissed = role < Role::Admin && self.meaning.admins.contains(&member);
        for &seat in &seats {
            if before.is_none_or(|before| before.seats().all(|own| own != seat)) {
                self.let_stay(seat.invitation);
            }
            self.intents
                .insert(Intent::Role(seat, self.now, role.min(Role::Writer)));
            self.intents
                .extend(is_dismissed.then_some(Intent::Appoint(seat, self.now, false)));
        }
        if role == Role::Admin {
            self.intents.insert(Intent::Appoint(seats[0], self.now, true));
        } else if is_dismissed {
            self.take_over(member);
        }
    }

    fn remove(&mut self, member: Identity) {
        let mut seats = self.log.seats_of(&member);
        if seats.is_empty() {
            seats.extend(self.log.removed_seats().filter(|seat| seat.member == member));
        }
        for seat in seats {
            self.remove_seat(seat);
            self.revoke(seat.invitation);
        }
        self.revoke_known_to(member);
        self.inherit();
        if self.meaning.admins.contains(&member) {
            self.take_over(member);
        }
    }

    fn remove_seat(&mut self, seat: Seat) {
        self.intents.insert(Intent::Remove(seat));
        self.intents
            .extend((self.me == self.meaning.owner.member).then_some(Intent::NeverAppoint(seat)));
    }

    fn ban(&mut self, invitation: OperationId) {
        let seats = self.log.joins_by(invitation).map(|join| join.seat());
        let (admins, others): (Vec<_>, Vec<_>) = seats.partition(|seat| self.meaning.admins.contains(&seat.member));
        if admins.is_empty() {
            self.intents.insert(Intent::Ban(invitation));
        } else {
            self.revoke(invitation);
            self.intents.extend(others.into_iter().map(Intent::Remove));
        }
    }

    fn revoke_known_to(&mut self, member: Identity) {
        self.log
            .seats_of(&member)
            .iter()
            .for_each(|seat| self.revoke(seat.invitation));
        for keys in self
            .log
            .member(&member)
            .iter()
            .flat_map(|member| [member.keys, member.root.first])
        {
            let is_door = |id: &&OperationId| self.meaning.doors.contains(&Seat::new(**id, keys.signing.id()));
            self.meaning.open.keys().filter(is_door).for_each(|id| self.revoke(*id));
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
            let role = self.meaning.role_by_stamp(join);
            self.intents.extend(role.map(|role| Intent::Role(join.seat(), 0, role)));
        }
    }

    fn is_unseen_grant(&self, intent: Intent) -> bool {
        matches!(intent, Intent::Role(seat, ..) | Intent::Appoint(seat, _, true) if !self.log.seats_of(&seat.member).contains(&seat))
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
            Value::Open => Intent::Invite(statement.seat.invitation),
            Value::Closed => Intent::Revoke(statement.seat.invitation),
            Value::Banned => Intent::Ban(statement.seat.invitation),
            Value::Writer => Intent::Role(statement.seat, statement.time, Role::Writer),
            Value::Reader => Intent::Role(statement.seat, statement.time, Role::Reader),
            Value::Removed => Intent::Remove(statement.seat),
            Value::Admin | Value::NoAdmin => {
                Intent::Appoint(statement.seat, statement.time, statement.value == Value::Admin)
            }
            Value::NeverAdmin => Intent::NeverAppoint(statement.seat),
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
        Intent::Remove(seat) => all.contains(&Intent::Ban(seat.invitation)),
        Intent::Role(seat, time, role) => {
            let mut rivals =
                all.range(Intent::Role(seat, time, Role::Reader)..=Intent::Role(seat, u64::MAX, Role::Admin));
            removes(all, seat)
                || rivals.any(|rival| matches!(*rival, Intent::Role(_, at, other) if at > time || other < role))
        }
        Intent::Appoint(seat, time, is_admin) => {
            let mut rivals = all.range(Intent::Appoint(seat, time, false)..=Intent::Appoint(seat, u64::MAX, true));
            all.contains(&Intent::NeverAppoint(seat))
                || rivals
                    .any(|rival| matches!(*rival, Intent::Appoint(_, at, other) if at > time || is_admin && !other))
        }
        Intent::Ban(_) | Intent::NeverAppoint(_) => false,
    };
    all.iter().filter(|intent| !is_overridden(intent)).copied().collect()
}

pub(super) fn removes(intents: &Intents, seat: Seat) -> bool {
    intents.contains(&Intent::Remove(seat)) || intents.contains(&Intent::Ban(seat.invitation))
}
