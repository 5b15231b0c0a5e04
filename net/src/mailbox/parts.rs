//! Moves the bytes of packs and files in parts that pass the line.

use std::ops::Range;

use gossipstore_core::{
    mailbox::{Action, Listed, Listing, NewSummary, PackId, Part},
    wire::{WireError, bytes::Reader},
};

use super::{client::Client, sync_error::SyncError};
use crate::line::Direction;

/// A request with up to so many bytes does not fail for its length, and costs little if it fails.
pub(super) const CHEAP_BYTES_MAX: usize = 2 * 1024;

/// The length of the first part after a refusal. It shows whether the relay stores anything again.
const TRIAL_BYTES: usize = 256;

impl Client {
    /// Uploads the next bytes of a pack. With its listing and its header, the pack is complete.
    pub(super) async fn put(
        &self,
        id: PackId,
        offset: u64,
        bytes: &[u8],
        last: Option<(Listing<'_>, &[u8])>,
    ) -> Result<(), SyncError> {
        let Some((mut listing, header)) = last else {
            return self.put_parts(id, offset, bytes, None).await.map(drop);
        };
        if let NewSummary::Uploaded { id, .. } = listing.summary {
            let stored = self.put_parts(id, 0, &[], None).await?;
            let rest = header.get(stored as usize..).ok_or(SyncError::WrongLength)?;
            self.put_parts(id, stored, rest, None).await?;
        }
        if self.visits().has_lost_packs {
            listing.replaces.push(id);
        }
        self.put_parts(id, offset, bytes, Some(&listing)).await?;
        let listed = Listed {
            id,
            parent: listing.parent,
            length: offset + bytes.len() as u64,
            summary: header,
            // Only a key pack names no key pack.
            pack: (listing.key_pack.is_none() && offset == 0).then_some(bytes),
        };
        self.update_known_list(|known| known.push(&listed, &listing.replaces));
        Ok(())
    }

    /// Returns how many bytes the relay has under this id.
    async fn put_parts(
        &self,
        id: PackId,
        offset: u64,
        bytes: &[u8],
        listing: Option<&Listing<'_>>,
    ) -> Result<u64, SyncError> {
        let action = |at, bytes, is_last| {
            Action::Put(Part {
                id,
                offset: offset + at,
                listing: listing.filter(|_| is_last).cloned(),
                bytes,
            })
        };
        let tail = listing.map_or(0, |listing| listing.summary.bytes().len());
        read_stored(&self.upload_parts(bytes, tail, &action).await?)
    }

    /// Uploads bytes, and returns the last answer. `action` builds a request from an offset in
    /// `bytes`, the slice at that offset, and whether it is the last. `tail` is the length of
    /// further data that `action` adds to the last request.
    pub(super) async fn upload_parts<'a>(
        &self,
        bytes: &'a [u8],
        tail: usize,
        action: &(dyn Fn(u64, &'a [u8], bool) -> Action<'a> + Sync),
    ) -> Result<Vec<u8>, SyncError> {
        let kind = usize::from(matches!(action(0, &[], false), Action::Write { .. }));
        let mut rest = bytes;
        loop {
            let room = match self.visits().has_failed_upload[kind] && rest.len() > CHEAP_BYTES_MAX {
                true => TRIAL_BYTES,
                false => self.route.line.part_bytes(Direction::Up),
            };
            let is_last = rest.is_empty() || rest.len() + tail <= room;
            // Parts of equal length leave no short one, which another request could overtake.
            let part = &rest[..rest.len().div_ceil(rest.len().div_ceil(room).max(1))];
            let length = part.len() + if is_last && !part.is_empty() { tail } else { 0 };
            let action = action((bytes.len() - rest.len()) as u64, part, is_last);
            let answer = self.request_part(action, Direction::Up, length).await;
            self.visits().has_failed_upload[kind] = answer.is_err();
            match answer? {
                Some(answer) if is_last => return Ok(answer),
                Some(_) => rest = &rest[part.len()..],
                None => {}
            }
        }
    }

    /// Downloads a range. `action` builds a request from an offset and a length. Returns `None` if
    /// the relay lacks some of the bytes.
    pub(super) async fn download_parts(
        &self,
        range: Range<u64>,
        action: &(dyn Fn(u64, usize) -> Action<'static> + Sync),
    ) -> Result<Option<Vec<u8>>, SyncError> {
        let mut bytes = Vec::new();
        loop {
            let offset = range.start + bytes.len() as u64;
            let length = (range.end - offset).min(self.route.line.part_bytes(Direction::Down) as u64) as usize;
            if length == 0 {
                return Ok(Some(bytes));
            }
            match self
                .request_part(action(offset, length), Direction::Down, length)
                .await?
            {
                Some(part) if part.len() != length => return Ok(None),
                part => bytes.extend(part.unwrap_or_default()),
            }
        }
    }

    /// Sends a request that moves `length` bytes. Returns `None` if it has to be shorter.
    ///
    /// Proxies limit the length and the time of a request, and a page cannot see their status. So a
    /// part is too long if it fails, and a short request then gets an answer.
    async fn request_part(
        &self,
        action: Action<'_>,
        direction: Direction,
        length: usize,
    ) -> Result<Option<Vec<u8>>, SyncError> {
        let answer_bytes = if direction == Direction::Down { length } else { 0 };
        // One failure of a short part must not slow down all later transfers.
        let mut may_repeat = length < self.route.line.part_bytes(direction) / 2;
        loop {
            let error = match self.request(action.clone(), answer_bytes).await {
                // Without any bytes, it was not sent.
                Err(SyncError::Unanswered { error, bytes: 1.. }) if length > CHEAP_BYTES_MAX => error,
                answer => return answer.map(Some),
            };
            self.name_files(&[], None).await?;
            if !std::mem::take(&mut may_repeat) {
                let has_shrunk = self.route.line.shrink_below(direction, length);
                return has_shrunk.then_some(None).ok_or(SyncError::TooLong(error));
            }
        }
    }
}

/// Reads the answer to an upload: how many bytes the relay has before the first missing one.
pub(super) fn read_stored(answer: &[u8]) -> Result<u64, SyncError> {
    Ok(Reader::new(answer).varint().map_err(WireError::from)?)
}
