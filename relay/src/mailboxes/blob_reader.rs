//! Streams a part of a blob into a reply, one object after the other.

use std::{
    collections::VecDeque,
    fmt,
    io::{self, Read},
    ops::Range,
};

use super::{
    blob::{self, Blobs},
    index::Piece,
};
use crate::storage::Outdated;

/// Fails with [`Outdated`] at an object that is missing or too short, or that is read whole and has
/// a wrong checksum. So the reply gets no signature, and the next work on the mailbox marks the
/// damage. Members verify a part of an object themselves, and report it.
pub(super) struct BlobReader {
    blobs: Blobs,
    current: Option<Current>,
    rest: VecDeque<(Piece, Range<u64>)>,
}

struct Current {
    piece: Piece,
    bytes: io::Take<Box<dyn Read + Send>>,
    /// `None` unless a whole object is read.
    hasher: Option<Box<blake3::Hasher>>,
}

impl BlobReader {
    pub(super) fn new(blobs: &Blobs, blob: &[Piece], range: Range<u64>) -> Self {
        let pieces = blob::pieces_in(blob, range);
        Self {
            blobs: blobs.clone(),
            current: None,
            rest: pieces.map(|(piece, range)| (piece.clone(), range)).collect(),
        }
    }

    fn open_next(&mut self) -> io::Result<Option<Current>> {
        let Some((piece, range)) = self.rest.pop_front() else {
            return Ok(None);
        };
        let length = range.end - range.start;
        Ok(Some(Current {
            bytes: self.blobs.open(&piece, range)?.take(length),
            hasher: (piece.object_length == length).then(Box::default),
            piece,
        }))
    }
}

impl Read for BlobReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.as_ref().is_none_or(|current| current.bytes.limit() == 0) {
            self.current = self.open_next()?;
        }
        let Some(Current { piece, bytes, hasher }) = self.current.as_mut().filter(|_| !buffer.is_empty()) else {
            return Ok(0);
        };
        let count = bytes.read(buffer)?;
        let hashed = hasher.as_mut().map(|hasher| &*hasher.update(&buffer[..count]));
        let is_wrong = bytes.limit() == 0 && hashed.is_some_and(|hasher| blob::checksum_of(hasher) != piece.checksum);
        if count == 0 || is_wrong {
            let Blobs { journal, name, .. } = &self.blobs;
            piece.object().inspect(|id| journal.note_suspect(*name, *id));
            return Err(Outdated.into());
        }
        Ok(count)
    }
}

impl fmt::Debug for BlobReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobReader").finish_non_exhaustive()
    }
}
