//! Marks the damaged objects of a mailbox, and keeps its packs until they are restored.
//!
//! Lists show the marks, so that writers repair and readers wait. A device of ddb4f455 takes a
//! damaged pack for junk, and replaces it and those that build on it, although it may lack their
//! events. The relay cannot tell whether a device does. So when it finds damage, it *protects* all
//! listed packs. A protected pack that is replaced is only *set aside*, and is listed again when
//! damaged objects are back. If such a device has replaced it, a newer one can also *recall* it:
//! that one may have the lost events, and so be able to read the intact packs that build on them.

use std::{collections::HashSet, io, ops::Range};

use gossipstore_relay_protocol::mailbox::{PACKS_MAX, PackId};

use super::{Mailbox, UNUSED_RETENTION, files::DAMAGED_RETENTION};
use crate::{
    mailboxes::{
        blob::{self, Suspicion},
        index::{INCLUDED_BYTES_MAX, Index, Pack, Piece},
        journal::Cause,
    },
    storage::ObjectId,
};

/// The state of the objects of a mailbox.
#[derive(Clone, Copy, Debug)]
pub(in crate::mailboxes) enum Condition {
    Intact,
    /// Members have replaced all damaged packs. The relay still keeps those.
    Replaced,
    Damaged,
}

impl Mailbox {
    /// Verifies the suspect objects of the log, and of all packs and files.
    pub(in crate::mailboxes) fn verify(&mut self, is_suspect: Suspicion<'_>) -> io::Result<Condition> {
        self.verify_packs(is_suspect)?;
        self.is_changed |= self.blobs.mark_damaged(&mut self.index.log, is_suspect)?.is_changed();
        let is_rest_intact = self.verify_files(is_suspect)? && !blob::has_damage(&self.index.log);
        Ok(
            if !is_rest_intact || self.has_recallable() || self.index.packs.iter().any(Pack::is_damaged) {
                Condition::Damaged
            } else if self.has_damaged_pack() {
                Condition::Replaced
            } else {
                Condition::Intact
            },
        )
    }

    /// Reads all objects, and returns those that are missing or wrong. It needs no lock.
    pub(in crate::mailboxes) fn find_suspects(&self) -> io::Result<HashSet<ObjectId>> {
        let mut suspects = HashSet::new();
        for piece in self.index.pieces().chain(&self.file_pieces()?) {
            if piece.object().is_some() && !self.blobs.is_intact(piece)? {
                suspects.extend(piece.object());
            }
        }
        Ok(suspects)
    }

    /// Verifies the summary of a listed pack, and a range of its bytes.
    pub(in crate::mailboxes) fn verify_pack(&mut self, id: PackId, range: Range<u64>) -> io::Result<()> {
        let Some(pack) = self.index.packs.iter().find(|pack| pack.pack_id() == id) else {
            return Ok(());
        };
        let in_range = blob::pieces_in(&pack.data, range).map(|(piece, _)| piece);
        let objects = HashSet::<_>::from_iter(in_range.chain(&pack.summary).filter_map(Piece::object));
        self.verify_packs(&|id, _| objects.contains(&id))
    }

    /// Verifies an object that a reply could not read. If it belongs to a pack, all others that a
    /// list can need are verified, too: each would cost that list an attempt.
    pub(in crate::mailboxes) fn verify_after_failed_read(&mut self, object: ObjectId) -> io::Result<()> {
        if self.index.pieces().all(|piece| piece.object() != Some(object)) {
            return self.verify_files(&|id, _| id == object).map(drop);
        }
        let is_short = |pack: &&Pack| blob::length(&pack.data) <= INCLUDED_BYTES_MAX;
        let included = self.index.packs.iter().filter(is_short).flat_map(|pack| &pack.data);
        let summaries = self.index.packs.iter().flat_map(|pack| &pack.summary);
        let objects = HashSet::<_>::from_iter(summaries.chain(included).filter_map(Piece::object));
        self.verify_packs(&|id, _| id == object || objects.contains(&id))
    }

    /// Clears the marks of restored packs, so that no member has to wait for the sweep. While they
    /// are lost, that costs one read. Only a newcomer asks for those that were set aside.
    pub(in crate::mailboxes) fn look_for_restored_packs(&mut self, is_newcomer: bool) -> io::Result<()> {
        let set_aside = self.index.set_aside.iter().filter(|_| is_newcomer);
        let packs = self.index.packs.iter().chain(set_aside);
        let first = packs.flat_map(Pack::pieces).find(|piece| piece.is_damaged);
        match first {
            Some(piece) if self.blobs.is_intact(piece)? => self.verify_packs(&|_, is_marked| is_marked),
            _ => Ok(()),
        }
    }

    /// Returns whether members should keep the packs that they cannot read.
    pub(in crate::mailboxes) fn awaits_restore(&self) -> bool {
        self.index.packs.iter().any(Pack::is_awaited)
    }

    /// Returns whether packs were set aside that no device has judged by their summaries.
    pub(in crate::mailboxes) fn has_recallable(&self) -> bool {
        self.index.set_aside.iter().any(|pack| pack.is_recallable)
    }

    /// Lists the packs that were set aside again, unless their summaries are lost.
    pub(in crate::mailboxes) fn recall(&mut self) {
        if self.has_recallable() {
            self.index
                .set_aside
                .iter_mut()
                .for_each(|pack| pack.is_recallable = false);
            self.list_again(|pack| !blob::has_damage(&pack.summary));
        }
    }

    /// Ends the wait for damaged packs after a week. Gives up the packs that were set aside, and
    /// that nobody has restored in time, unless they can be recalled.
    pub(in crate::mailboxes) fn end_waits(&mut self, earliest: u64) {
        for pack in &mut self.index.packs {
            let is_over = |since: &mut u64| earliest.saturating_sub(*since) >= UNUSED_RETENTION;
            self.is_changed |= pack.awaited_since.take_if(is_over).is_some();
        }
        let is_needed = self.has_recallable();
        self.drop_packs(Cause::SetAside, |_, pack| {
            !is_needed && earliest.saturating_sub(pack.modified) >= DAMAGED_RETENTION
        });
    }

    /// Takes the packs that a new one has replaced. `judged` are those that its uploader has named
    /// although it understands damage.
    pub(super) fn keep_replaced(&mut self, packs: Vec<Pack>, judged: &[PackId]) {
        for mut pack in packs {
            pack.modified = self.now;
            pack.is_recallable = pack.is_damaged() && !blob::has_damage(&pack.summary);
            match pack.protection {
                0 => self.index.replaced.push(pack),
                _ => self.index.set_aside.push(pack),
            }
        }
        // An older device may have been faster, so these may have been set aside before.
        for pack in &mut self.index.set_aside {
            pack.is_recallable &= !judged.contains(&pack.pack_id());
        }
        // Their objects are back. But the member may have seen them while they were not.
        if !self.has_damaged_pack() {
            self.list_again(|pack| !pack.is_damaged());
        }
    }

    /// Compares the suspect pieces of all packs with their checksums.
    fn verify_packs(&mut self, is_suspect: Suspicion<'_>) -> io::Result<()> {
        let Index {
            packs,
            set_aside,
            replaced,
            uploads,
            ..
        } = &mut self.index;
        // An upload continues at its first damaged byte.
        for pack in replaced.iter_mut().chain(uploads) {
            self.is_changed |= self.blobs.mark_damaged(&mut pack.data, is_suspect)?.is_changed();
        }
        let (mut has_lost, mut has_recovered) = (false, false);
        for pack in packs.iter_mut().chain(set_aside) {
            for blob in [&mut pack.summary, &mut pack.data] {
                let findings = self.blobs.mark_damaged(blob, is_suspect)?;
                if findings.has_lost {
                    pack.awaited_since = Some(self.now);
                }
                has_lost |= findings.has_lost;
                has_recovered |= findings.has_recovered;
            }
        }
        self.is_changed |= has_lost || has_recovered;
        if has_lost {
            self.protect();
        }
        if has_recovered {
            self.list_again(|pack| !pack.is_damaged());
        }
        Ok(())
    }

    /// Protects all listed packs, because the relay does not know which needs which key pack.
    fn protect(&mut self) {
        let index = self.change();
        let last = index.kept_packs().map(|pack| pack.protection).max();
        let unprotected = index.packs.iter_mut().filter(|pack| pack.protection == 0);
        for (pack, rank) in unprotected.zip(last.unwrap_or(0) + 1..) {
            pack.protection = rank;
        }
    }

    /// Lists the packs that were set aside again, as far as they and their ancestors are usable. If
    /// no damage is left, that ends the protection: each member evaluates the changed list anew.
    fn list_again(&mut self, is_usable: fn(&Pack) -> bool) {
        if self.index.set_aside.is_empty() {
            return;
        }
        let room = PACKS_MAX.saturating_sub(self.index.packs.len());
        let index = self.change();
        index.set_aside.sort_unstable_by_key(|pack| pack.protection);
        let mut listed = HashSet::<_>::from_iter(index.packs.iter().map(Pack::pack_id));
        let is_ready = |pack: &mut Pack| {
            let has_parent = pack.parent_id().is_none_or(|parent| listed.contains(&parent));
            has_parent && is_usable(pack) && listed.insert(pack.pack_id())
        };
        let ready = Vec::from_iter(index.set_aside.extract_if(.., is_ready).take(room));
        let newer = index.packs.partition_point(|pack| pack.protection > 0);
        let newer = index.packs.split_off(newer);
        index.packs.extend(ready);
        index.packs.sort_unstable_by_key(|pack| pack.protection);
        index.packs.extend(newer);
        if self.index.set_aside.is_empty() && !self.has_damaged_pack() {
            self.index.packs.iter_mut().for_each(|pack| pack.protection = 0);
        }
    }

    pub(super) fn has_damaged_pack(&self) -> bool {
        self.index.kept_packs().any(Pack::is_damaged)
    }
}

impl Pack {
    fn is_awaited(&self) -> bool {
        self.awaited_since.is_some() && self.is_damaged()
    }
}
