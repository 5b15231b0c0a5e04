//! The files on one device, and the rules by which they leave it.
//!
//! The disk is an LRU cache with one exception: a file that an entry refers to is evicted only if a
//! mailbox has confirmed in the last ten minutes that it has the whole file. The copy of a member
//! does not count, because that member may evict it at the same moment.
//!
//! A file that no entry refers to is *garbage*, and is deleted after a delay. A *note* marks a file
//! that the engine keeps for itself: a pack that waits for its upload, or a bundle of the stage.
//! The catalog is stored in *buckets*: one record for each range of file ids.
//!
//! ```text
//! bucket = to the end: id (16), size, hash (32), flags (1 = unsent), last use,
//!          when it lost its last reference (0: it has one), length, bitmap of parts, length, note
//! ```

use alloc::vec::Vec;
use core::time::Duration;

use gossipstore_relay_protocol::bytes::{DecodeError, Reader, Writer as _};

use super::{FILE_BYTES_MAX, FileId, FileKey, Reference};
use crate::{
    id::ContentHash,
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
};

/// The number of records that the catalog is stored in. Each part rewrites one of them.
pub const BUCKETS: u8 = 64;

/// How long the answer of a mailbox allows an eviction.
pub const CONFIRMATION_LIFETIME: Duration = Duration::from_mins(10);

/// How long a file stays after its last reference, for undo and for copies that were made offline.
const GARBAGE_RETENTION: Duration = Duration::from_hours(24);

/// How long a file stays after its last reference and its last use, also if space is needed. An
/// undo may follow, or the file may be about to get its first reference.
const GARBAGE_RETENTION_MIN: Duration = Duration::from_mins(10);

/// How long a file with a note stays after its last use. It lets the next visit resume a transfer.
const NOTED_RETENTION: Duration = Duration::from_hours(90 * 24);

/// A use is stored only if the one before is older than this.
const USE_RESOLUTION: Duration = Duration::from_mins(1);

/// The files of which a device has parts.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    files: OrderedMap<FileId, FileRecord>,
    /// The files that were added or given a reference here, and have no copy yet.
    unsent: OrderedSet<FileId>,
    /// When a mailbox last said that it has the whole file. It is not stored.
    confirmed: OrderedMap<FileId, Timestamp>,
    /// The buckets that differ from their records, one bit for each.
    dirty: u64,
    /// The dirty buckets that [`Self::take_buckets`] took last.
    taken: u64,
    /// The buckets whose records are damaged, until [`Self::rebuild`].
    damaged: u64,
    bytes: u64,
}

/// One file of a [`Catalog`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileRecord {
    size: u64,
    hash: ContentHash,
    /// A bit for each part that is on the disk.
    parts: Vec<u8>,
    used_at: Timestamp,
    unreferenced_at: Option<Timestamp>,
    /// The purpose of a file that no entry refers to. It is opaque here.
    note: Vec<u8>,
}

/// A change of the disk. It enters the catalog when it is durable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Update {
    /// Stores a part of a file that is being added. The hash in the reference is ignored unless
    /// this is the last part, because the hash of a file is that of its last part.
    Add(Reference, u32),
    /// Stores a part that was fetched.
    Cache(Reference, u32),
    /// Sets the note of a file. A file with a note does not count as unsent.
    Note(FileId, Vec<u8>),
    /// Deletes a file.
    Remove(FileId),
}

impl Catalog {
    /// Adds the files of a stored bucket.
    ///
    /// # Errors
    /// If the bucket is malformed.
    pub fn load(&mut self, bucket: &[u8]) -> Result<(), DecodeError> {
        let mut reader = Reader::new(bucket);
        while !reader.is_empty() {
            let id = FileId(reader.array()?);
            let size = reader.varint()?.min(FILE_BYTES_MAX);
            let (hash, is_unsent) = (ContentHash(reader.array()?), reader.byte()? == 1);
            let (used_at, unreferenced_at) = (Timestamp(reader.varint()?), reader.varint()?);
            let mut bytes = || {
                let length = reader.length("part of a file's record", bucket.len())?;
                reader.take(length).map(Vec::from)
            };
            let record = FileRecord {
                size,
                hash,
                parts: bytes()?,
                used_at,
                unreferenced_at: (unreferenced_at > 0).then_some(Timestamp(unreferenced_at)),
                note: bytes()?,
            };
            self.remove(&id);
            self.bytes += record.bytes();
            self.files.insert(id, record);
            self.unsent.extend(is_unsent.then_some(id));
        }
        Ok(())
    }

    /// Notes that the record of a bucket is damaged.
    pub fn on_bucket_damaged(&mut self, number: u8) {
        self.damaged |= 1 << (number % BUCKETS);
    }

    /// Returns whether files may be missing until [`Self::rebuild`].
    pub fn is_damaged(&self) -> bool {
        self.damaged != 0
    }

    /// Lists the referenced files of damaged buckets again. Any of them may be the only copy, so
    /// each counts as complete and unsent. A read finds the parts that are not on the disk.
    pub fn rebuild(&mut self, referenced: impl Iterator<Item = Reference>, now: Timestamp) {
        let damaged = core::mem::take(&mut self.damaged);
        self.dirty |= damaged;
        for file in referenced.take_while(|_| damaged != 0) {
            if damaged >> bucket_of(&file.id()) & 1 == 1 && self.get(&file.id()).is_none() {
                (0..file.parts()).for_each(|part| self.apply(&Update::Add(file, part), now));
            }
        }
    }

    /// Returns the size of all stored parts, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of files.
    pub fn len(&self) -> usize {
        self.files.len()
    }

    /// Returns whether no part is stored.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Returns the record of a file.
    pub fn get(&self, id: &FileId) -> Option<&FileRecord> {
        self.files.get(id)
    }

    /// Returns whether a part is on the disk.
    pub fn has_part(&self, file: &Reference, part: u32) -> bool {
        self.get(&file.id())
            .is_some_and(|record| record.has_part(part) && record.suits(file))
    }

    /// Returns whether all parts of a file are on the disk.
    pub fn has_all(&self, file: &Reference) -> bool {
        let record = self.get(&file.id());
        record.is_some_and(|record| record.suits(file) && (0..file.parts()).all(|part| record.has_part(part)))
    }

    /// Returns whether a part may be stored. A reference that repeats the key of another file must
    /// not overwrite that file.
    pub fn accepts(&self, file: &Reference) -> bool {
        self.get(&file.id()).is_none_or(|record| record.suits(file))
    }

    /// Iterates over the files that were added here and have no copy, with their sizes.
    pub fn unsent(&self) -> impl Iterator<Item = (FileId, u64)> {
        self.unsent.iter().filter_map(|id| Some((*id, self.get(id)?.size)))
    }

    /// Returns whether a file is among [`Self::unsent`].
    pub fn is_unsent(&self, id: &FileId) -> bool {
        self.unsent.contains(id)
    }

    /// Iterates over the notes of all files that have one.
    pub fn notes(&self) -> impl Iterator<Item = &[u8]> {
        self.files
            .values()
            .map(|record| &record.note[..])
            .filter(|note| !note.is_empty())
    }

    /// Notes that a file was read.
    pub fn touch(&mut self, id: &FileId, now: Timestamp) {
        if let Some(record) = self.files.get_mut(id) {
            self.dirty |= u64::from(record.used_at + USE_RESOLUTION <= now) << bucket_of(id);
            record.used_at = now;
        }
    }

    /// Notes that a part cannot be read from the disk.
    pub fn on_damaged(&mut self, id: &FileId, part: u32) {
        if let Some(record) = self.files.get_mut(id) {
            self.bytes -= record.set_part(part, false);
            self.dirty |= 1 << bucket_of(id);
        }
    }

    /// Notes that a mailbox has the whole file.
    pub fn on_confirmed(&mut self, id: FileId, now: Timestamp) {
        if self.files.contains_key(&id) {
            self.confirmed.insert(id, now);
            self.dirty |= u64::from(self.unsent.remove(&id)) << bucket_of(&id);
        }
    }

    /// Notes that no mailbox is known to have a file. An earlier confirmation no longer allows its
    /// eviction. If this device has written the file (`is_own`) and has all its parts, the file is
    /// unsent again.
    pub fn on_missing(&mut self, file: &Reference, is_own: bool) {
        let id = file.id();
        self.confirmed.remove(&id);
        if is_own && self.has_all(file) {
            self.dirty |= u64::from(self.unsent.insert(id)) << bucket_of(&id);
        }
    }

    /// Notes that this device has written a reference, perhaps without having the bytes. The file
    /// is unsent until a mailbox confirms it anew, because it may have been deleted as garbage.
    pub fn on_referenced(&mut self, file: &Reference) {
        let id = file.id();
        self.files.entry(id).or_insert_with(|| FileRecord {
            hash: file.hash,
            ..FileRecord::new(file.size)
        });
        self.confirmed.remove(&id);
        self.dirty |= u64::from(self.unsent.insert(id)) << bucket_of(&id);
    }

    /// Notes that a member has the whole file. It is not unsent any more, but it stays.
    pub fn on_held(&mut self, id: FileId) {
        self.dirty |= u64::from(self.unsent.remove(&id)) << bucket_of(&id);
    }

    /// Notes that the mailboxes were erased, so every file may be the only copy.
    pub fn on_mailboxes_erased(&mut self) {
        self.confirmed.clear();
        let whole = self
            .files
            .iter()
            .filter(|(_, record)| record.note.is_empty() && record.bytes() >= record.size);
        self.unsent.extend(whole.map(|(id, _)| *id));
        self.dirty = self
            .unsent
            .iter()
            .fold(self.dirty, |dirty, id| dirty | 1 << bucket_of(id));
    }

    /// Returns two lists. The first has the files to delete: garbage whose delay has passed, and
    /// then the least recently used files with a recent confirmation, until the rest fits into
    /// `bytes_max`. The second has the files that would be evicted if a mailbox confirmed them.
    ///
    /// `is_referenced` is `None` while deferred values have yet to arrive. Any of them may be a
    /// reference, so all files count as referenced then. `is_in_sync` is false while others may
    /// have brought a reference back unnoticed. Garbage then goes only if its room is needed.
    pub fn tidy(
        &mut self,
        is_referenced: Option<&dyn Fn(&FileId) -> bool>,
        is_in_sync: bool,
        bytes_max: u64,
        now: Timestamp,
    ) -> (Vec<FileId>, Vec<FileId>) {
        let mut order = Vec::new();
        for (id, record) in &mut self.files {
            // `None`: unknown. `Some(None)`: referenced. `Some(Some(time))`: garbage since then.
            let since =
                is_referenced.map(|is_referenced| (!is_referenced(id)).then(|| record.unreferenced_at.unwrap_or(now)));
            if let Some(since) = since.filter(|since| *since != record.unreferenced_at) {
                record.unreferenced_at = since;
                self.dirty |= 1 << bucket_of(id);
            }
            order.push((since.flatten().is_none(), record.used_at, *id));
        }
        // Garbage goes first.
        order.sort_unstable();
        let (mut removed, mut unconfirmed) = (Vec::new(), Vec::new());
        let mut bytes = self.bytes;
        for (is_referenced, used_at, id) in order {
            let Some(record) = self.files.get(&id) else { continue };
            let is_removed = match is_referenced {
                true => bytes > bytes_max && self.is_confirmed(&id, now),
                false if !is_in_sync && bytes <= bytes_max && record.note.is_empty() => false,
                false => {
                    // A limit of 0 stands for a full disk.
                    let retention = if !record.note.is_empty() && bytes_max > 0 {
                        NOTED_RETENTION
                    } else if bytes > bytes_max {
                        GARBAGE_RETENTION_MIN
                    } else {
                        GARBAGE_RETENTION
                    };
                    record
                        .unreferenced_at
                        .is_some_and(|since| since.max(used_at) + retention <= now)
                }
            };
            if is_removed {
                removed.push(id);
                bytes -= record.bytes();
            } else if is_referenced && bytes > bytes_max {
                unconfirmed.push(id);
            }
        }
        (removed, unconfirmed)
    }

    /// Returns whether the catalog differs from its records.
    pub fn is_dirty(&self) -> bool {
        self.dirty != 0
    }

    /// Returns the buckets to write together with these updates, each with its number.
    pub fn take_buckets(&mut self, updates: &[Update], now: Timestamp) -> Vec<(u8, Vec<u8>)> {
        self.taken = core::mem::take(&mut self.dirty);
        let dirty = updates
            .iter()
            .fold(self.taken, |dirty, update| dirty | 1 << bucket_of(&update.id()));
        let encode = |number: u8| {
            let width = u8::MAX / BUCKETS + 1;
            let mut ids = [FileId([0; 16]), FileId([u8::MAX; 16])];
            [ids[0].0[0], ids[1].0[0]] = [number * width, number * width + (width - 1)];
            let mut bucket = Self::default();
            for (id, record) in self.files.range(ids[0]..=ids[1]) {
                bucket.bytes += record.bytes();
                bucket.files.insert(*id, record.clone());
                bucket.unsent.extend(self.unsent.contains(id).then_some(*id));
            }
            let own = updates.iter().filter(|update| bucket_of(&update.id()) == number);
            own.for_each(|update| bucket.apply(update, now));
            (number, bucket.encode())
        };
        (0..BUCKETS)
            .filter(|number| dirty >> number & 1 == 1)
            .map(encode)
            .collect()
    }

    /// Notes that the buckets that were taken last are not stored.
    pub fn on_write_failed(&mut self) {
        self.dirty |= self.taken;
    }

    /// Forgets a file whose parts were deleted without writing its bucket.
    pub fn on_purged(&mut self, id: &FileId) {
        self.remove(id);
        self.dirty |= 1 << bucket_of(id);
    }

    /// Applies an update that is durable.
    pub fn apply(&mut self, update: &Update, now: Timestamp) {
        let id = update.id();
        match update {
            Update::Add(file, part) | Update::Cache(file, part) => {
                let is_new = !self.files.contains_key(&id);
                let record = self.files.entry(id).or_insert_with(|| FileRecord::new(file.size));
                if record.size != file.size && record.hash == Reference::UNFINISHED {
                    // The size of a stream is known only at its end.
                    self.bytes -= record.bytes();
                    record.size = file.size;
                    self.bytes += record.bytes();
                }
                self.bytes += record.set_part(*part, true);
                record.used_at = now;
                let is_added = matches!(update, Update::Add(..));
                if record.hash == Reference::UNFINISHED && !(is_added && file.needs_index(*part)) {
                    record.hash = file.hash;
                }
                self.unsent.extend((is_added && is_new).then_some(id));
            }
            Update::Note(_, note) => {
                self.files
                    .get_mut(&id)
                    .into_iter()
                    .for_each(|record| record.note.clone_from(note));
                self.unsent.remove(&id);
            }
            Update::Remove(_) => self.remove(&id),
        }
    }

    fn remove(&mut self, id: &FileId) {
        self.bytes -= self.files.remove(id).map_or(0, |record| record.bytes());
        self.unsent.remove(id);
        self.confirmed.remove(id);
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (id, record) in &self.files {
            out.put(&id.0);
            out.varint(record.size);
            out.put(&record.hash.0);
            out.byte(self.unsent.contains(id).into());
            out.varint(record.used_at.0);
            out.varint(record.unreferenced_at.map_or(0, |at| at.0));
            for bytes in [&record.parts, &record.note] {
                out.varint(bytes.len() as u64);
                out.put(bytes);
            }
        }
        out
    }

    /// Returns whether a mailbox has just confirmed a file, so that it may leave this device.
    fn is_confirmed(&self, id: &FileId, now: Timestamp) -> bool {
        self.confirmed
            .get(id)
            .is_some_and(|at| now < *at + CONFIRMATION_LIFETIME)
    }
}

impl FileRecord {
    fn new(size: u64) -> Self {
        Self {
            size,
            hash: Reference::UNFINISHED,
            parts: Vec::new(),
            used_at: Timestamp::default(),
            unreferenced_at: None,
            note: Vec::new(),
        }
    }

    /// Returns the number of parts of the whole file.
    pub fn part_count(&self) -> u32 {
        self.shape().parts()
    }

    /// Returns whether a part is on the disk.
    pub fn has_part(&self, part: u32) -> bool {
        self.parts
            .get(part as usize / 8)
            .is_some_and(|bits| bits >> (part % 8) & 1 == 1)
    }

    fn suits(&self, file: &Reference) -> bool {
        self.size == file.size && (self.hash == file.hash || self.hash == Reference::UNFINISHED)
    }

    /// Returns by how many bytes the file has grown or shrunk.
    fn set_part(&mut self, part: u32, is_stored: bool) -> u64 {
        let length = self.shape().part_len(part).filter(|_| self.has_part(part) != is_stored);
        let Some(length) = length else { return 0 };
        let at = part as usize / 8;
        self.parts.resize(self.parts.len().max(at + 1), 0);
        self.parts[at] ^= 1 << (part % 8);
        length as u64
    }

    fn bytes(&self) -> u64 {
        let stored = (0..self.part_count()).filter(|part| self.has_part(*part));
        let lengths = stored.filter_map(|part| self.shape().part_len(part));
        lengths.map(|length| length as u64).sum()
    }

    /// Returns a reference with the same parts.
    fn shape(&self) -> Reference {
        Reference {
            key: FileKey([0; 32]),
            hash: self.hash,
            size: self.size,
        }
    }
}

impl Update {
    /// Returns the file that changes.
    pub fn id(&self) -> FileId {
        match self {
            Self::Add(file, _) | Self::Cache(file, _) => file.id(),
            Self::Note(id, _) | Self::Remove(id) => *id,
        }
    }
}

fn bucket_of(id: &FileId) -> u8 {
    id.0[0] / (u8::MAX / BUCKETS + 1)
}
