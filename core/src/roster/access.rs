//! The own place in the store: the role, or how far joining has come.

use alloc::{sync::Arc, vec::Vec};

use super::{Roster, RosterOutput};
use crate::{
    membership::{Identity, KeyPair, LoggedInvitation, Operation, Refusal, Role, Ticket},
    replica::{Input, Rights},
    time::Timestamp,
};

/// What this device may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// No relay and no member has accepted it yet. If its invitation is for a writer, its writes
    /// stay local until then.
    Joining,
    /// It is a member, or a visitor with a public link.
    Granted(Role),
    /// Its invitation lets nobody in.
    Refused(Refusal),
    /// It was a member.
    Removed,
}

impl Roster {
    /// Returns what this device may do.
    pub fn access(&self) -> Access {
        self.access
    }

    /// Returns why the last invitation was of no use. A member keeps its role then.
    pub fn refusal(&self) -> Option<Refusal> {
        self.refusal
    }

    /// Returns the role that the log gives this member.
    pub fn role(&self) -> Option<Role> {
        self.log.role(&self.keys.identity())
    }

    /// Returns whether others accept the writes of this device.
    pub fn is_writer(&self) -> bool {
        self.role() >= Some(Role::Writer)
    }

    /// Returns whether this device reads by a public link. It has no links then.
    pub fn is_visitor(&self) -> bool {
        self.role().is_none() && self.membership.ticket.as_ref().is_some_and(|ticket| ticket.is_public)
    }

    /// Returns whether this device may take data from a mailbox. A newcomer may not: only with its
    /// invitation does it know the removals that its inviter knew.
    pub fn may_read(&self) -> bool {
        self.role().is_some() || self.is_visitor() && self.invitation().is_some()
    }

    /// Takes another invitation to this store. A member joins again only for a higher role.
    pub fn use_ticket(&mut self, ticket: &Ticket, now: Timestamp) {
        if self.membership.ticket.as_ref().is_none_or(|last| last == ticket) || self.role() >= Some(ticket.role) {
            return;
        }
        self.ticket_keys = Some(ticket.keys());
        self.membership.ticket = Some(ticket.clone());
        self.update_access(now);
        self.store();
        self.announce(&Arc::clone(&self.log), None, now);
        self.outputs.push_back(RosterOutput::Changed);
    }

    /// Returns the operations that relays have to be offered beside the log.
    pub fn application(&self) -> &[Arc<Operation>] {
        &self.application
    }

    /// Returns the member or public link that signs requests to mailboxes, and its keys.
    pub fn requester(&self) -> (Identity, &KeyPair) {
        match (self.invitation().filter(|_| self.is_visitor()), &self.ticket_keys) {
            (Some(invitation), Some(keys)) => (invitation.id, keys),
            _ => (self.keys.identity(), &self.keys.pair),
        }
    }

    /// Returns the keys to which a key pack may be encrypted for this device.
    pub fn decryption_keys(&self) -> Vec<KeyPair> {
        [&self.keys.pair]
            .into_iter()
            .chain(&self.ticket_keys)
            .cloned()
            .collect()
    }

    /// Returns the invitation of this device's ticket, once the log has it.
    pub(super) fn invitation(&self) -> Option<&LoggedInvitation> {
        let keys = self.ticket_keys.as_ref()?.public;
        // The first is that of the highest admin.
        self.log.invitations().iter().find(|invitation| invitation.keys == keys)
    }

    /// Returns what the replica may do. A newcomer writes locally while it waits.
    pub fn rights(&self) -> Rights {
        let claimed = self.membership.ticket.as_ref().map(|ticket| ticket.role);
        match self.access {
            Access::Granted(role) if role >= Role::Writer => Rights::Write,
            Access::Joining if claimed >= Some(Role::Writer) => Rights::Write,
            Access::Removed => Rights::Removed,
            _ => Rights::Read,
        }
    }

    /// Derives the access and the application from the log.
    pub(super) fn update_access(&mut self, now: Timestamp) {
        let (me, role) = (self.keys.identity(), self.role());
        let invitation = self.invitation();
        let has_joined =
            invitation.is_some_and(|invitation| invitation.joins.iter().any(|join| join.draft.member == me));
        let is_of_use = |ticket: &&Ticket| {
            let offered = invitation.map_or(ticket.role, |invitation| invitation.terms.role);
            ticket.seed != self.flags.spent_ticket && !has_joined && role < Some(offered)
        };
        let ticket = self.membership.ticket.as_ref().filter(is_of_use);
        let refusal = ticket
            .and(invitation)
            .and_then(|invitation| self.log.refusal(invitation, self.seconds(now)));
        // A spent ticket without an entry means that the join has become invalid.
        let access = match (role, ticket, refusal) {
            (Some(role), ..) => Access::Granted(role),
            (None, Some(_), Some(_)) if self.log.member(&me).is_some() => Access::Removed,
            (None, Some(_), Some(refusal)) => Access::Refused(refusal),
            (None, Some(ticket), None) if ticket.is_public => Access::Granted(Role::Reader),
            (None, Some(_), None) => Access::Joining,
            (None, None, _) => Access::Removed,
        };
        // It is offered in spite of a refusal, because this device's clock may be wrong.
        let joined = ticket
            .and(invitation)
            .filter(|invitation| !invitation.terms.is_public() && !invitation.is_closed);
        self.application = joined.map(|invitation| self.apply_for(invitation)).unwrap_or_default();
        if (self.access, self.refusal) != (access, refusal) {
            self.access = access;
            self.refusal = refusal;
            self.outputs.push_back(RosterOutput::Changed);
        }
        let rights = self.rights();
        // A newcomer may write, and then become a reader.
        self.flags.may_need_reload = !self.is_writer() && (self.flags.may_need_reload || rights == Rights::Write);
        let before = self.fed_rights.replace(rights);
        if before != Some(rights) {
            self.feed(Input::SetRights(rights));
            if rights == Rights::Removed && before.is_some() {
                self.feed(Input::CopiesLost);
            }
            if self.flags.may_need_reload {
                self.feed(Input::WriterRemoved);
            }
        }
    }

    fn apply_for(&self, invitation: &LoggedInvitation) -> Vec<Arc<Operation>> {
        let (me, store) = (self.keys.identity(), self.log.owner());
        let join = self
            .ticket_keys
            .as_ref()
            .map(|keys| self.log.draft_join(me, invitation.id).sign(&keys.signing, store));
        let name = self.first_name.as_ref().map(|name| self.name_operation(0, name));
        [self.keys.key_operation(store)]
            .into_iter()
            .chain(join)
            .chain(name)
            .collect()
    }
}
