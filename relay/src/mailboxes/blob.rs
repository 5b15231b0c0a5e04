//! Reads and writes the objects of a mailbox, and measures a [`Blob`](super::index::Blob).

use std::{
    collections::VecDeque,
    fmt,
    io::{self, Read},
    ops::Range,
    sync::Arc,
    time::Instant,
};

use gossipstore_relay_protocol::mailbox::GAP_BYTES_MIN;

use super::{
    index::{self, Index, Piece, StoredIndex},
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

/// Returns whether a range of a blob has bytes that were never written.
pub(super) fn has_gap_in(blob: &[Piece], range: &Range<u64>) -> bool {
    let mut end = 0;
    range.end > length(blob)
        || blob.iter().any(|piece| {
            end += piece.length();
            piece.is_gap() && range.start < end && end - piece.length() < range.end
        })
}

pub(super) fn checksum(bytes: &[u8]) -> u64 {
    let mut first = [0; 8];
    blake3::Hasher::new().update(bytes).finalize_xof().fill(&mut first);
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

    fn is_gap(&self) -> bool {
        self.is_damaged && self.object().is_none()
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

/// Reads a part of a blob, one object after the other.
///
/// If an object is lost or too short, the reader returns zeros in place of the lost bytes. It
/// compares no checksums. Members verify the bytes themselves, and replace a damaged pack. An error
/// would end the whole reply, so one lost object would make the list of all packs unreadable.
pub(super) struct BlobReader {
    blobs: Blobs,
    current: io::Take<Box<dyn Read + Send>>,
    piece: Piece,
    is_for_member: bool,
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
            current: zeros(0),
            piece: Piece::default(),
            is_for_member: false,
            rest: blob.iter().filter_map(overlap).collect(),
        }
    }

    /// Like [`Self::reader`], for a reply. It fails with [`Outdated`] at a lost piece of a listed
    /// pack that has no mark yet: the packs have to be protected before a member can see the loss.
    pub(super) fn reader_for_member(&self, blob: &[Piece], range: Range<u64>) -> BlobReader {
        BlobReader {
            is_for_member: true,
            ..self.reader(blob, range)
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
                    self.journal.report_damage(self.name, "an object has a wrong checksum");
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
    fn open(&self, piece: Piece, range: Range<u64>) -> io::Result<Box<dyn Read + Send>> {
        let Some(id) = piece.object() else {
            let mut bytes = io::Cursor::new(piece.bytes);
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

    fn is_of_listed_pack(&self, id: ObjectId) -> bool {
        let mut packs = self.stored.intact().into_iter().flat_map(|index| &index.packs);
        packs.any(|pack| {
            objects(&pack.summary)
                .chain(objects(&pack.data))
                .any(|other| other == id)
        })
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

impl Read for BlobReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.current.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            if self.current.limit() > 0 {
                if let Some(id) = self.piece.object() {
                    self.blobs.confirm_loss(id)?;
                    if self.is_for_member && !self.piece.is_damaged && self.blobs.is_of_listed_pack(id) {
                        self.blobs.journal.note_loss(self.blobs.name, id);
                        return Err(Outdated.into());
                    }
                }
                self.current = zeros(self.current.limit());
                continue;
            }
            let Some((piece, range)) = self.rest.pop_front() else {
                return Ok(0);
            };
            self.piece = piece.clone();
            self.current = self.blobs.open(piece, range.clone())?.take(range.end - range.start);
        }
    }
}

impl fmt::Debug for BlobReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobReader").finish_non_exhaustive()
    }
}

fn zeros(count: u64) -> io::Take<Box<dyn Read + Send>> {
    (Box::new(io::repeat(0)) as Box<dyn Read + Send>).take(count)
}
