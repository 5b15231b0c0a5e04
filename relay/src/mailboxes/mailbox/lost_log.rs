//! Decides which membership log may take the place of a lost one.
//!
//! Anybody can offer an old log, in which a removed admin may still erase everything. So the index
//! keeps hashes of the keys that the lost log had, and they survive the loss of its object.

use gossipstore_relay_protocol::members::{Identity, Log, Member, Role};

use super::{Mailbox, UNUSED_RETENTION};
use crate::mailboxes::blob::checksum_of;

impl Mailbox {
    /// Notes the writers of the stored log. That is stored with the next change.
    pub(in crate::mailboxes) fn remember_writers(&mut self, log: &Log) {
        self.index.admin_keys = self.key_hashes(log, Role::Admin).collect();
        self.index.writer_keys = self.key_hashes(log, Role::Writer).collect();
    }

    /// Returns whether a signer was a writer in the lost log, and its own log has no other admin.
    pub(in crate::mailboxes) fn trusts_log_of(&self, signer: Identity, log: &Log) -> bool {
        let is_admin = |hash: u64| self.index.admin_keys.contains(&hash);
        let was_writer = |hash: u64| is_admin(hash) || self.index.writer_keys.contains(&hash);
        log.member(&signer)
            .is_some_and(|signer| was_writer(self.key_hash(signer)))
            && self.key_hashes(log, Role::Admin).all(is_admin)
    }

    /// Returns whether the operator has had a week to restore the damaged log, counted from the
    /// first call.
    pub(in crate::mailboxes) fn gives_up_log(&mut self, earliest: u64) -> bool {
        if self.index.log_damaged_since.is_none() {
            self.change().log_damaged_since = Some(self.now);
        }
        let since = self.index.log_damaged_since.unwrap_or(self.now);
        earliest.saturating_sub(since) >= UNUSED_RETENTION
    }

    fn key_hashes(&self, log: &Log, role: Role) -> impl Iterator<Item = u64> {
        let members = log.members().iter().filter(move |member| member.role == Some(role));
        members.map(|member| self.key_hash(member))
    }

    fn key_hash(&self, member: &Member) -> u64 {
        checksum_of(blake3::Hasher::new_keyed(self.blobs.name.as_bytes()).update(&member.keys.signing.0))
    }
}
