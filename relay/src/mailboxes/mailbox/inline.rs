//! The short blobs that lie in the index itself.
//!
//! Most edits replace the newest pack by one of a few hundred bytes. With that pack in the index,
//! an edit is a single write. But it also writes all other bytes of the index again. So when these
//! exceed the limit of the storage, they move into objects.

use std::{collections::HashSet, io};

use super::Mailbox;
use crate::mailboxes::index::{Blob, Index, Piece};

/// A longer blob is an object from the start.
pub(super) const INLINE_BYTES_MAX: usize = 4 * 1024;

impl Mailbox {
    /// Stores bytes in the index if they are few, and else as an object.
    pub(super) fn store(&mut self, bytes: &[u8]) -> io::Result<Blob> {
        if bytes.len() > INLINE_BYTES_MAX {
            return self.append(&[], bytes);
        }
        Ok(Vec::from_iter((!bytes.is_empty()).then(|| Piece {
            bytes: bytes.into(),
            ..Piece::default()
        })))
    }

    /// If the unchanged blobs exceed the limit, moves them into objects until a quarter of it is
    /// left. So a small mailbox needs no objects, and a busy one keeps a short index on average.
    ///
    /// Old packs go first, because they stay longest. The log goes last, because each request may
    /// need it. The newest pack and the blobs of this request stay: the next one may replace them.
    pub(super) fn shorten_index(&mut self) -> io::Result<()> {
        let stored = self.blobs.stored.intact().into_iter().flat_map(Index::pieces);
        let stored = HashSet::<&[u8]>::from_iter(stored.map(|piece| &piece.bytes[..]));
        let Index { packs, shards, log, .. } = &mut self.index;
        let older = packs.split_last_mut().map(|(_, older)| older).unwrap_or_default();
        let packs = older.iter_mut().flat_map(|pack| [&mut pack.data, &mut pack.summary]);
        let blobs = packs
            .chain(shards.iter_mut().map(|shard| &mut shard.table))
            .chain([log]);
        let is_unchanged = |piece: &&mut Piece| piece.object_length == 0 && stored.contains(&piece.bytes[..]);
        let inline = Vec::from_iter(blobs.flatten().filter(is_unchanged));
        let mut total: usize = inline.iter().map(|piece| piece.bytes.len()).sum();
        let limit = self.blobs.storage.inline_bytes_max();
        if total <= limit {
            return Ok(());
        }
        for piece in inline {
            if total <= limit / 4 {
                break;
            }
            total -= piece.bytes.len();
            // The request that has stored these bytes has paid for a write.
            *piece = self.blobs.put_free_of_charge(piece.bytes.clone())?;
        }
        Ok(())
    }
}
