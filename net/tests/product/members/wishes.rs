//! What people have asked for. A call becomes *wishes*, by the members that its person saw.

use std::collections::BTreeSet;

use gossipstore_core::membership::{Identity, Log, Operation, OperationId, Role, Seat, Value};

use super::meaning::Meaning;

pub(super) type Wishes = BTreeSet<Wish>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Wish {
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

/// Turns one call into the wishes that its admin stands behind afterwards.
pub(super) struct Caller<'a> {
    pub(super) me: Identity,
    pub(super) log: &'a Log,
    pub(super) meaning: &'a Meaning,
    pub(super) now: u64,
    pub(super) wishes: Wishes,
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
                self.wishes.clear();
                self.take_over(self.me);
                self.inherit();
            }
            Call::HandOver(heir) => {
                if self.is_former_owner(*heir) {
                    self.take_over(*heir);
                }
                self.inherit();
                self.wishes.remove(&Wish::NeverAppoint(self.meaning.owner));
                self.wishes.insert(Wish::Appoint(self.meaning.owner, self.now, true));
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
            self.wishes.insert(Wish::Role(seat, self.now, role.min(Role::Writer)));
            self.wishes
                .extend(is_dismissed.then_some(Wish::Appoint(seat, self.now, false)));
        }
        if role == Role::Admin {
            self.wishes.insert(Wish::Appoint(seats[0], self.now, true));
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
        self.wishes.insert(Wish::Remove(seat));
        self.wishes
            .extend((self.me == self.meaning.owner.member).then_some(Wish::NeverAppoint(seat)));
    }

    fn ban(&mut self, invitation: OperationId) {
        let seats = self.log.joins_by(invitation).map(|join| join.seat());
        let (admins, others): (Vec<_>, Vec<_>) = seats.partition(|seat| self.meaning.admins.contains(&seat.member));
        if admins.is_empty() {
            self.wishes.insert(Wish::Ban(invitation));
        } else {
            self.revoke(invitation);
            self.wishes.extend(others.into_iter().map(Wish::Remove));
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
            self.wishes.insert(Wish::Revoke(invitation));
            self.let_stay(invitation);
        }
    }

    /// "Those who have joined by it stay."
    fn let_stay(&mut self, invitation: OperationId) {
        for join in self.log.joins_by(invitation).filter(|join| self.log.contains(&join.id)) {
            let role = self.meaning.role_by_stamp(join);
            self.wishes.extend(role.map(|role| Wish::Role(join.seat(), 0, role)));
        }
    }

    fn is_unseen_grant(&self, wish: Wish) -> bool {
        matches!(wish, Wish::Role(seat, ..) | Wish::Appoint(seat, _, true) if !self.log.seats_of(&seat.member).contains(&seat))
    }

    /// A new owner stands behind the wishes of the former one, as far as it sees their members.
    fn inherit(&mut self) {
        for &wish in &self.meaning.handed {
            if self.me == self.meaning.owner.member && !self.is_unseen_grant(wish) {
                self.wishes.insert(wish);
            }
        }
    }

    /// The acts of an admin outlive its key, but its invitations do not.
    fn take_over(&mut self, admin: Identity) {
        for wish in standing(&self.meaning.wishes_of(admin)) {
            match wish {
                Wish::Invite(invitation) => self.revoke(invitation),
                Wish::Appoint(..) | Wish::NeverAppoint(_) if admin != self.meaning.owner.member => {}
                _ if self.is_unseen_grant(wish) => {}
                _ => drop(self.wishes.insert(wish)),
            }
        }
    }
}

/// Returns the wishes that a sheet states.
pub(super) fn stated_in(sheet: &Operation) -> Wishes {
    let wishes = sheet.table().rows().iter().filter_map(|row| {
        Some(match row.value {
            Value::Open => Wish::Invite(row.seat.invitation),
            Value::Closed => Wish::Revoke(row.seat.invitation),
            Value::Banned => Wish::Ban(row.seat.invitation),
            Value::Writer => Wish::Role(row.seat, row.time, Role::Writer),
            Value::Reader => Wish::Role(row.seat, row.time, Role::Reader),
            Value::Removed => Wish::Remove(row.seat),
            Value::Admin | Value::NoAdmin => Wish::Appoint(row.seat, row.time, row.value == Value::Admin),
            Value::NeverAdmin => Wish::NeverAppoint(row.seat),
            _ => return None,
        })
    });
    wishes.collect()
}

/// Returns the wishes that no other overrides. The later one wins, and at one time the lower role.
pub(super) fn standing(all: &Wishes) -> Wishes {
    let is_overridden = |wish: &&Wish| match **wish {
        Wish::Invite(id) => all.contains(&Wish::Revoke(id)) || all.contains(&Wish::Ban(id)),
        Wish::Revoke(id) => all.contains(&Wish::Ban(id)),
        Wish::Remove(seat) => all.contains(&Wish::Ban(seat.invitation)),
        Wish::Role(seat, time, role) => {
            let mut rivals = all.range(Wish::Role(seat, time, Role::Reader)..=Wish::Role(seat, u64::MAX, Role::Admin));
            removes(all, seat)
                || rivals.any(|rival| matches!(*rival, Wish::Role(_, at, other) if at > time || other < role))
        }
        Wish::Appoint(seat, time, is_admin) => {
            let mut rivals = all.range(Wish::Appoint(seat, time, false)..=Wish::Appoint(seat, u64::MAX, true));
            all.contains(&Wish::NeverAppoint(seat))
                || rivals.any(|rival| matches!(*rival, Wish::Appoint(_, at, other) if at > time || is_admin && !other))
        }
        Wish::Ban(_) | Wish::NeverAppoint(_) => false,
    };
    all.iter().filter(|wish| !is_overridden(wish)).copied().collect()
}

pub(super) fn removes(wishes: &Wishes, seat: Seat) -> bool {
    wishes.contains(&Wish::Remove(seat)) || wishes.contains(&Wish::Ban(seat.invitation))
}
