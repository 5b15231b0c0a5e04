//! The packs of a mailbox: their upload in parts, and the rules of the list.

use std::{collections::HashSet, mem};

use gossipstore_relay_protocol::mailbox::{Listing, NewSummary, PACKS_MAX, PackId, Part, SUMMARIES_BYTES_MAX};

use super::{INLINE_BYTES_MAX, Mailbox};
use crate::mailboxes::{
    blob::{self, in_blocks},
    index::{Blob, Pack, Piece},
    journal::Cause,
    quota::Growth,
    refusal::Refusal,
};

/// Seconds for which a replaced pack can still be read, by members that have just read the list.
const REPLACED_RETENTION: u64 = 10 * 60;

/// The most bytes of short packs that stay after they were replaced. Nearly each edit replaces one,
/// so they would fill the index. They come with the list, so hardly anybody asks for one. The room
/// is for the repetition of a request whose answer was lost.
const REPLACED_SHORT_BYTES_MAX: u64 = 1024;

/// Seconds after which an upload without new parts is deleted. Until then, a member's next visit
/// resumes it.
const UPLOAD_RETENTION: u64 = 24 * 60 * 60;

/// Seconds without a new part after which an upload gives way to one that lacks room. Two running
/// uploads must not delete each other.
const UPLOAD_IDLE_AFTER: u64 = 60;

/// Maximum number of unfinished uploads. The oldest one makes room for a new one. Members upload
/// one pack at a time, and most packs in a single request.
const UPLOADS_MAX: usize = 16;

impl Pack {
    pub(in crate::mailboxes) fn parent_id(&self) -> Option<PackId> {
        self.parent[..].try_into().ok().map(PackId)
    }

    pub(super) fn size(&self) -> u64 {
        in_blocks(self.length())
    }

    fn length(&self) -> u64 {
        blob::length(&self.data) + blob::length(&self.summary)
    }

    /// Returns the seconds since it was last modified.
    fn age(&self, now: u64) -> u64 {
        now.saturating_sub(self.modified)
    }
}

impl Mailbox {
    /// Returns a pack that is listed, or was and is still kept.
    pub(in crate::mailboxes) fn pack(&self, id: PackId) -> Option<&Pack> {
        self.index
            .packs
            .iter()
            .chain(&self.index.replaced)
            .chain(&self.index.set_aside)
            .find(|pack| pack.id == id.0)
    }

    /// Stores a part of a pack, and lists the pack with its last part. `admit` may refuse the new
    /// bytes. Returns how many bytes of the pack are stored.
    pub(in crate::mailboxes) fn put(
        &mut self,
        part: &Part<'_>,
        admit: impl FnOnce(Growth) -> Result<(), Refusal>,
    ) -> Result<u64, Refusal> {
        if let Some(pack) = self.pack(part.id) {
            if let Some(listing) = &part.listing
                && (pack.is_damaged()
                    || self.blobs.read(&pack.summary)?.ok().as_deref().map(NewSummary::of) != Some(listing.summary))
            {
                // Otherwise the client would use the hash of an unlisted header for its next pack.
                return Err(Refusal::IdTaken);
            }
            // The client repeats a request whose answer was lost.
            return Ok(blob::length(&pack.data));
        }
        let mut data = self.upload(part.id).to_vec();
        let stored = blob::intact_length(&data);
        let end = part.offset.saturating_add(part.bytes.len() as u64);
        let replaced = match &part.listing {
            Some(_) if part.offset > stored || end < blob::length(&data) => return Err(Refusal::Gap { stored }),
            Some(listing) => self.check(listing)?,
            None if end <= stored || part.bytes.is_empty() => return Ok(stored),
            None => HashSet::new(),
        };
        blob::check_gap(&data, part.offset, part.bytes)?;
        let summary = part
            .listing
            .as_ref()
            .map_or(NewSummary::Included(&[]), |listing| listing.summary);
        if let NewSummary::Uploaded { id, length } = summary {
            let upload = self.upload(id);
            if id == part.id || [blob::intact_length(upload), blob::length(upload)] != [length as u64; 2] {
                return Err(Refusal::Conflict("the new pack's summary is not uploaded"));
            }
        }
        if let Err(refusal) = admit(self.growth(part, blob::length(&data), &replaced)) {
            return Err(self.release_uploads(part, refusal));
        }
        match data.is_empty() && part.listing.is_some() {
            true => data = self.store(part.bytes)?,
            false => self.write_at(&mut data, part.offset, part.bytes)?,
        }
        let stored = blob::intact_length(&data);
        let pack = Pack {
            id: part.id.0.into(),
            parent: part
                .listing
                .iter()
                .flat_map(|listing| listing.parent)
                .flat_map(|id| id.0)
                .collect(),
            data,
            summary: match summary {
                NewSummary::Included(bytes) => self.store(bytes)?,
                NewSummary::Uploaded { id, .. } => self.take_upload(id),
            },
            modified: self.now,
            ..Pack::default()
        };
        let index = self.change();
        index.uploads.retain(|upload| upload.id != pack.id);
        let unlisted = Vec::from_iter(index.packs.extract_if(.., |pack| replaced.contains(&pack.pack_id())));
        match part.listing {
            Some(_) => index.packs.push(pack),
            None => index.uploads.push(pack),
        }
        let named = part.listing.as_ref().map_or(&[][..], |listing| &listing.replaces);
        self.keep_replaced(unlisted, if named.contains(&part.id) { named } else { &[] });
        Ok(stored)
    }

    /// Refuses a pack as [`Self::put`] would refuse its last part, which is empty. `check` may
    /// refuse the missing bytes. Returns how many bytes of the pack are stored.
    pub(in crate::mailboxes) fn prepare(
        &mut self,
        last: &Part<'_>,
        check: impl FnOnce(Growth) -> Result<(), Refusal>,
    ) -> Result<u64, Refusal> {
        if let Some(pack) = self.pack(last.id) {
            return Ok(blob::length(&pack.data));
        }
        let replaced = last.listing.as_ref().map(|listing| self.check(listing)).transpose()?;
        let data = self.upload(last.id);
        match check(self.growth(last, blob::length(data), &replaced.unwrap_or_default())) {
            Ok(()) => Ok(blob::intact_length(data)),
            Err(refusal) => Err(self.release_uploads(last, refusal)),
        }
    }

    /// Returns the bytes of an unfinished upload. A new one has none.
    fn upload(&self, id: PackId) -> &[Piece] {
        let upload = self.index.uploads.iter().find(|upload| upload.id == id.0);
        upload.map_or(&[], |upload| &upload.data)
    }

    /// Ends an unfinished upload, and returns its bytes.
    fn take_upload(&mut self, id: PackId) -> Blob {
        let mut taken = self.change().uploads.extract_if(.., |upload| upload.id == id.0);
        taken.next().map_or_default(|upload| upload.data)
    }

    /// Frees room after a part was refused for lack of it, and returns the refusal to send.
    ///
    /// If other uploads are idle and count towards the limit that was reached, they are deleted,
    /// and the member is told to try again. Otherwise the upload of this part is deleted, because
    /// it cannot be completed.
    fn release_uploads(&mut self, part: &Part<'_>, refusal: Refusal) -> Refusal {
        let counts_uploads = match refusal {
            // For a last part, other uploads do not count towards this limit; see `growth`.
            Refusal::MailboxFull { .. } => part.listing.is_none(),
            Refusal::SubjectFull { .. } | Refusal::RelayFull | Refusal::LowDisk => true,
            // A throttled upload continues later.
            _ => return refusal,
        };
        let now = self.now;
        let is_idle = |upload: &Pack| upload.id != part.id.0 && upload.age(now) >= UPLOAD_IDLE_AFTER;
        if counts_uploads && self.index.uploads.iter().any(is_idle) {
            self.drop_packs(Cause::Upload, |_, upload| is_idle(upload));
            return Refusal::Conflict("unfinished uploads were deleted to make room");
        }
        self.drop_packs(Cause::Upload, |_, upload| upload.id == part.id.0);
        refusal
    }

    /// Deletes the uploads and the replaced packs that are too old at a time or too many, or take
    /// more than `bytes_max`. A member that still wants a replaced pack reads the list again.
    pub(in crate::mailboxes) fn trim(&mut self, bytes_max: u64, now: u64) {
        self.drop_packs(Cause::Upload, |newer, upload| {
            newer >= UPLOADS_MAX || upload.age(now) >= UPLOAD_RETENTION
        });
        let mut bytes = 0;
        let mut short_bytes = 0;
        self.drop_packs(Cause::Replaced, |newer, pack| {
            let is_short = blob::length(&pack.data) <= INLINE_BYTES_MAX as u64;
            short_bytes += u64::from(is_short) * pack.length();
            if is_short && short_bytes > REPLACED_SHORT_BYTES_MAX {
                return true;
            }
            bytes += pack.size();
            newer >= PACKS_MAX || bytes > bytes_max || pack.age(now) >= REPLACED_RETENTION
        });
    }

    /// Deletes some uploads, some packs that were set aside, or some replaced ones. `is_dropped`
    /// gets them newest first, with the number of newer ones.
    pub(super) fn drop_packs(&mut self, cause: Cause, mut is_dropped: impl FnMut(usize, &Pack) -> bool) {
        let list = match cause {
            Cause::Upload => &mut self.index.uploads,
            Cause::SetAside => &mut self.index.set_aside,
            _ => &mut self.index.replaced,
        };
        let mut dropped = Vec::new();
        for (newer, pack) in mem::take(list).into_iter().rev().enumerate() {
            match is_dropped(newer, &pack) {
                true => dropped.push(pack),
                false => list.push(pack),
            }
        }
        list.reverse();
        for pack in dropped {
            self.change();
            self.drop_blob(&pack.data);
            self.drop_blob(&pack.summary);
            self.record_deletion(cause, 1, Some(pack.size()));
        }
    }

    /// Returns the bytes that a part adds to the mailbox, of which `stored` bytes are there
    /// already.
    fn growth(&self, part: &Part<'_>, stored: u64, replaced: &HashSet<PackId>) -> Growth {
        let summary = part.listing.as_ref().map(|listing| listing.summary);
        let stored_summary = match summary {
            Some(NewSummary::Uploaded { id, .. }) => blob::length(self.upload(id)),
            _ => 0,
        };
        let end = part.offset.saturating_add(part.bytes.len() as u64);
        // No disk has more, and the sums below cannot overflow.
        let size = in_blocks(end.max(stored).min(1 << 60) + summary.map_or(0, NewSummary::length) as u64);
        let sum = |packs: &[Pack], counts: &dyn Fn(PackId) -> bool| -> u64 {
            packs.iter().filter(|pack| counts(pack.pack_id())).map(Pack::size).sum()
        };
        let packs = &self.index.packs;
        let added = size.saturating_sub(in_blocks(stored) + in_blocks(stored_summary));
        // A merged pack is uploaded while the packs that it replaces are still listed. If both
        // counted together, a full mailbox could never shrink. So before the last part, only the
        // uploads count towards the mailbox's limit. The subject may exceed its quota by the size
        // of all listed packs, because only the last part says which of them are replaced.
        let Some(listing) = &part.listing else {
            let mailbox = sum(&self.index.uploads, &|id| id != part.id) + size;
            return Growth {
                mailbox,
                added,
                credit: sum(packs, &|_| true),
                is_exempt: false,
            };
        };
        // A full mailbox must still take a new key pack, or keys could not change after a removal.
        // A key pack contains the log and an entry for each member, so it can be longer than the
        // one that it replaces. The relay does not look into packs, so each pack that has no parent
        // and replaces another may exceed the limits of the mailbox and of the subject by twice the
        // size of the log.
        let may_be_keys = listing.parent.is_none() && !replaced.is_empty();
        let allowance = u64::from(may_be_keys) * 2 * in_blocks(blob::length(&self.index.log));
        let credit = sum(packs, &|id| replaced.contains(&id));
        Growth {
            mailbox: (sum(packs, &|id| !replaced.contains(&id)) + size).saturating_sub(allowance),
            added,
            credit: credit + allowance,
            is_exempt: size <= credit,
        }
    }

    /// Checks the rules for a new pack. They guarantee that the parent of each listed pack is
    /// listed, too. Returns the listed packs that the new one replaces.
    fn check(&self, listing: &Listing<'_>) -> Result<HashSet<PackId>, Refusal> {
        let is_listed = |id: &PackId| self.index.packs.iter().any(|pack| pack.id == id.0);
        let replaced = listing.replaces.iter().copied().filter(is_listed);
        let replaced = replaced.collect::<HashSet<_>>();
        let mut remaining = self
            .index
            .packs
            .iter()
            .filter(|pack| !replaced.contains(&pack.pack_id()));
        if listing.parent.is_some_and(|parent| !is_listed(&parent)) {
            return Err(Refusal::Conflict("the new pack's parent is not listed"));
        }
        if listing.key_pack.is_some_and(|key_pack| !is_listed(&key_pack)) {
            return Err(Refusal::Conflict("the new pack's key pack is not listed"));
        }
        if listing.parent.is_some_and(|parent| replaced.contains(&parent)) {
            return Err(Refusal::Conflict("the new pack replaces its own parent"));
        }
        // Several writers that fill a new mailbox each upload all authors. The later ones list it
        // again, and build on the first.
        if let NewSummary::Uploaded { length, .. } = listing.summary
            && remaining.clone().map(|pack| blob::length(&pack.summary)).sum::<u64>() + length as u64
                > SUMMARIES_BYTES_MAX as u64
        {
            return Err(Refusal::Conflict("the list has no room for another long summary"));
        }
        if remaining.any(|pack| pack.parent_id().is_some_and(|parent| replaced.contains(&parent))) {
            return Err(Refusal::Conflict("another pack builds on a replaced one"));
        }
        if self.index.packs.len() - replaced.len() >= PACKS_MAX {
            return Err(Refusal::TooManyPacks);
        }
        Ok(replaced)
    }
}
