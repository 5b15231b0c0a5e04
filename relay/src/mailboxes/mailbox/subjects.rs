//! Whose data a mailbox holds: the subjects under which the members of its store have come.
//!
//! The charges cannot tell that. A member may merge or upload the writes of others, and one that
//! has uploaded nothing may have evicted files on the mailbox's word.

use gossipstore_relay_protocol::members::{Identity, Log, OperationId, Role};

use super::Mailbox;
use crate::mailboxes::index::Member;

/// The most members that an index records, because each edit rewrites them. A mailbox with more is
/// taken to be shared.
const MEMBERS_MAX: usize = 128;

impl Mailbox {
    /// Records that a member has sent a request under a subject, which is empty without tokens.
    pub(in crate::mailboxes) fn record_member(&mut self, id: Identity, subject: &str, log: &Log) {
        // The mailbox is from before the relay required tokens. Without a creator, all would be
        // guests.
        if self.index.creator.is_empty() && !subject.is_empty() && log.role(&id) == Some(Role::Admin) {
            self.change().creator = subject.into();
        }
        let is_recorded = |member: &Member| member.id == id.0 && member.subject == subject && !subject.is_empty();
        if self.index.has_unknown_members || log.role(&id).is_none() || self.index.members.iter().any(is_recorded) {
            return;
        }
        let index = self.change();
        if index.members.len() >= MEMBERS_MAX {
            index.members.retain(|member| member.role(log).is_some());
        }
        index.members.push(Member {
            id: id.0.into(),
            subject: subject.into(),
        });
        if subject.is_empty() || index.members.len() > MEMBERS_MAX {
            index.has_unknown_members = true;
            index.members.clear();
        }
    }

    pub(in crate::mailboxes) fn knows_subject(&self, subject: &str) -> bool {
        self.index.shares().iter().any(|share| share.subject == subject)
    }

    /// Returns whether a subject is the only one that writes here. Readers lose the store with its
    /// last writer. If no member is left, as after signing out everywhere, a former one counts.
    pub(in crate::mailboxes) fn is_only_for(&self, subject: &str, log: &Log) -> bool {
        let is_recorded = |id: Identity| self.index.members.iter().any(|member| member.id == id.0);
        let mut writers = log.members().iter().filter(|member| member.role >= Some(Role::Writer));
        // It may have come before the index was lost, under any subject.
        if writers.any(|writer| !is_recorded(writer.identity)) {
            return false;
        }
        let highest_role = |is_own: bool| {
            let members = self.index.members.iter().filter(|member| !member.subject.is_empty());
            let members = members.filter(|member| (member.subject == subject) == is_own);
            members.map(|member| member.role(log)).max()
        };
        match (highest_role(true), highest_role(false).flatten()) {
            (Some(_), None) => true,
            (Some(own), Some(Role::Reader)) => own >= Some(Role::Writer),
            _ => false,
        }
    }

    /// Removes the name of a subject. The commit must be made without one.
    pub(in crate::mailboxes) fn release(&mut self, subject: &str, log: &Log) {
        let index = self.change();
        index.charges.retain(|charge| charge.subject != subject);
        let members = index.members.iter_mut().filter(|member| member.subject == subject);
        members.for_each(|member| member.subject.clear());
        if index.creator == subject {
            // Without a creator, everybody would be a guest here, with half a quota.
            let heirs = index.members.iter().filter(|member| !member.subject.is_empty());
            let heir = heirs.max_by_key(|member| member.role(log));
            let payer = index.charges.iter().max_by_key(|charge| charge.bytes);
            let heir = heir
                .map(|member| &member.subject)
                .or(payer.map(|charge| &charge.subject));
            index.creator = heir.cloned().unwrap_or_default();
        }
    }
}

impl Member {
    fn role(&self, log: &Log) -> Option<Role> {
        log.role(&OperationId(self.id[..].try_into().ok()?))
    }
}
