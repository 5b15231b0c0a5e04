//! Reads the bytes of a [`Blob`](super::index::Blob), and measures it.

use std::{
    collections::VecDeque,
    fmt,
    io::{self, Read},
    ops::Range,
    sync::Arc,
};

use super::index::Piece;
use crate::storage::{Name, ObjectId, Objects};

/// Size of a block on a disk, in bytes. Most file systems store even one byte in a whole block, so
/// every limit counts whole blocks.
pub(super) const BLOCK_BYTES: u64 = 4 * 1024;

/// Returns the room that so many bytes take in whole blocks.
pub(super) fn in_blocks(length: u64) -> u64 {
    length.checked_next_multiple_of(BLOCK_BYTES).unwrap_or(u64::MAX)
}

pub(super) fn length(blob: &[Piece]) -> u64 {
    blob.iter().map(Piece::length).sum()
}

/// Returns the number of bytes before the first damaged piece.
pub(super) fn intact_length(blob: &[Piece]) -> u64 {
    blob.iter()
        .take_while(|piece| !piece.is_damaged)
        .map(Piece::length)
        .sum()
}

pub(super) fn checksum(bytes: &[u8]) -> u64 {
    let mut first = [0; 8];
    blake3::Hasher::new().update(bytes).finalize_xof().fill(&mut first);
    u64::from_le_bytes(first)
}

pub(super) fn objects(blob: &[Piece]) -> impl Iterator<Item = ObjectId> + '_ {
    blob.chunk_by(|one, next| one.object() == next.object())
        .filter_map(|pieces| pieces[0].object())
}

impl Piece {
    pub(super) fn length(&self) -> u64 {
        match self.object_length {
            0 => self.bytes.len() as u64,
            length => length,
        }
    }

    pub(super) fn object(&self) -> Option<ObjectId> {
        let id = self.bytes[..].try_into().ok();
        id.filter(|_| self.object_length > 0).map(ObjectId)
    }
}

/// The objects of one mailbox.
#[derive(Clone, Debug)]
pub(super) struct Blobs {
    pub(super) storage: Arc<dyn Objects>,
    pub(super) name: Name,
}

/// Reads a part of a blob, one object after the other.
///
/// If an object is missing or too short, the reader returns zeros in place of the lost bytes. It
/// compares no checksums. Members verify the bytes themselves, and replace a damaged pack. An error
/// would end the whole reply, so one lost object would make the list of all packs unreadable.
pub(super) struct BlobReader {
    blobs: Blobs,
    current: Box<dyn Read + Send>,
    rest: VecDeque<(Piece, Range<u64>)>,
}

impl Blobs {
    pub(super) fn reader(&self, blob: &[Piece], range: Range<u64>) -> BlobReader {
        let mut end = 0;
        let overlap = |piece: &Piece| {
            let start = end;
            end += piece.length();
            let within = range.start.saturating_sub(start)..range.end.min(end).saturating_sub(start);
            (!within.is_empty()).then(|| (piece.clone(), within))
        };
        BlobReader {
            blobs: self.clone(),
            current: Box::new(io::empty()),
            rest: blob.iter().filter_map(overlap).collect(),
        }
    }

    pub(super) fn read(&self, blob: &[Piece]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.reader(blob, 0..u64::MAX).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Compares the pieces in a range of a blob with their checksums, and sets or clears their
    /// `is_damaged`. Returns whether one of these flags has changed. Pieces without an object are
    /// skipped: the hash of the index protects the bytes that lie in it.
    pub(super) fn mark_damaged(&self, blob: &mut [Piece], range: &Range<u64>) -> io::Result<bool> {
        let mut is_changed = false;
        let mut start = 0;
        for piece in blob {
            if piece.object().is_some() && start < range.end && range.start < start + piece.length() {
                let is_damaged = self.read_verified(piece)?.is_none();
                if is_damaged && !piece.is_damaged {
                    tracing::warn!(mailbox = %self.name, "an object is damaged; check the storage");
                }
                is_changed |= std::mem::replace(&mut piece.is_damaged, is_damaged) != is_damaged;
            }
            start += piece.length();
        }
        Ok(is_changed)
    }

    /// Reads a piece. Returns `None` if it is damaged.
    pub(super) fn read_verified(&self, piece: &Piece) -> io::Result<Option<Vec<u8>>> {
        let bytes = self.read(std::slice::from_ref(piece))?;
        Ok((checksum(&bytes) == piece.checksum).then_some(bytes))
    }

    fn open(&self, piece: Piece, range: Range<u64>) -> io::Result<Box<dyn Read + Send>> {
        let count = range.end - range.start;
        let in_object = piece.object_offset + range.start..piece.object_offset + range.end;
        let bytes = match piece.object() {
            Some(id) => self.storage.open(self.name, id, in_object)?.unwrap_or_else(|| {
                tracing::warn!(mailbox = %self.name, object = %id, "an object is missing");
                Box::new(io::empty())
            }),
            None => {
                let mut bytes = io::Cursor::new(piece.bytes);
                bytes.set_position(range.start);
                Box::new(bytes)
            }
        };
        Ok(Box::new(bytes.chain(io::repeat(0)).take(count)))
    }
}

impl Read for BlobReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.current.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let Some((piece, range)) = self.rest.pop_front() else {
                return Ok(0);
            };
            self.current = self.blobs.open(piece, range)?;
        }
    }
}

impl fmt::Debug for BlobReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobReader").finish_non_exhaustive()
    }
}
