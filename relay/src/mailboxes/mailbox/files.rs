//! The files of a mailbox: sealed bytes that grow at their end.
//!
//! They are listed in several tables (*shards*) beside the index, so that a request for packs does
//! not read them, and a write rewrites only one.
//!
//! The relay cannot read the packs, so it does not know which files are needed. Writers *name* them
//! in FILES requests. A file that is missing from a complete list becomes *garbage*. Garbage is
//! deleted later, unless a writer names or writes the file again before that.

use std::{collections::HashSet, io, mem, ops::Range};

use gossipstore_relay_protocol::mailbox::{FileId, NAMED_FILES_MAX, inventory_digest};

use super::Mailbox;
use crate::{
    mailboxes::{
        blob::{self, in_blocks},
        index::{self, Blob, File, FileTable, Piece, Shard},
        refusal::Refusal,
    },
    storage::ObjectId,
};

/// Seconds for which a file stays after members have stopped naming it, if there is room.
pub(in crate::mailboxes) const GARBAGE_RETENTION: u64 = 24 * 60 * 60;

const SHARDS: usize = 16;

/// The most files of a mailbox: those that members can name, and as much garbage.
const FILES_MAX: u64 = 2 * NAMED_FILES_MAX as u64;

impl Mailbox {
    /// Returns the room that the files take, with the garbage, in bytes.
    pub(in crate::mailboxes) fn files_size(&self) -> u64 {
        self.index.shards.iter().map(|shard| shard.size).sum()
    }

    /// Returns the bytes of a file, also of garbage. A missing file has none.
    pub(in crate::mailboxes) fn file(&self, id: FileId) -> io::Result<Blob> {
        let mut table = self.table(self.shard_of(id))?;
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
            fill_lengths(&self.table(shard)?, ids, positions, &mut lengths);
        }
        Ok(lengths)
    }

    /// Returns the digest of all files that are not garbage.
    pub(in crate::mailboxes) fn inventory(&self) -> io::Result<[u8; 16]> {
        let mut files = Vec::new();
        for shard in 0..SHARDS {
            let kept = self
                .table(shard)?
                .into_iter()
                .filter(|file| file.garbage_since.is_none());
            files.extend(kept.map(|file| (file.id, blob::intact_length(&file.data))));
        }
        files.sort_unstable();
        Ok(inventory_digest(files.iter().map(|(id, length)| (&id[..], *length))))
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
            let mut is_changed = false;
            for file in &mut table {
                let since = file.garbage_since.or(is_complete.then_some(self.now));
                let since = since.filter(|_| !named.contains(&file.id[..]));
                is_changed |= mem::replace(&mut file.garbage_since, since) != since;
            }
            fill_lengths(&table, ids, positions, &mut lengths);
            if is_changed {
                self.set_table(shard, table)?;
            }
        }
        Ok(lengths)
    }

    /// Compares the pieces in a range of a file with their checksums, and marks the damaged ones.
    pub(in crate::mailboxes) fn verify_file(&mut self, id: FileId, range: Range<u64>) -> io::Result<()> {
        let shard = self.shard_of(id);
        let mut table = self.table(shard)?;
        let Ok(at) = find(&table, id) else { return Ok(()) };
        if self.blobs.mark_damaged(&mut table[at].data, &range)? {
            self.set_table(shard, table)
        } else {
            Ok(())
        }
    }

    /// Writes `bytes` at `offset` of a file. Bytes beyond its end are appended, and damaged bytes
    /// are replaced. Intact bytes are never overwritten. A file that was garbage is kept again.
    ///
    /// `admit` gets the present size of all files and the room that the bytes add, and may refuse
    /// them. For `boundaries`, see [`Self::append_pieces`].
    pub(in crate::mailboxes) fn write_file(
        &mut self,
        id: FileId,
        offset: u64,
        bytes: &[u8],
        boundaries: &[usize],
        admit: impl FnOnce(u64, u64) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        if self.index.shards.is_empty() {
            self.index.salt = ObjectId::random()?.0.into();
        }
        let shard = self.shard_of(id);
        let mut table = self.table(shard)?;
        let position = find(&table, id);
        let stored = position.map_or(0, |at| blob::length(&table[at].data));
        let known = stored.checked_sub(offset).ok_or(Refusal::Gap { stored })?;
        let new = usize::try_from(known)
            .ok()
            .and_then(|known| bytes.get(known..))
            .unwrap_or_default();
        let is_repair = |file: &File| (offset..offset + bytes.len() as u64).contains(&blob::intact_length(&file.data));
        if new.is_empty() && !position.is_ok_and(|at| table[at].garbage_since.is_some() || is_repair(&table[at])) {
            return Ok(());
        }
        if position.is_err() && self.index.shards.iter().map(|shard| shard.count).sum::<u64>() >= FILES_MAX {
            return Err(Refusal::TooManyFiles { max: FILES_MAX });
        }
        admit(
            self.files_size(),
            in_blocks(stored + new.len() as u64) - in_blocks(stored),
        )?;
        let at = position.unwrap_or_else(|at| {
            table.insert(
                at,
                File {
                    id: id.0.into(),
                    ..File::default()
                },
            );
            at
        });
        self.repair(&mut table[at].data, offset, bytes)?;
        // The boundaries are positions in `bytes`. They fit `new` only if no bytes were skipped.
        let boundaries = if known == 0 { boundaries } else { &[] };
        table[at].data = self.append_pieces(&table[at].data, new, boundaries)?;
        table[at].garbage_since = None;
        if !self.dropped.is_empty() {
            // Replacing a piece has marked its whole object for deletion. Other pieces of this file
            // may lie in the same object, and then it must stay.
            let used: HashSet<_> = blob::objects(&table[at].data).collect();
            self.dropped.retain(|object| !used.contains(object));
        }
        Ok(self.set_table(shard, table)?)
    }

    /// Deletes the files that have been garbage for so many seconds.
    pub(in crate::mailboxes) fn collect_garbage(&mut self, retention: u64) -> io::Result<()> {
        let now = self.now;
        let is_due = |since: Option<u64>| since.is_some_and(|since| now.saturating_sub(since) >= retention);
        for shard in 0..self.index.shards.len() {
            if is_due(self.index.shards[shard].garbage_since) {
                let (garbage, kept): (Vec<_>, _) = self
                    .table(shard)?
                    .into_iter()
                    .partition(|file| is_due(file.garbage_since));
                self.set_table(shard, kept)?;
                garbage.iter().for_each(|file| self.drop_blob(&file.data));
            }
        }
        Ok(())
    }

    /// Reads a table. A damaged one is empty, and members upload its files again.
    pub(super) fn table(&self, shard: usize) -> io::Result<Vec<File>> {
        let Some(shard) = self.index.shards.get(shard).filter(|shard| shard.count > 0) else {
            return Ok(Vec::new());
        };
        let table = index::decode::<FileTable>(&self.blobs.read(&shard.table)?);
        if table.is_none() {
            tracing::warn!(mailbox = %self.blobs.name, "a table of files is damaged");
        }
        Ok(table.unwrap_or_default().files)
    }

    /// Replaces the first damaged bytes of a file, as far as these bytes reach. Later pieces stay,
    /// because the writer may lack them.
    fn repair(&mut self, data: &mut Blob, offset: u64, bytes: &[u8]) -> io::Result<()> {
        while let Some(at) = data.iter().position(|piece| piece.is_damaged)
            && let Some(skipped) = blob::length(&data[..at]).checked_sub(offset)
            && skipped < bytes.len() as u64
        {
            let count = data[at].length().min(bytes.len() as u64 - skipped);
            let repaired = self.append(&data[..at], &bytes[skipped as usize..][..count as usize])?;
            // If the bytes end inside the damaged piece, its rest becomes a piece with no object.
            // That piece reads as zeros, and keeps the later pieces at their offsets.
            let hole = (count < data[at].length()).then(|| Piece {
                object_length: data[at].length() - count,
                is_damaged: true,
                ..Piece::default()
            });
            self.drop_blob(&data[at..=at]);
            data.splice(..=at, repaired.into_iter().chain(hole));
        }
        Ok(())
    }

    fn set_table(&mut self, at: usize, files: Vec<File>) -> io::Result<()> {
        let shard = Shard {
            size: files.iter().map(|file| in_blocks(blob::length(&file.data))).sum(),
            count: files.len() as u64,
            garbage_since: files.iter().filter_map(|file| file.garbage_since).min(),
            table: if files.is_empty() {
                Blob::new()
            } else {
                self.store(&index::encode(&FileTable { files }))?
            },
        };
        let shards = &mut self.change().shards;
        shards.resize_with(SHARDS, Shard::default);
        let old = mem::replace(&mut shards[at], shard);
        self.drop_blob(&old.table);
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
