//! Keeps the packs of a damaged mailbox until the operator has restored its objects.
//!
//! A member cannot tell a pack with a lost header or key pack from junk. So it replaces that pack
//! and those that build on it, although it may lack their events. The relay cannot tell whether it
//! does. So when it finds damage, it *protects* all listed packs. A protected pack that is replaced
//! is only *set aside*, and is listed again when damaged objects are back.

use std::{collections::HashSet, io, ops::Range, slice};

use gossipstore_relay_protocol::mailbox::{PACKS_MAX, PackId};

use super::{Mailbox, files::DAMAGED_RETENTION};
use crate::{
    mailboxes::{
        index::{Pack, Piece},
        journal::Cause,
    },
    storage::ObjectId,
};

impl Mailbox {
    /// Verifies the summary of a listed pack, and a range of its bytes.
    pub(in crate::mailboxes) fn verify_pack(&mut self, id: PackId, range: &Range<u64>) -> io::Result<()> {
        let Some(pack) = self.index.packs.iter().find(|pack| pack.pack_id() == id) else {
            return Ok(());
        };
        let mut end = 0;
        let in_range = pack.data.iter().filter(|piece| {
            end += piece.length();
            range.start < end && end - piece.length() < range.end
        });
        let objects = HashSet::<_>::from_iter(in_range.chain(&pack.summary).filter_map(Piece::object));
        self.verify_pieces(|piece| piece.object().is_some_and(|id| objects.contains(&id)))
    }

    /// Marks the pieces of packs whose objects a listing lacks, and clears the marks of those that
    /// are back. Gives up the packs that nobody has restored in time.
    pub(in crate::mailboxes) fn review_packs(&mut self, listed: &[ObjectId], earliest: u64) -> io::Result<()> {
        let listed = HashSet::<_>::from_iter(listed);
        self.verify_pieces(|piece| piece.is_damaged || piece.object().is_some_and(|id| !listed.contains(&id)))?;
        self.drop_packs(Cause::SetAside, |_, pack| {
            earliest.saturating_sub(pack.modified) >= DAMAGED_RETENTION
        });
        Ok(())
    }

    /// Lists the packs that were set aside again, if damaged objects are back.
    pub(in crate::mailboxes) fn look_for_restored_packs(&mut self) -> io::Result<()> {
        match self.index.set_aside.is_empty() {
            true => Ok(()),
            false => self.verify_pieces(|piece| piece.is_damaged),
        }
    }

    /// Marks an object that a reply has missed, and the other damaged summaries.
    pub(in crate::mailboxes) fn record_loss(&mut self, lost: ObjectId) -> io::Result<()> {
        let summaries = self.index.packs.iter().flat_map(|pack| &pack.summary);
        let suspects = HashSet::<_>::from_iter(summaries.filter_map(Piece::object).chain([lost]));
        self.verify_pieces(|piece| piece.object().is_some_and(|id| suspects.contains(&id)))
    }

    /// Takes packs that a new one has replaced.
    pub(super) fn keep_replaced(&mut self, packs: Vec<Pack>) {
        for mut pack in packs {
            pack.modified = self.now;
            match pack.protection {
                0 => self.index.replaced.push(pack),
                _ => self.index.set_aside.push(pack),
            }
        }
        // Their objects are back. But the member may have seen them while they were not.
        if !self.has_damaged_pack() {
            self.list_again();
        }
    }

    /// Compares some pieces of the listed packs and of those set aside with their checksums.
    fn verify_pieces(&mut self, is_suspect: impl Fn(&Piece) -> bool) -> io::Result<()> {
        let (mut has_lost, mut has_recovered) = (false, false);
        let packs = self.index.packs.iter_mut().chain(&mut self.index.set_aside);
        for piece in packs.flat_map(|pack| pack.summary.iter_mut().chain(&mut pack.data)) {
            if is_suspect(piece) && self.blobs.mark_damaged(slice::from_mut(piece), &(0..u64::MAX))? {
                self.is_changed = true;
                has_lost |= piece.is_damaged;
                has_recovered |= !piece.is_damaged;
            }
        }
        if has_lost {
            self.protect();
        }
        if has_recovered {
            self.list_again();
        }
        Ok(())
    }

    /// Protects all listed packs, because the relay does not know which needs which key pack.
    fn protect(&mut self) {
        let index = self.change();
        let last = index
            .packs
            .iter()
            .chain(&index.set_aside)
            .map(|pack| pack.protection)
            .max();
        let unprotected = index.packs.iter_mut().filter(|pack| pack.protection == 0);
        for (pack, rank) in unprotected.zip(last.unwrap_or(0) + 1..) {
            pack.protection = rank;
        }
    }

    /// Lists the packs that were set aside again, as far as they and their ancestors are intact. If
    /// no damage is left, that ends the protection: each member evaluates the changed list anew.
    fn list_again(&mut self) {
        if self.index.set_aside.is_empty() {
            return;
        }
        let room = PACKS_MAX.saturating_sub(self.index.packs.len());
        let index = self.change();
        index.set_aside.sort_unstable_by_key(|pack| pack.protection);
        let mut listed = HashSet::<_>::from_iter(index.packs.iter().map(Pack::pack_id));
        let is_ready = |pack: &mut Pack| {
            let has_parent = pack.parent_id().is_none_or(|parent| listed.contains(&parent));
            has_parent && !pack.is_damaged() && listed.insert(pack.pack_id())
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
        self.index
            .packs
            .iter()
            .chain(&self.index.set_aside)
            .any(Pack::is_damaged)
    }
}

impl Pack {
    pub(in crate::mailboxes) fn is_damaged(&self) -> bool {
        self.summary.iter().chain(&self.data).any(|piece| piece.is_damaged)
    }
}
