//! Reads and writes the objects of a mailbox, and measures a [`Blob`](super::index::Blob).

use std::{
    io::{self, Read},
    ops::Range,
    sync::Arc,
    time::Instant,
};

use gossipstore_relay_protocol::mailbox::GAP_BYTES_MIN;

use super::{
    index::{self, Damaged, Index, Piece, StoredIndex},
    journal::Journal,
};
use crate::{
    admission::Account,
    storage::{Name, ObjectId, Objects, Outdated, Summary, Version},
};

/// The bytes of traffic that a subject is charged for each read and each write of the storage. A
/// bucket bills about as much for the call as for sending so many bytes. Without this, a subject
/// could cause millions of tiny writes a day, and stay far below its limit.
const READ_COST: usize = 4 * 1024;
const WRITE_COST: usize = 64 * 1024;

/// Size of a block on a disk, in bytes. Most file systems store even one byte in a whole block, so
/// every limit counts whole blocks.
pub(super) const BLOCK_BYTES: u64 = 4 * 1024;

/// How far a part may be ahead of the first missing byte.
const AHEAD_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// A part cannot be stored at its offset.
#[derive(Debug)]
pub(super) struct Gap {
    /// The number of bytes before the first missing one.
    pub(super) stored: u64,
}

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

/// Checks that a write at this offset leaves no gap before it, or a permitted one. Many short gaps,
/// or short writes inside a gap, would make a blob of many pieces.
pub(super) fn check_gap(blob: &[Piece], offset: u64, bytes: &[u8]) -> Result<(), Gap> {
    let stored = intact_length(blob);
    let mut start = 0;
    let mut last_intact_end = 0;
    for piece in blob {
        if start <= offset && !piece.is_damaged {
            last_intact_end = start + piece.length();
        }
        start += piece.length();
    }
    let gap = offset.saturating_sub(last_intact_end);
    let is_long_or_last = bytes.len() as u64 >= BLOCK_BYTES || offset >= start;
    let is_allowed = gap == 0 || gap >= GAP_BYTES_MIN && is_long_or_last && offset <= stored + AHEAD_BYTES_MAX;
    is_allowed.then_some(()).ok_or(Gap { stored })
}

/// Iterates over the pieces in a range of a blob, each with its own range that lies in there.
pub(super) fn pieces_in(blob: &[Piece], range: Range<u64>) -> impl Iterator<Item = (&Piece, Range<u64>)> {
    let mut end = 0;
    blob.iter().filter_map(move |piece| {
        let start = end;
        end += piece.length();
        let within = range.start.saturating_sub(start)..range.end.min(end).saturating_sub(start);
        (!within.is_empty()).then_some((piece, within))
    })
}

/// Returns whether all bytes in a range of a blob were written, and none is marked as damaged.
pub(super) fn has_all(blob: &[Piece], range: Range<u64>) -> bool {
    range.end <= length(blob) && pieces_in(blob, range).all(|(piece, _)| !piece.is_damaged)
}

pub(super) fn has_damage(blob: &[Piece]) -> bool {
    blob.iter().any(|piece| piece.is_damaged && piece.object().is_some())
}

pub(super) fn checksum(bytes: &[u8]) -> u64 {
    checksum_of(blake3::Hasher::new().update(bytes))
}

pub(super) fn checksum_of(hasher: &blake3::Hasher) -> u64 {
    let mut first = [0; 8];
    hasher.finalize_xof().fill(&mut first);
    u64::from_le_bytes(first)
}

pub(super) fn objects(blob: &[Piece]) -> impl Iterator<Item = ObjectId> + '_ {
    blob.iter().filter_map(Piece::object)
}

impl Piece {
    /// Returns a gap of so many bytes, unless that is 0.
    pub(super) fn gap(length: u64) -> Option<Self> {
        (length > 0).then(|| Self {
            object_length: length,
            is_damaged: true,
            ..Self::default()
        })
    }

    pub(super) fn is_suspect(&self, is_suspect: Suspicion<'_>) -> bool {
        self.object().is_some_and(|id| is_suspect(id, self.is_damaged))
    }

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

/// Selects the objects to verify, by their id and by whether they are marked as damaged.
pub(super) type Suspicion<'a> = &'a dyn Fn(ObjectId, bool) -> bool;

/// The changes of marks by [`Blobs::mark_damaged`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Findings {
    pub(super) has_lost: bool,
    pub(super) has_recovered: bool,
}

impl Findings {
    pub(super) fn is_changed(self) -> bool {
        self.has_lost || self.has_recovered
    }
}

/// The objects of one mailbox.
#[derive(Clone, Debug)]
pub(super) struct Blobs {
    pub(super) storage: Arc<dyn Objects>,
    pub(super) journal: Arc<Journal>,
    pub(super) name: Name,
    /// Pays for the calls to the storage.
    pub(super) account: Option<Arc<Account>>,
    /// The index from which the pieces were taken.
    pub(super) stored: StoredIndex,
}

impl Blobs {
    /// Reads all bytes of a blob, and compares no checksum.
    pub(super) fn read(&self, blob: &[Piece]) -> io::Result<Result<Vec<u8>, Damaged>> {
        let mut bytes = Vec::new();
        for piece in blob {
            let count = self.open(piece, 0..piece.length())?.read_to_end(&mut bytes)?;
            if count as u64 != piece.length() {
                piece.object().into_iter().try_for_each(|id| self.confirm_loss(id))?;
                return Ok(Err(Damaged));
            }
        }
        Ok(Ok(bytes))
    }

    /// Returns whether the object of a piece has its bytes. A commit may have deleted it since.
    pub(super) fn is_intact(&self, piece: &Piece) -> io::Result<bool> {
        let mut bytes = Vec::new();
        self.open(piece, 0..piece.length())?.read_to_end(&mut bytes)?;
        Ok(checksum(&bytes) == piece.checksum)
    }

    /// Compares the suspect pieces of a blob with their checksums, and sets or clears their
    /// `is_damaged`. Pieces without an object are skipped: the hash of the index protects the bytes
    /// that lie in it.
    pub(super) fn mark_damaged(&self, blob: &mut [Piece], is_suspect: Suspicion<'_>) -> io::Result<Findings> {
        let mut findings = Findings::default();
        for piece in blob.iter_mut().filter(|piece| piece.is_suspect(is_suspect)) {
            let is_damaged = self.read_verified(piece)?.is_none();
            if is_damaged {
                self.journal.report_damage(self.name, "an object has a wrong checksum");
            }
            findings.has_lost |= is_damaged && !piece.is_damaged;
            findings.has_recovered |= !is_damaged && piece.is_damaged;
            piece.is_damaged = is_damaged;
        }
        Ok(findings)
    }

    /// Reads a piece. Returns `None` if it is damaged.
    pub(super) fn read_verified(&self, piece: &Piece) -> io::Result<Option<Vec<u8>>> {
        let bytes = self.read(std::slice::from_ref(piece))?;
        Ok(bytes.ok().filter(|bytes| checksum(bytes) == piece.checksum))
    }

    /// Stores bytes as a new object.
    pub(super) fn put(&self, bytes: Vec<u8>) -> io::Result<Piece> {
        self.charge(WRITE_COST);
        self.put_free_of_charge(bytes)
    }

    pub(super) fn put_free_of_charge(&self, bytes: Vec<u8>) -> io::Result<Piece> {
        let id = self.storage.new_id()?;
        let piece = Piece {
            bytes: id.0.into(),
            object_length: bytes.len() as u64,
            checksum: checksum(&bytes),
            ..Piece::default()
        };
        self.storage.put(self.name, id, bytes).map(|()| piece)
    }

    /// Replaces the stored index. Fails with [`Outdated`] if that has changed meanwhile.
    pub(super) fn swap_index(&self, index: &Index, summary: &Summary) -> io::Result<Version> {
        self.charge(WRITE_COST);
        let bytes = index::encode_once(index);
        self.storage
            .swap_index(self.name, self.stored.version(), bytes, summary)
    }

    /// Returns all objects in the storage, whether the index refers to them or not.
    pub(super) fn list(&self) -> io::Result<Vec<ObjectId>> {
        self.charge(WRITE_COST);
        self.storage.objects(self.name)
    }

    pub(super) fn charge_read(&self) {
        self.charge(READ_COST);
    }

    fn charge(&self, bytes: usize) {
        if let Some(account) = &self.account {
            account.charge(bytes, Instant::now());
        }
    }

    /// Opens a range of a piece. The bytes may end before the range does.
    pub(super) fn open(&self, piece: &Piece, range: Range<u64>) -> io::Result<Box<dyn Read + Send>> {
        let Some(id) = piece.object() else {
            let mut bytes = io::Cursor::new(piece.bytes.clone());
            bytes.set_position(range.start);
            return Ok(Box::new(bytes));
        };
        self.charge_read();
        let bytes = self.storage.open(
            self.name,
            id,
            piece.object_offset + range.start..piece.object_offset + range.end,
        )?;
        Ok(bytes.unwrap_or_else(|| Box::new(io::empty())))
    }

    /// Decides why the bytes of an object are missing. Fails with [`Outdated`] unless it is lost.
    ///
    /// A commit deletes the objects that it no longer refers to, and none is referred to again. So
    /// if the index still refers to the object now, no commit has deleted it.
    fn confirm_loss(&self, id: ObjectId) -> io::Result<()> {
        self.charge_read();
        let present = StoredIndex::read(&*self.storage, self.name)?;
        let has_piece = |index: &Index| index.pieces().any(|piece| piece.object() == Some(id));
        let is_lost = match (self.stored.intact(), present.intact()) {
            (Some(earlier), Some(present)) if has_piece(earlier) => has_piece(present),
            // It is a piece of a file.
            (Some(earlier), Some(present)) => earlier.shards == present.shards,
            _ => false,
        };
        if !is_lost {
            return Err(Outdated.into());
        }
        let damage = format!("the object {id} is missing or too short");
        self.journal.report_damage(self.name, &damage);
        Ok(())
    }
}
