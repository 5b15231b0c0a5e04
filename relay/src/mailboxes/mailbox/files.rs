//! The files of a mailbox: sealed bytes that grow at their end.
//!
//! They are listed in several tables (*shards*) beside the index, so that a request for packs does
//! not read them, and a write rewrites only one.
//!
//! The relay cannot read the packs, so it does not know which files are needed. Writers *name* them
//! in FILES requests. A file that is missing from a complete list becomes *garbage*. Garbage is
//! deleted later, unless a writer names or writes the file again before that.

use std::{collections::HashSet, io, mem, ops::Range};

use gossipstore_relay_protocol::mailbox::{FileId, FilesDigest, NAMED_FILES_MAX};

use super::{Mailbox, released};
use crate::mailboxes::{
    blob::{self, Suspicion, in_blocks},
    index::{self, Blob, Damaged, DamagedTable, File, FileTable, Piece, Shard},
    journal::Cause,
    refusal::Refusal,
};

/// Seconds for which a file stays after members have stopped naming it, if there is room.
pub(in crate::mailboxes) const GARBAGE_RETENTION: u64 = 24 * 60 * 60;

const SHARDS: usize = 16;

/// The most files of a mailbox: those that members can name, and as much garbage.
const FILES_MAX: u64 = 2 * NAMED_FILES_MAX as u64;

/// How many damaged tables a shard remembers, because each request tries to read them.
const DAMAGED_TABLES_MAX: usize = 4;

/// Seconds for which the operator can restore a damaged pack or table. With such a table, no unused
/// object of its mailbox is deleted until then.
pub(super) const DAMAGED_RETENTION: u64 = 30 * 24 * 60 * 60;

/// The files of a shard, as far as they can be read.
///
/// The mailbox cannot deliver the files of a damaged table. So members are told that it lacks them,
/// and upload those that they have. But nothing may be deleted for not being listed here.
#[derive(Default)]
pub(super) struct Table {
    /// Sorted by id.
    files: Vec<File>,
    damaged: Vec<DamagedTable>,
}

impl Mailbox {
    /// Returns the room that the files take, with the garbage, in bytes.
    pub(in crate::mailboxes) fn files_size(&self) -> u64 {
        self.index.shards.iter().map(|shard| shard.size).sum()
    }

    /// Returns the bytes of a file, also of garbage. A missing file has none.
    pub(in crate::mailboxes) fn file(&self, id: FileId) -> io::Result<Blob> {
        let mut table = self.table(self.shard_of(id))?.files;
        Ok(find(&table, id)
            .map(|at| table.swap_remove(at).data)
            .unwrap_or_default())
    }

    /// Returns the length of each file up to its first damaged byte. Garbage counts as missing.
    pub(in crate::mailboxes) fn file_lengths(&self, ids: &[FileId]) -> io::Result<Vec<u64>> {
        let mut lengths = vec![0; ids.len()];
        for (shard, positions) in self
            .by_shard(ids)
            .iter()
            .enumerate()
            .filter(|(_, positions)| !positions.is_empty())
        {
            fill_lengths(&self.table(shard)?.files, ids, positions, &mut lengths);
        }
        Ok(lengths)
    }

    /// Keeps these files, and returns the length of each. With `is_complete`, all others become
    /// garbage.
    pub(in crate::mailboxes) fn name_files(&mut self, ids: &[FileId], is_complete: bool) -> io::Result<Vec<u64>> {
        let named: HashSet<_> = ids.iter().map(|id| &id.0[..]).collect();
        let mut lengths = vec![0; ids.len()];
        for (shard, positions) in self.by_shard(ids).iter().enumerate() {
            if positions.is_empty() && !is_complete {
                continue;
            }
            let mut table = self.table(shard)?;
            // The digest must not go on counting the files of a table that has just been found
            // damaged.
            let mut is_changed = self
                .index
                .shards
                .get(shard)
                .is_some_and(|shard| shard.damaged != table.damaged);
            for file in &mut table.files {
                let since = file.garbage_since.or(is_complete.then_some(self.now));
                let since = since.filter(|_| !named.contains(&file.id[..]));
                is_changed |= mem::replace(&mut file.garbage_since, since) != since;
            }
            fill_lengths(&table.files, ids, positions, &mut lengths);
            if is_changed {
                self.set_table(shard, table)?;
            }
        }
        Ok(lengths)
    }

    /// Compares the pieces in a range of a file with their checksums, marks the damaged ones, and
    /// returns the file.
    pub(in crate::mailboxes) fn verify_file(&mut self, id: FileId, range: Range<u64>) -> io::Result<Blob> {
        let shard = self.shard_of(id);
        let mut table = self.table(shard)?;
        let Ok(at) = find(&table.files, id) else {
            return Ok(Blob::new());
        };
        let file = &mut table.files[at].data;
        let objects = HashSet::<_>::from_iter(blob::pieces_in(file, range).filter_map(|(piece, _)| piece.object()));
        let findings = self.blobs.mark_damaged(file, &|id, _| objects.contains(&id))?;
        let file = file.clone();
        if findings.is_changed() {
            self.set_table(shard, table)?;
        }
        Ok(file)
    }

    /// Verifies the suspect pieces of all files. Returns whether no table and no needed file is
    /// marked as damaged.
    pub(super) fn verify_files(&mut self, is_suspect: Suspicion<'_>) -> io::Result<bool> {
        let mut is_intact = true;
        for shard in 0..self.index.shards.len() {
            let mut table = self.table(shard)?;
            let mut is_changed = table.damaged != self.index.shards[shard].damaged;
            for file in &mut table.files {
                is_changed |= self.blobs.mark_damaged(&mut file.data, is_suspect)?.is_changed();
                is_intact &= file.garbage_since.is_some() || !blob::has_damage(&file.data);
            }
            is_intact &= table.damaged.is_empty();
            if is_changed {
                self.set_table(shard, table)?;
            }
        }
        Ok(is_intact)
    }

    /// Returns the pieces of all files that can be listed.
    pub(super) fn file_pieces(&self) -> io::Result<Vec<Piece>> {
        let mut pieces = Vec::new();
        for shard in 0..self.index.shards.len() {
            pieces.extend(self.table(shard)?.files.into_iter().flat_map(|file| file.data));
        }
        Ok(pieces)
    }

    /// Writes `bytes` at `offset` of a file, and returns its length up to the first missing or
    /// damaged byte. A file that was garbage is kept again.
    ///
    /// `admit` gets the present size of all files and the room that the bytes add, and may refuse
    /// them.
    pub(in crate::mailboxes) fn write_file(
        &mut self,
        id: FileId,
        offset: u64,
        bytes: &[u8],
        admit: impl FnOnce(u64, u64) -> Result<(), Refusal>,
    ) -> Result<u64, Refusal> {
        if self.index.shards.is_empty() {
            self.index.salt = self.blobs.storage.new_id()?.0.into();
        }
        let shard = self.shard_of(id);
        let Table { mut files, damaged } = self.table(shard)?;
        let position = find(&files, id);
        let mut data = position.map(|at| files[at].data.clone()).unwrap_or_default();
        let (stored, end) = (blob::intact_length(&data), offset.saturating_add(bytes.len() as u64));
        blob::check_gap(&data, offset, bytes)?;
        if bytes.is_empty() || end <= stored && position.is_ok_and(|at| files[at].garbage_since.is_none()) {
            return Ok(stored);
        }
        if position.is_err() && self.index.shards.iter().map(|shard| shard.count).sum::<u64>() >= FILES_MAX {
            return Err(Refusal::TooManyFiles { max: FILES_MAX });
        }
        let length = blob::length(&data);
        admit(self.files_size(), in_blocks(end.max(length)) - in_blocks(length))?;
        self.write_at(&mut data, offset, bytes)?;
        self.keep_shared_objects(&data);
        let stored = blob::intact_length(&data);
        let file = File {
            id: id.0.into(),
            data,
            garbage_since: None,
        };
        match position {
            Ok(at) => files[at] = file,
            Err(at) => files.insert(at, file),
        }
        self.set_table(shard, Table { files, damaged })?;
        Ok(stored)
    }

    /// Deletes the files that have been garbage since a time, or longer. Adopts the files of
    /// restored tables.
    pub(in crate::mailboxes) fn collect_garbage(&mut self, since: u64) -> io::Result<()> {
        let is_due = |garbage_since: Option<u64>| garbage_since.is_some_and(|time| time <= since);
        for at in 0..self.index.shards.len() {
            let shard = &self.index.shards[at];
            if !is_due(shard.garbage_since) && shard.damaged.is_empty() {
                continue;
            }
            let mut table = self.table(at)?;
            let is_restored = shard.damaged.iter().any(|earlier| !table.damaged.contains(earlier));
            let garbage = Vec::from_iter(table.files.extract_if(.., |file| is_due(file.garbage_since)));
            if is_restored || !garbage.is_empty() {
                self.set_table(at, table)?;
            }
            for file in garbage {
                self.drop_blob(&file.data);
                self.record_deletion(Cause::Garbage, 1, Some(blob::length(&file.data)));
            }
        }
        Ok(())
    }

    /// Records since when tables are damaged, and gives up those that nobody has restored in time.
    pub(super) fn review_damaged_tables(&mut self, earliest: u64) -> io::Result<()> {
        for at in 0..self.index.shards.len() {
            let mut table = self.table(at)?;
            let is_due = |damaged: &mut DamagedTable| earliest.saturating_sub(damaged.since) >= DAMAGED_RETENTION;
            let given_up = table.damaged.extract_if(.., is_due).count();
            self.record_deletion(Cause::DamagedTable, given_up, None);
            if table.damaged != self.index.shards[at].damaged {
                self.set_table(at, table)?;
            }
        }
        Ok(())
    }

    /// Reads the table of a shard, and those that were damaged earlier.
    pub(super) fn table(&self, shard: usize) -> io::Result<Table> {
        let mut table = Table::default();
        let Some(shard) = self.index.shards.get(shard) else {
            return Ok(table);
        };
        for blob in shard.tables() {
            match self
                .blobs
                .read(blob)?
                .ok()
                .and_then(|bytes| index::decode::<FileTable>(&bytes))
            {
                Some(read) if *blob == shard.table => table.files = read.files,
                Some(restored) => restored.files.into_iter().for_each(|file| table.restore(file)),
                None => {
                    let damage = "a table of its files cannot be read";
                    self.blobs.journal.report_damage(self.blobs.name, damage);
                    let earlier = shard.damaged.iter().find(|earlier| earlier.table == *blob);
                    table.damaged.push(DamagedTable {
                        table: blob.clone(),
                        since: earlier.map_or(self.now, |earlier| earlier.since),
                    });
                }
            }
        }
        table
            .files
            .iter_mut()
            .for_each(|file| released::restore_offsets(&mut file.data));
        Ok(table)
    }

    fn set_table(&mut self, at: usize, table: Table) -> io::Result<()> {
        let digest = table.digest();
        let Table { files, damaged } = table;
        let shard = Shard {
            digest,
            size: files.iter().map(|file| in_blocks(blob::length(&file.data))).sum(),
            count: files.len() as u64,
            garbage_since: files.iter().filter_map(|file| file.garbage_since).min(),
            damaged: damaged.iter().take(DAMAGED_TABLES_MAX).cloned().collect(),
            table: if files.is_empty() {
                Blob::new()
            } else {
                self.store(&index::encode(&FileTable { files }))?
            },
        };
        let shards = &mut self.change().shards;
        shards.resize_with(SHARDS, Shard::default);
        let old = mem::replace(&mut shards[at], shard);
        for table in old.tables() {
            if damaged.iter().all(|damaged| damaged.table != *table) {
                self.drop_blob(table);
            }
        }
        Ok(())
    }

    fn shard_of(&self, id: FileId) -> usize {
        let hash = blake3::Hasher::new().update(&self.index.salt).update(&id.0).finalize();
        usize::from(hash.as_bytes()[0]) % SHARDS
    }

    /// Returns for each table the positions of its files in a list.
    fn by_shard(&self, ids: &[FileId]) -> [Vec<usize>; SHARDS] {
        let mut positions = [const { Vec::new() }; SHARDS];
        ids.iter()
            .enumerate()
            .for_each(|(at, id)| positions[self.shard_of(*id)].push(at));
        positions
    }
}

impl Table {
    /// Returns the [`FilesDigest`] of the files that are not garbage.
    pub(super) fn digest(&self) -> u64 {
        let mut digest = FilesDigest::default();
        for file in self.files.iter().filter(|file| file.garbage_since.is_none()) {
            digest.toggle(&file.id, blob::intact_length(&file.data));
        }
        digest.0
    }

    /// Returns the files, if they are all that the shard has.
    pub(super) fn into_complete(self) -> Result<Vec<File>, Damaged> {
        self.damaged.is_empty().then_some(self.files).ok_or(Damaged)
    }

    /// Adds a file of a restored table, unless a member has uploaded as much of it again.
    fn restore(&mut self, mut file: File) {
        // Members may have named it while the table was damaged.
        file.garbage_since = None;
        match self.files.binary_search_by(|other| other.id.cmp(&file.id)) {
            Ok(at) if blob::intact_length(&self.files[at].data) >= blob::intact_length(&file.data) => {}
            Ok(at) => self.files[at] = file,
            Err(at) => self.files.insert(at, file),
        }
    }
}

fn find(table: &[File], id: FileId) -> Result<usize, usize> {
    table.binary_search_by(|file| file.id[..].cmp(&id.0))
}

fn fill_lengths(table: &[File], ids: &[FileId], positions: &[usize], lengths: &mut [u64]) {
    for &position in positions {
        let file = find(table, ids[position]).ok().map(|at| &table[at]);
        lengths[position] = file
            .filter(|file| file.garbage_since.is_none())
            .map_or(0, |file| blob::intact_length(&file.data));
    }
}
