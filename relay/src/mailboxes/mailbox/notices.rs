//! Notices: an admin's announcements that it is about to remove or demote a writer (PROTOCOL.md,
//! "Notices").
//!
//! The signed change may reach the relay much later. The packs that the writer adds meanwhile then
//! become void. If they had replaced older packs, events of other members could be lost. So a
//! writer *under notice* may not replace the oldest packs, and lists name it to the other members.

use std::collections::BTreeSet;

use gossipstore_relay_protocol::{
    mailbox::{PACKS_KEPT_UNDER_NOTICE, PackId},
    members::{Identity, Log, MEMBERS_MAX, OperationId, Role},
};

use super::Mailbox;
use crate::mailboxes::index::Notice;

/// After so many seconds, the admin is taken to have given up the removal.
const NOTICE_RETENTION: u64 = 90 * 24 * 60 * 60;

impl Mailbox {
    pub(in crate::mailboxes) fn writers_under_notice(&self) -> Vec<Identity> {
        let is_current = |notice: &&Notice| self.time_since(notice.given) < NOTICE_RETENTION;
        self.index
            .notices
            .iter()
            .filter(is_current)
            .filter_map(writer_of)
            .collect()
    }

    pub(in crate::mailboxes) fn give_notice(&mut self, writers: &[Identity], log: &Log) {
        let given = self.now;
        let writers = BTreeSet::from_iter(writers.iter().copied());
        let notices = &mut self.change().notices;
        notices.retain(|notice| writer_of(notice).is_some_and(|writer| !writers.contains(&writer)));
        notices.extend(writers.iter().map(|writer| Notice {
            writer: writer.0.into(),
            given,
        }));
        self.prune_notices(log);
    }

    /// Returns `false` if the writer is under notice and `ids` has one of the oldest
    /// `PACKS_KEPT_UNDER_NOTICE` packs.
    pub(in crate::mailboxes) fn may_replace(&self, writer: Identity, ids: &[PackId]) -> bool {
        let mut kept = self.index.packs.iter().take(PACKS_KEPT_UNDER_NOTICE);
        !self.writers_under_notice().contains(&writer) || !kept.any(|pack| ids.iter().any(|id| pack.id == id.0))
    }

    /// Drops the notices of writers on which `log` has a newer decision than `before`. Checking the
    /// role is not enough: a demotion and a later promotion can arrive together, and then the
    /// member is still a writer.
    pub(in crate::mailboxes) fn end_notices(&mut self, before: &Log, log: &Log) {
        let is_pending = |writer| !log.has_decided_on(&writer, before);
        self.change()
            .notices
            .retain(|notice| writer_of(notice).is_some_and(is_pending));
        self.prune_notices(log);
    }

    /// Drops the notices of members that may not write by this log.
    fn prune_notices(&mut self, log: &Log) {
        let notices = &mut self.change().notices;
        notices.retain(|notice| writer_of(notice).and_then(|writer| log.role(&writer)) >= Some(Role::Writer));
        notices.drain(..notices.len().saturating_sub(MEMBERS_MAX));
    }
}

fn writer_of(notice: &Notice) -> Option<Identity> {
    notice.writer[..].try_into().ok().map(OperationId)
}
