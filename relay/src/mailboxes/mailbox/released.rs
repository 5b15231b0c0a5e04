//! Reads the mailboxes of format 2, which 9de12669 and ddb4f455 have written.
//!
//! In those of 9de12669, the tables of files have no digest, and the place of the store has other
//! bytes. If they come from its bucket, several pieces of a file may lie in one object.

use std::{collections::HashSet, io};

use gossipstore_relay_protocol::members::{Identity, OperationId, read_operations};

use super::Mailbox;
use crate::mailboxes::{blob, index::Piece};

impl Mailbox {
    /// Gives the tables of files their digests. That is stored with the next change, so a full disk
    /// prevents no read.
    pub(in crate::mailboxes) fn migrate(&mut self) -> io::Result<()> {
        for at in 0..self.index.shards.len() {
            let shard = &self.index.shards[at];
            // Only garbage has no digest, unless its table was damaged at the last migration.
            let may_be_garbage = self.index.format > 0 && shard.garbage_since.is_some();
            if shard.count > 0 && shard.digest == 0 && !may_be_garbage {
                self.index.shards[at].digest = self.table(at)?.digest();
            }
        }
        Ok(())
    }

    /// Returns the id of the store. If the index lacks it, it is the signer for which the log was
    /// signed: the first owner. `None` if the log is damaged.
    pub(in crate::mailboxes) fn store_id(&self) -> io::Result<Option<Identity>> {
        if let Ok(id) = self.index.store[..].try_into() {
            return Ok(Some(OperationId(id)));
        }
        let Ok(log) = self.blobs.read(&self.index.log)? else {
            return Ok(None);
        };
        let operations = read_operations(&log).unwrap_or_default();
        let mut signers = operations.iter().map(|operation| operation.draft.member);
        Ok(signers.find(|signer| operations[0].verify(*signer)))
    }

    /// Keeps the objects of replaced pieces if other pieces of the file lie in them.
    pub(super) fn keep_shared_objects(&mut self, file: &[Piece]) {
        if !self.dropped.is_empty() {
            let used = HashSet::<_>::from_iter(blob::objects(file));
            self.dropped.retain(|id| !used.contains(id));
        }
    }
}

/// Gives neighbours in one object their offsets. A relay of ddb4f455 has dropped those whenever it
/// wrote their table.
pub(super) fn restore_offsets(file: &mut [Piece]) {
    for at in 1..file.len() {
        let (before, piece) = (&file[at - 1], &file[at]);
        if piece.object_offset == 0 && piece.object().is_some() && piece.object() == before.object() {
            file[at].object_offset = before.object_offset + before.object_length;
        }
    }
}
