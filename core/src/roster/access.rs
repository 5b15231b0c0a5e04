//! The own place in the store: the role, or how far joining has come.

use alloc::{sync::Arc, vec::Vec};

use super::{Roster, RosterOutput};
use crate::{
    membership::{
        Column, DecryptionKeys, Enrollment, Identity, KeyPair, Log, Member, Membership, Operation, Refusal, Role,
        Ticket, Value,
    },
    replica::{Input, Rights},
    time::Timestamp,
};

/// From so many stored tickets on, those of other devices are left out. A thief can add them.
const TICKETS_MAX: usize = 64;

/// The access of this device to the store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// No relay and no member has accepted it yet. If its invitation is for a writer, its writes
    /// stay local until then. After it has left, only a device of an admin can accept it again.
    Joining,
    /// It has no enrollment, until an admin accepts it. Its writes stay local as for `Joining`.
    Waiting,
    /// It is a member, or a visitor with a public link.
    Granted(Role),
    /// Its invitation lets nobody in.
    Refused(Refusal),
    /// It has left.
    Left,
    /// Its member has newer keys. Its writes stay local until its account signs in again.
    SignedOut,
    /// It was a member.
    Removed,
}

/// The join of this member by its last ticket.
#[derive(Debug)]
pub(super) struct Claim {
    keys: KeyPair,
    pub(super) join: Arc<Operation>,
}

impl Roster {
    /// Returns the access of this device to the store.
    pub fn access(&self) -> Access {
        self.access
    }

    /// Returns why the last invitation was of no use. A member keeps its role then.
    pub fn refusal(&self) -> Option<Refusal> {
        self.refusal
    }

    /// Returns the role that the log gives this device.
    pub fn role(&self) -> Option<Role> {
        self.log.role(&self.keys.identity()).filter(|_| !self.is_signed_out())
    }

    /// Returns whether others accept the writes of this device.
    pub fn is_writer(&self) -> bool {
        self.role() >= Some(Role::Writer)
    }

    /// Returns whether this device reads by a public link. It has no links then.
    pub fn is_visitor(&self) -> bool {
        self.role().is_none() && self.membership.ticket.as_ref().is_some_and(|ticket| ticket.is_public)
    }

    /// Returns whether this device may take data from a mailbox.
    pub fn may_read(&self) -> bool {
        self.role().is_some() || self.is_visitor() && self.log.invitation(&self.requester().0).is_some()
    }

    /// Stores the ticket of another invitation to this store. The device joins by it only if that
    /// gives a higher role. A member that has the role stores the ticket, too: it may have been
    /// removed without knowing that yet, and then needs the ticket to join again.
    pub fn use_ticket(&mut self, ticket: &Ticket, now: Timestamp) {
        let is_known = self.record.tickets.last() == Some(ticket) && !self.record.is_ticket_spent;
        let enrollments = self.log.enrollments_of(&self.keys.identity());
        let has_enrollment = |ticket: &Ticket| {
            enrollments
                .iter()
                .any(|enrollment| enrollment.invitation == ticket.id())
        };
        // Only the last ticket is used. One that still waits for its answer must not give way to a
        // lower role: the device may have written by it.
        let is_waiting = self.unenrolled_join().is_some() && self.refusal.is_none();
        let is_lower = is_waiting && self.record.tickets.last().is_some_and(|last| last.role > ticket.role);
        if is_known || is_lower || has_enrollment(ticket) || ticket.is_public && self.role().is_some() {
            return;
        }
        self.record.tickets.retain(has_enrollment);
        self.record.tickets.push(ticket.clone());
        self.record.is_ticket_spent = false;
        self.update_claim();
        self.update_access(now);
        self.store();
        self.announce(&Arc::clone(&self.log), None, now);
        self.outputs.push_back(RosterOutput::Changed);
    }

    /// Stores tickets that other devices of this member were given. They open key packs. The
    /// device never joins by them, so a removal holds.
    pub fn keep_tickets(&mut self, tickets: &[Ticket]) {
        let is_new = |ticket: &&Ticket| !self.record.tickets.contains(ticket);
        let new = Vec::from_iter(tickets.iter().filter(is_new).cloned());
        // Without a ticket of its own, the device would join by the last of these.
        if !new.is_empty() && (1..TICKETS_MAX).contains(&self.record.tickets.len()) {
            self.record.tickets.splice(..0, new);
            self.store();
            self.outputs.push_back(RosterOutput::Changed);
        }
    }

    /// Returns the membership for another storage. It lacks a ticket that was needless here: the
    /// other storage would take it for a new one, and join by it after a removal.
    pub fn portable_membership(&self) -> Membership {
        let is_removed = |claim: &Claim| self.log.table().removes(claim.join.enrollment());
        let is_needless = self.record.is_ticket_spent && !self.claim.as_ref().is_some_and(is_removed);
        Membership {
            ticket: self.record.tickets.iter().rev().nth(is_needless.into()).cloned(),
            ..self.membership.clone()
        }
    }

    /// Returns the *application*: the join, the last rekey and the first name with which this
    /// device asks to be enrolled. It is offered to relays and peers in addition to the log.
    pub fn application(&self) -> &[Arc<Operation>] {
        &self.application
    }

    /// Returns the member or public link that signs requests to mailboxes, and its keys.
    pub fn requester(&self) -> (Identity, &KeyPair) {
        match self.claim.as_ref().filter(|_| self.is_visitor()) {
            Some(claim) => (claim.join.enrollment().invitation, &claim.keys),
            None => (self.keys.identity(), &self.keys.pair),
        }
    }

    /// Returns the tickets that this device has stored. It joins by the last one.
    pub fn tickets(&self) -> &[Ticket] {
        &self.record.tickets
    }

    /// Returns the keys to which a key pack may be encrypted for this device.
    pub fn decryption_keys(&self) -> DecryptionKeys {
        DecryptionKeys {
            member: Some(self.keys.clone()),
            tickets: self.record.tickets.clone(),
        }
    }

    /// Returns the rights of the replica. A newcomer writes locally while it waits.
    pub fn rights(&self) -> Rights {
        let claimed = self.membership.ticket.as_ref().map(|ticket| ticket.role);
        match self.access {
            Access::Granted(role) if role >= Role::Writer => Rights::Write,
            Access::Joining | Access::Waiting if claimed >= Some(Role::Writer) => Rights::Write,
            Access::SignedOut if self.log.role(&self.keys.identity()) >= Some(Role::Writer) => Rights::Write,
            Access::Removed | Access::Left => Rights::Removed,
            _ => Rights::Read,
        }
    }

    pub(super) fn update_claim(&mut self) {
        self.membership.ticket = self.record.tickets.last().cloned();
        self.claim = self.record.tickets.last().map(|ticket| Claim {
            keys: ticket.keys(),
            join: self.keys.join(Some(ticket), self.log.store()),
        });
    }

    /// Derives the access and the application from the log.
    pub(super) fn update_access(&mut self, now: Timestamp) {
        let join = self.unenrolled_join().cloned();
        let refusal = join
            .as_ref()
            .and_then(|join| self.log.refusal(&join.enrollment().invitation, self.seconds(now)));
        let access = self.access_by(join.as_deref(), refusal);
        // It is offered in spite of a refusal, because this device's clock may be wrong.
        let join = join.filter(|join| !self.is_visitor() && !self.log.table().removes(join.enrollment()));
        let rekey = self
            .record
            .rekey
            .clone()
            .filter(|rekey| !self.log.contains(&rekey.id) && (join.is_some() || self.role().is_some()));
        let name = join
            .as_ref()
            .and(self.first_name.as_ref())
            .map(|name| self.name_operation(&self.keys, self.first_name_counter, name));
        self.application = [join, rekey, name].into_iter().flatten().collect();
        // A removal also closes the invitation by which the member has joined. That is not reported
        // as a refusal in addition to the removal.
        let refusal = refusal.filter(|refusal| access != Access::Removed || *refusal != Refusal::Revoked);
        let was_granted = matches!(self.access, Access::Granted(_));
        if (self.access, self.refusal) != (access, refusal) {
            self.access = access;
            self.refusal = refusal;
            self.outputs.push_back(RosterOutput::Changed);
        }
        let rights = self.rights();
        // A newcomer writes locally before it is accepted, and may then get only the role of a
        // reader. No writer would have its events then. The flag stays set for that case.
        self.record.may_need_reload = !self.is_writer() && (self.record.may_need_reload || rights == Rights::Write);
        let has_new_rights = self.fed_rights.replace(rights) != Some(rights);
        if has_new_rights {
            self.feed(Input::SetRights(rights));
        }
        // After a removal or a lock-out, packs that this device has signed may be void, so its
        // events count as unconfirmed again. The packs of a member that has left stay valid.
        if was_granted && !matches!(access, Access::Granted(_) | Access::Left) {
            self.feed(Input::CopiesLost);
        }
        if has_new_rights && self.record.may_need_reload {
            self.feed(Input::WriterRemoved);
        }
    }

    /// Puts this member back among the waiting joins, if the policy that had accepted it has become
    /// void. An admin may have accepted its join without an attestation, but logs drop such a join
    /// once its invitation is closed. An attestation by any key is enough to wait, so the member
    /// attests its own join. That gives no role unless the key is a witness of an open invitation.
    pub(super) fn ask_again(&mut self, before: &Log, now: Timestamp) {
        let me = self.keys.identity();
        let had = before
            .member(&me)
            .filter(|had| had.role.is_some() && self.log.enrollments_of(&me).is_empty());
        let is_lost = |join: &&Arc<Operation>| {
            join.witness().is_none()
                && join.enrollment() != Enrollment::uninvited(me)
                && !self.log.table().removes(join.enrollment())
        };
        if let Some(join) = had.and_then(|had| had.joins.iter().find(is_lost)) {
            // The own signature is right, so this does not fail.
            let _ = self.merge(&[join.cosign(&self.keys.first_pair().signing, self.log.store())], now);
        }
    }

    /// Adds the own last rekey to a log that has the member without it, as after a second join.
    /// Otherwise a relay could withhold it, and this device would sign with a key that its own log
    /// does not name.
    pub(super) fn repeat_rekey(&mut self, now: Timestamp) {
        let is_missing = |rekey: &Arc<Operation>| self.role().is_some() && !self.log.contains(&rekey.id);
        if let Some(rekey) = self.record.rekey.clone().filter(is_missing) {
            // Its signature was checked when it was stored.
            let _ = self.merge(&[rekey], now);
        }
    }

    /// Returns the join by the last ticket, if that would give a higher role.
    fn unenrolled_join(&self) -> Option<&Arc<Operation>> {
        let join = &self.claim.as_ref()?.join;
        let logged = self.log.invitation(&join.enrollment().invitation);
        let offered = logged.map_or(self.membership.ticket.as_ref()?.role, |logged| logged.terms.role);
        let role = self.log.role(&self.keys.identity());
        (!self.record.is_ticket_spent && !self.log.contains(&join.id) && role < Some(offered)).then_some(join)
    }

    /// Derives the access from the log. `join` is the own join that has no enrollment yet, and
    /// `refusal` says why its invitation cannot be used.
    fn access_by(&self, join: Option<&Operation>, refusal: Option<Refusal>) -> Access {
        let me = self.keys.identity();
        let table = self.log.table();
        let waiting = || self.log.waiting().filter(|waiting| waiting.draft.member == me);
        let may_be_attested = join.is_some_and(|join| {
            refusal.is_none()
                && !table.removes(join.enrollment())
                && !waiting().any(|waiting| waiting.id == join.id && waiting.witness().is_some())
        });
        let is_named_removed = |join: &Operation| table.value(join.enrollment(), Column::Role) == Some(Value::Removed);
        match (self.role(), refusal) {
            (Some(role), _) => Access::Granted(role),
            _ if self.log.role(&me).is_some() => Access::SignedOut,
            (_, None) if self.is_visitor() => Access::Granted(Role::Reader),
            _ if may_be_attested || self.log.operations().is_empty() => Access::Joining,
            _ if self.log.member(&me).is_some_and(Member::is_returning) => Access::Joining,
            _ if waiting().next().is_some() => Access::Waiting,
            _ if self.log.member(&me).is_some() => Access::Left,
            _ if self.record.is_removed || join.is_none_or(is_named_removed) => Access::Removed,
            (_, Some(refusal)) if self.is_visitor() || refusal == Refusal::Revoked && !self.record.had_enrollment => {
                Access::Refused(refusal)
            }
            // An admin can still accept the join. The log does not list it as waiting: no peer or
            // relay has sent it back yet, or the list of waiting joins is full.
            _ => Access::Waiting,
        }
    }
}
