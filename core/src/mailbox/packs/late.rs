//! The packs that a former writer has added before the relay knew of its removal (PROTOCOL.md,
//! "Late packs").
//!
//! They are void, but may be the only copy of another member's events. Such a pack is *stranded*:
//! it stays until a valid pack has these events, or an admin endorses it.

use alloc::vec::Vec;
use core::mem;

use super::{PackId, Packs};
use crate::{
    causality::VersionVector,
    id::{AuthorId, MemberId},
    mailbox::{KeyId, Listed, header::Header, summary::Counts},
    membership::{Log, PackHash, Role},
};

/// A void pack that a former writer has signed.
#[derive(Clone, Debug)]
pub(super) struct LatePack {
    pub(super) id: PackId,
    pub(super) parent: Option<PackId>,
    pub(super) key: KeyId,
    hash: PackHash,
    /// The counts of its summary for authors of present members. The signer's authors are left out
    /// unless it is still a writer. `None` if the summary is of another version, or its key is only
    /// in key packs for others.
    counts: Option<Counts>,
}

impl Packs {
    /// Returns whether a late pack may have events of present members that are neither in a valid
    /// pack nor in this vector.
    pub fn has_stranded(&self, vector: &VersionVector) -> bool {
        !self.stranded(vector).is_empty() || self.has_abandoned_packs() || self.lost_of_ended_keys(vector).is_some()
    }

    /// Lets the next uploads replace the packs of ended keys that this device cannot use. Returns
    /// whether there are any. This is for a mailbox that is full, which they would block for good.
    pub fn give_up_stranded(&mut self, vector: &VersionVector) -> bool {
        let had_stranded = self.has_stranded(vector);
        self.late.clear();
        while let Some(id) = self.lost_of_ended_keys(vector) {
            self.mark_void(id);
        }
        if self.has_abandoned_packs() || self.current.is_none() && !self.awaits_key {
            let ended = self.unread.extract_if(.., |(id, _)| self.of_ended_keys.contains(id));
            self.void.extend(ended.map(|(id, _)| id));
        }
        if self.unread.is_empty() {
            let invalid = self.key_packs.extract_if(.., |pack| !pack.is_valid);
            self.void.extend(invalid.map(|pack| pack.id));
        }
        self.given_up.clone_from(&self.void);
        had_stranded || self.current.is_none() && !self.void.is_empty()
    }

    /// Returns a damaged pack of an ended key that has events beyond a vector.
    fn lost_of_ended_keys(&self, vector: &VersionVector) -> Option<PackId> {
        let lost = self.packs.iter().filter(|pack| pack.is_lost(vector));
        lost.map(|pack| pack.id).find(|id| self.of_ended_keys.contains(id))
    }

    /// Returns whether valid packs have a key that no present writer is known to have: only former
    /// writers have shared it, and a present one has since made a key pack without it.
    ///
    /// A removed writer may have made that key up, so no device waits for it. But it may also be
    /// real, and with a member that is away. So the packs stay, and are reported as stranded.
    pub(super) fn has_abandoned_packs(&self) -> bool {
        !self.unread.is_empty() && !self.awaits_key && self.unknown_format.is_none() && self.current.is_some()
    }

    /// Returns whether a member has events only in late packs. Its removal would give them up.
    pub fn has_stranded_of(&self, member: MemberId, vector: &VersionVector) -> bool {
        let mut counts = self.late.iter().flat_map(|pack| pack.counts.iter().flatten());
        counts.any(|count| count.0.member() == member && self.is_missing(count, vector))
    }

    /// Returns the hashes of the stranded packs that can be read here, for an admin to endorse.
    pub fn stranded_hashes(&self, vector: &VersionVector) -> Vec<PackHash> {
        let readable = self.stranded(vector).into_iter().filter(|pack| pack.counts.is_some());
        readable.map(|pack| pack.hash).collect()
    }

    /// Returns the stranded packs, and the late ones that they build on.
    pub(super) fn stranded(&self, vector: &VersionVector) -> Vec<&LatePack> {
        let is_missing = |count| self.is_missing(count, vector);
        let mut stranded: Vec<&LatePack> = Vec::new();
        for pack in self.late.iter().rev() {
            let is_needed = pack.counts.as_ref().is_none_or(|counts| counts.iter().any(is_missing))
                || stranded.iter().any(|child| child.parent == Some(pack.id));
            if is_needed {
                stranded.push(pack);
            }
        }
        stranded
    }

    /// Adds a late pack, after its parent.
    pub(super) fn add_late(&mut self, listed: &Listed<'_>, header: &Header<'_>, hash: PackHash, log: &Log) {
        let summary = self.open_summary(listed, header);
        let is_unread = self.is_for_others(header, summary.as_ref());
        let mut counts = summary.and_then(Result::ok).unwrap_or_default().counts;
        // The events of a removed member and of a demoted signer are given up. If the signer is
        // still a writer, it has signed with its key from before a rekey, perhaps on a device that
        // did not know of the rekey. Its events may be genuine, so they count.
        counts.retain(|(author, _)| {
            log.find_member(&author.member().0)
                .is_some_and(|member| member.identity != header.signer || member.granted >= Role::Writer)
        });
        self.late.push(LatePack {
            id: listed.id,
            parent: listed.parent,
            key: header.key,
            hash,
            counts: (!is_unread).then_some(counts),
        });
    }

    /// Treats a late pack as merely void if its parent is void and not late. The next upload
    /// replaces that parent, and the relay refuses this unless the child is replaced, too.
    pub(super) fn drop_late_orphans(&mut self) {
        for pack in mem::take(&mut self.late) {
            let is_usable = |id| !self.void.contains(&id) || self.late.iter().any(|late| late.id == id);
            if pack.parent.is_none_or(is_usable) {
                self.late.push(pack);
            }
        }
    }

    fn is_missing(&self, (author, n): &(AuthorId, u64), vector: &VersionVector) -> bool {
        vector.get(author).max(self.vector.get(author)) < *n
    }
}
