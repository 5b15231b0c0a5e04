//! One mailbox while a request or the sweep works on it.
//!
//! New objects are stored first. Then [`Mailbox::commit`] swaps the index, which makes all changes
//! visible at once. Objects without a reference are deleted last. So a mailbox is valid whenever
//! the relay is killed, and of two relays that change it at once, one starts over.

mod files;
mod notices;
mod packs;

use std::{io, mem};

pub(super) use self::files::GARBAGE_RETENTION;
use super::{
    blob::{self, BLOCK_BYTES, Blobs, in_blocks},
    charges,
    index::{self, Blob, Index, Pack, Piece},
};
use crate::storage::{ObjectId, Version};

/// A blob of up to 4 KiB is stored inside the index, as long as all such blobs together stay within
/// 128 KiB. Most packs hold only a few events, and so need no object of their own.
const INLINE_BYTES_MAX: usize = 4 * 1024;
const INLINE_TOTAL_BYTES_MAX: usize = 128 * 1024;

/// If the last piece of a blob is shorter than this, an append copies it into the new object.
/// Otherwise each tiny write would add a piece, and make the index or a table of files longer.
pub(super) const PIECE_BYTES_MIN: u64 = 64 * 1024;

/// Interval at which a visit is recorded at most, in seconds. So reading the list seldom writes.
const VISIT_RECORD_INTERVAL: u64 = 24 * 60 * 60;

#[derive(Debug)]
pub(super) struct Mailbox {
    pub(super) blobs: Blobs,
    index: Index,
    /// `None` if the storage has no index.
    version: Option<Version>,
    /// The time in seconds since 1970.
    now: u64,
    /// Whether the stored index cannot be read.
    pub(super) is_damaged: bool,
    is_changed: bool,
    /// The objects that the stored index refers to, and the changed one does not.
    dropped: Vec<ObjectId>,
    /// How many more bytes may lie in the index.
    inline_budget: usize,
}

/// Another relay has changed the mailbox, or an earlier attempt of the same write has.
#[derive(Debug)]
pub(super) struct Conflict;

impl Mailbox {
    /// Reads the index. A missing or damaged one is empty, and members upload their data again.
    pub(super) fn open(blobs: Blobs, now: u64) -> io::Result<Self> {
        let (bytes, version) = blobs.storage.read_index(blobs.name)?.unzip();
        let index = bytes.as_deref().map_or(Some(Index::default()), index::decode);
        if index.is_none() {
            tracing::warn!(mailbox = %blobs.name, "the index of a mailbox is damaged");
        }
        let mut mailbox = Self {
            blobs,
            is_damaged: index.is_none(),
            index: index.unwrap_or_default(),
            version,
            now,
            is_changed: false,
            dropped: Vec::new(),
            inline_budget: 0,
        };
        let inline = mailbox.pieces().filter(|piece| piece.object().is_none());
        mailbox.inline_budget = INLINE_TOTAL_BYTES_MAX.saturating_sub(inline.map(|piece| piece.bytes.len()).sum());
        Ok(mailbox)
    }

    pub(super) fn index(&self) -> &Index {
        &self.index
    }

    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Stores the changes, if there are any, and charges them to a subject. This ends the work on
    /// the mailbox, which can still be read.
    pub(super) fn commit(&mut self, subject: &str) -> io::Result<Result<(), Conflict>> {
        if !mem::take(&mut self.is_changed) {
            return Ok(Ok(()));
        }
        let size = self.charged_size();
        charges::settle(&mut self.index.charges, subject, size);
        if self.size() == 0 {
            self.index = Index::default();
        } else if self.index.visited == 0 {
            self.index.visited = self.now;
            self.index.creator = subject.into();
        }
        self.index.revision = ObjectId::random()?.0.into();
        let Blobs { storage, name } = &self.blobs;
        // The new objects are not deleted after a conflict. The bucket's client retries a write
        // whose answer was lost, and that retry conflicts with its own first attempt. The stored
        // index then refers to the new objects. If it does not, the sweep deletes them.
        if !storage.swap_index(*name, self.version.as_ref(), index::encode(&self.index))? {
            return Ok(Err(Conflict));
        }
        if let Err(error) = storage.delete(*name, &mem::take(&mut self.dropped)) {
            tracing::warn!(%error, mailbox = %name, "cannot delete objects; the next sweep tries again");
        }
        Ok(Ok(()))
    }

    /// Returns the room that the mailbox takes, in bytes.
    pub(super) fn size(&self) -> u64 {
        self.charged_size() + self.index.replaced.iter().map(Pack::size).sum::<u64>()
    }

    /// Returns the size without the replaced packs, which end within minutes.
    fn charged_size(&self) -> u64 {
        let Index {
            packs, uploads, log, ..
        } = &self.index;
        let packs: u64 = packs.iter().chain(uploads).map(Pack::size).sum();
        match packs + in_blocks(blob::length(log)) + self.files_size() {
            0 => 0,
            size => size + BLOCK_BYTES,
        }
    }

    pub(super) fn set_log(&mut self, bytes: &[u8], hash: blake3::Hash) -> io::Result<()> {
        let log = self.store(bytes)?;
        let old = mem::replace(&mut self.change().log, log);
        self.index.log_hash = hash.as_bytes().into();
        self.drop_blob(&old);
        Ok(())
    }

    /// Takes the charge off a subject. The next commit must be made without one.
    pub(super) fn release(&mut self, subject: &str) {
        self.change().charges.retain(|charge| charge.subject != subject);
    }

    pub(super) fn record_visit(&mut self) {
        if self.index.visited > 0 && self.time_since(self.index.visited) >= VISIT_RECORD_INTERVAL {
            self.change().visited = self.now;
        }
    }

    /// Returns the seconds since a time.
    pub(super) fn time_since(&self, time: u64) -> u64 {
        self.now.saturating_sub(time)
    }

    /// Deletes the packs and the files. The log stays, or a removed member could bring back an
    /// older one.
    pub(super) fn erase(&mut self) -> io::Result<()> {
        let objects = self.objects()?;
        let index = self.change();
        for packs in [&mut index.packs, &mut index.replaced, &mut index.uploads] {
            packs.clear();
        }
        index.shards.clear();
        let log: Vec<_> = blob::objects(&index.log).collect();
        self.dropped.extend(objects.into_iter().filter(|id| !log.contains(id)));
        Ok(())
    }

    /// Deletes everything.
    pub(super) fn delete(&mut self) -> io::Result<()> {
        let objects = self.objects()?;
        self.drop_objects(objects);
        self.index = Index::default();
        Ok(())
    }

    /// Returns all objects that the mailbox refers to.
    pub(super) fn objects(&self) -> io::Result<Vec<ObjectId>> {
        let mut objects: Vec<_> = self.pieces().filter_map(Piece::object).collect();
        for shard in 0..self.index.shards.len() {
            objects.extend(self.table(shard)?.iter().flat_map(|file| blob::objects(&file.data)));
        }
        Ok(objects)
    }

    /// Deletes objects after the next commit, and makes that commit write the index.
    ///
    /// An object can look unused because another relay has stored it and has not committed yet. The
    /// new version of the index makes that relay's commit fail, so it cannot store a reference to
    /// the deleted object.
    pub(super) fn drop_objects(&mut self, objects: Vec<ObjectId>) {
        self.change();
        self.dropped.extend(objects);
    }

    fn change(&mut self) -> &mut Index {
        self.is_changed = true;
        &mut self.index
    }

    fn pieces(&self) -> impl Iterator<Item = &Piece> {
        let Index {
            packs,
            replaced,
            uploads,
            log,
            shards,
            ..
        } = &self.index;
        let packs = packs.iter().chain(replaced).chain(uploads);
        let packs = packs.flat_map(|pack| pack.data.iter().chain(&pack.summary));
        packs.chain(log).chain(shards.iter().flat_map(|shard| &shard.table))
    }

    /// Stores bytes in the index if they are few, and else as an object.
    fn store(&mut self, bytes: &[u8]) -> io::Result<Blob> {
        if bytes.len() > INLINE_BYTES_MAX.min(self.inline_budget) {
            return self.append(&[], bytes);
        }
        self.inline_budget -= bytes.len();
        Ok(Vec::from_iter((!bytes.is_empty()).then(|| Piece {
            bytes: bytes.into(),
            ..Piece::default()
        })))
    }

    /// Returns a blob with more bytes at its end, which are stored as an object.
    fn append(&mut self, blob: &[Piece], bytes: &[u8]) -> io::Result<Blob> {
        self.append_pieces(blob, bytes, &[])
    }

    /// Like [`Self::append`], and begins a further piece at each of the `boundaries`: ascending
    /// positions inside the bytes.
    fn append_pieces(&mut self, blob: &[Piece], bytes: &[u8], boundaries: &[usize]) -> io::Result<Blob> {
        if bytes.is_empty() {
            return Ok(blob.into());
        }
        // A damaged piece stays apart. A new checksum would hide its damage.
        let short = match blob.last() {
            Some(piece) if piece.length() < PIECE_BYTES_MIN => self.blobs.read_verified(piece)?,
            _ => None,
        };
        let (kept, rewritten) = blob.split_at(blob.len() - usize::from(short.is_some()));
        let mut object = short.unwrap_or_default();
        object.extend_from_slice(bytes);
        let id = ObjectId::random()?;
        let mut pieces = kept.to_vec();
        let rewritten_length = object.len() - bytes.len();
        let mut start = 0;
        for end in boundaries
            .iter()
            .map(|boundary| rewritten_length + boundary)
            .chain([object.len()])
        {
            pieces.push(Piece {
                bytes: id.0.into(),
                object_offset: start as u64,
                object_length: (end - start) as u64,
                checksum: blob::checksum(&object[start..end]),
                is_damaged: false,
            });
            start = end;
        }
        self.blobs.storage.put(self.blobs.name, id, object)?;
        self.drop_blob(rewritten);
        Ok(pieces)
    }

    fn drop_blob(&mut self, blob: &[Piece]) {
        self.dropped.extend(blob::objects(blob));
    }
}
