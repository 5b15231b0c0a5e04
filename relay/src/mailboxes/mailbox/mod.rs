//! One mailbox while a request or the sweep works on it.
//!
//! New objects are stored first. Then [`Mailbox::commit`] swaps the index, which makes all changes
//! visible at once. Objects without a reference are deleted last. So a mailbox is valid whenever
//! the relay is killed, and of two processes that change it at once, one starts over.

mod damage;
mod files;
mod inline;
mod lost_log;
mod notices;
mod packs;
mod released;
mod subjects;
mod unused;

use std::{io, mem};

use gossipstore_relay_protocol::members::Identity;

use self::inline::INLINE_BYTES_MAX;
pub(super) use self::{damage::Condition, files::GARBAGE_RETENTION, unused::UNUSED_RETENTION};
use super::{
    blob::{self, BLOCK_BYTES, Blobs, in_blocks},
    charges,
    index::{Blob, Damaged, FORMAT, Index, Pack, Piece, Shard, StoredIndex},
    journal::{Cause, Deletion},
};
use crate::storage::{ObjectId, Outdated, Summary, Version};

/// If the last piece of a blob is shorter than this, an append copies it into the new object.
/// Otherwise each tiny write would add a piece, and make the index or a table of files longer.
const PIECE_BYTES_MIN: u64 = 64 * 1024;

/// Interval at which a visit is recorded at most, in seconds. So reading the list seldom writes.
const VISIT_RECORD_INTERVAL: u64 = 24 * 60 * 60;

#[derive(Debug)]
pub(super) struct Mailbox {
    pub(super) blobs: Blobs,
    index: Index,
    mode: Mode,
    /// The time that changes are stamped with, in seconds since 1970.
    now: u64,
    is_changed: bool,
    is_deleted: bool,
    /// Whether a member or a visitor has asked for the list.
    is_visited: bool,
    /// The objects that the stored index refers to, and the changed one does not.
    dropped: Vec<ObjectId>,
    deletions: Vec<Deletion>,
    /// The sum of `Objects::cost_of_put` for its new objects.
    pub(super) put_cost: u64,
}

/// Whether the work on a mailbox holds its lock, and so may commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    Read,
    Change,
}

impl Mailbox {
    /// Begins the work on a mailbox. Without an intact index it has nothing to offer, so members
    /// upload their data again. The objects of a lost index stay for a while; see [`unused`].
    pub(super) fn new(blobs: Blobs, mode: Mode, now: u64) -> Self {
        blobs.charge_read();
        let mut index = blobs.stored.intact().cloned().unwrap_or_default();
        index.has_unknown_members |= matches!(blobs.stored, StoredIndex::Damaged(_));
        Self {
            blobs,
            index,
            mode,
            now,
            is_changed: false,
            is_deleted: false,
            is_visited: false,
            dropped: Vec::new(),
            deletions: Vec::new(),
            put_cost: 0,
        }
    }

    pub(super) fn index(&self) -> &Index {
        &self.index
    }

    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Stores the changes, and charges them to the subject of the work. This ends the work on the
    /// mailbox, which can still be read. Returns the new version of the index.
    ///
    /// # Errors
    /// [`Outdated`] if another process has changed the mailbox.
    pub(super) fn commit(&mut self) -> io::Result<Version> {
        self.shorten_index()?;
        let subject = self.blobs.account.as_ref().map_or("", |account| &account.subject);
        let size = self.charged_size();
        charges::settle(&mut self.index.charges, subject, size);
        if self.size() > 0 && self.index.visited == 0 {
            self.index.visited = self.now;
            self.index.creator = subject.into();
        }
        // A mailbox may be lost and begin anew. The time keeps its revisions above the old ones.
        let previous = self.blobs.stored.intact().map_or(0, |index| index.revision);
        self.index.revision = previous.saturating_add(1).max(self.now << 20);
        self.index.format = FORMAT;
        // The new objects stay after a failure, because the swap may have happened nevertheless. If
        // it has not, the sweep deletes them.
        let version = self.blobs.swap_index(&self.index, &self.summary())?;
        for deletion in mem::take(&mut self.deletions) {
            self.blobs.journal.report_deletion(self.blobs.name, deletion);
        }
        Ok(version)
    }

    /// Deletes the objects that the commit has dropped.
    ///
    /// Some of them may be from another process, which has not committed yet. The new version of
    /// the index makes that commit fail, so it cannot store a reference to a deleted object.
    pub(super) fn delete_dropped(&mut self, committed: &Version) -> io::Result<()> {
        let Blobs { storage, name, .. } = &self.blobs;
        let deleted = storage.delete(*name, &self.dropped);
        match self.is_deleted {
            true if self.index.is_taken_down => deleted,
            true => deleted.and_then(|()| storage.retire(*name, committed)),
            // The change has succeeded. The storage has reported a failure, and the sweep mends it.
            false => Ok(()),
        }
    }

    /// Returns the room that the mailbox takes, in bytes.
    pub(super) fn size(&self) -> u64 {
        self.charged_size()
            + self
                .index
                .replaced
                .iter()
                .chain(&self.index.set_aside)
                .map(Pack::size)
                .sum::<u64>()
    }

    pub(super) fn summary(&self) -> Summary {
        match self.size() {
            0 => Summary::default(),
            bytes => Summary {
                bytes,
                shares: self.index.shares(),
            },
        }
    }

    /// Returns whether the passing of time alone can give the sweep something to delete, apart
    /// from the whole mailbox.
    pub(super) fn has_expiring_parts(&self) -> bool {
        let index = &self.index;
        let has_garbage = |shard: &Shard| shard.garbage_since.is_some() || !shard.damaged.is_empty();
        !(index.uploads.is_empty() && index.replaced.is_empty() && index.unused.is_empty())
            || index.shards.iter().any(has_garbage)
            || !index.set_aside.is_empty()
            || self.has_damaged_pack()
    }

    /// Returns the size without the replaced packs, which their uploader no longer wants.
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

    pub(super) fn set_log(&mut self, store: Identity, bytes: &[u8], hash: blake3::Hash) -> io::Result<()> {
        if let StoredIndex::Missing = self.blobs.stored {
            self.begin(bytes.len() > INLINE_BYTES_MAX)?;
        }
        let log = self.store(bytes)?;
        let old = mem::replace(&mut self.change().log, log);
        self.index.log_damaged_since = None;
        self.index.store = store.0.into();
        self.index.log_hash = hash.as_bytes().into();
        self.drop_blob(&old);
        Ok(())
    }

    /// Prepares the first index of a mailbox. An index is stored before any object, so objects
    /// without one show that it was lost.
    fn begin(&mut self, needs_object: bool) -> io::Result<()> {
        let Blobs { storage, name, .. } = &self.blobs;
        if !self.blobs.list()?.is_empty() && storage.read_index(*name)?.is_none() {
            self.blobs.journal.report_damage(*name, "its index is missing");
            self.index.has_unknown_members = true;
        }
        if !needs_object {
            return Ok(());
        }
        let empty = Index {
            has_unknown_members: self.index.has_unknown_members,
            ..Index::default()
        };
        self.blobs.swap_index(&empty, &Summary::default())?;
        Err(Outdated.into())
    }

    /// Notes a visit, without changing the index.
    pub(super) fn note_visit(&mut self) {
        self.is_visited = true;
    }

    /// Returns whether [`Self::record_visit`] should follow a noted visit.
    pub(super) fn has_unrecorded_visit(&self) -> bool {
        self.is_visited && self.is_visit_due()
    }

    pub(super) fn record_visit(&mut self) {
        if self.is_visit_due() {
            self.change().visited = self.now;
            // A member was admitted, so the log is back.
            self.index.log_damaged_since = None;
        }
    }

    /// Takes back a visit by a clock that was ahead. It could keep the mailbox for ever.
    pub(super) fn correct_future_visit(&mut self) {
        if self.index.visited > self.now.saturating_add(VISIT_RECORD_INTERVAL) {
            self.change().visited = self.now;
        }
    }

    fn is_visit_due(&self) -> bool {
        self.index.visited > 0 && self.time_since(self.index.visited) >= VISIT_RECORD_INTERVAL
    }

    /// Returns the seconds since a time.
    pub(super) fn time_since(&self, time: u64) -> u64 {
        self.now.saturating_sub(time)
    }

    /// Deletes the packs and the files. The log stays, or a removed member could bring back an
    /// older one.
    pub(super) fn erase(&mut self) -> io::Result<()> {
        let size_before = self.size();
        let log: Vec<_> = blob::objects(&self.index.log).collect();
        self.dropped = self.blobs.list()?;
        self.dropped.retain(|id| !log.contains(id));
        let index = self.change();
        for packs in [
            &mut index.packs,
            &mut index.replaced,
            &mut index.uploads,
            &mut index.set_aside,
        ] {
            packs.clear();
        }
        index.shards.clear();
        index.unused.clear();
        self.record_deletion(Cause::Erased, 1, Some(size_before - self.size()));
        Ok(())
    }

    /// Deletes everything. A mailbox that is taken down stays so.
    pub(super) fn delete(&mut self, cause: Cause) -> io::Result<()> {
        self.dropped = self.blobs.list()?;
        self.is_deleted = true;
        match cause {
            Cause::Unused => self.record_deletion(cause, self.dropped.len(), None),
            _ => self.record_deletion(cause, 1, Some(self.size())),
        }
        *self.change() = Index {
            is_taken_down: self.index.is_taken_down || cause == Cause::TakenDown,
            ..Index::default()
        };
        Ok(())
    }

    /// Returns all objects that the mailbox refers to, unless a table of files is damaged.
    fn objects(&self) -> io::Result<Result<Vec<ObjectId>, Damaged>> {
        let mut objects: Vec<_> = self.index.pieces().filter_map(Piece::object).collect();
        for shard in 0..self.index.shards.len() {
            let Ok(files) = self.table(shard)?.into_complete() else {
                return Ok(Err(Damaged));
            };
            objects.extend(files.iter().flat_map(|file| blob::objects(&file.data)));
        }
        Ok(Ok(objects))
    }

    /// Adds to the deletions that the commit reports.
    fn record_deletion(&mut self, cause: Cause, count: usize, bytes: Option<u64>) {
        match self.deletions.iter_mut().find(|earlier| earlier.cause == cause) {
            Some(earlier) => {
                earlier.count += count;
                earlier.bytes = earlier.bytes.zip(bytes).map(|(earlier, new)| earlier + new);
            }
            None => self
                .deletions
                .extend((count > 0).then_some(Deletion { cause, count, bytes })),
        }
    }

    fn change(&mut self) -> &mut Index {
        self.is_changed = true;
        &mut self.index
    }

    /// Returns a blob with more bytes at its end, which are stored as an object.
    fn append(&mut self, blob: &[Piece], bytes: &[u8]) -> io::Result<Blob> {
        if bytes.is_empty() {
            return Ok(blob.into());
        }
        self.is_changed = true;
        if self.mode == Mode::Read {
            return Err(io::Error::other("this work has to start over, with the lock"));
        }
        // A damaged piece stays apart. A new checksum would hide its damage.
        let short = match blob.last() {
            Some(piece) if piece.length() < PIECE_BYTES_MIN => self.blobs.read_verified(piece)?,
            _ => None,
        };
        let (kept, rewritten) = blob.split_at(blob.len() - usize::from(short.is_some()));
        let mut object = short.unwrap_or_default();
        object.extend_from_slice(bytes);
        self.put_cost += self.blobs.storage.cost_of_put(object.len());
        let piece = self.blobs.put(object)?;
        self.drop_blob(rewritten);
        Ok([kept, &[piece]].concat())
    }

    /// Writes bytes at any offset of a blob. They extend it, and replace gaps and damaged pieces.
    /// Intact bytes are never overwritten.
    fn write_at(&mut self, blob: &mut Blob, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let extension = Piece::gap(end.saturating_sub(blob::length(blob)));
        let mut piece_end = 0;
        for piece in mem::take(blob).into_iter().chain(extension) {
            let piece_start = piece_end;
            piece_end += piece.length();
            let filled = offset.max(piece_start)..end.min(piece_end);
            if !piece.is_damaged || filled.is_empty() {
                blob.push(piece);
                continue;
            }
            self.drop_blob(&[piece]);
            blob.extend(Piece::gap(filled.start - piece_start));
            *blob = self.append(
                blob,
                &bytes[(filled.start - offset) as usize..(filled.end - offset) as usize],
            )?;
            blob.extend(Piece::gap(piece_end - filled.end));
        }
        Ok(())
    }

    fn drop_blob(&mut self, blob: &[Piece]) {
        self.dropped.extend(blob::objects(blob));
    }
}
