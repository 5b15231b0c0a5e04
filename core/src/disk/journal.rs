//! The journal: the commits on a disk that are not in pages yet, and the fences.

use alloc::{collections::VecDeque, vec::Vec};

use super::record::{CHECKSUM_BYTES, FIRST_COMMIT, Key, Transaction};

/// The maximum number of fences that are kept. Each blocks one process that lost the disk and may
/// still try to write. A fence is dropped after this many further takeovers, and no process is
/// expected to stay frozen for so long.
const FENCES_MAX: usize = 1_024;

/// The commits in the journal of a disk, and the number of the next one.
#[derive(Clone, Debug)]
pub(super) struct Journal {
    /// The number and the length in bytes of each commit.
    commits: VecDeque<(u64, usize)>,
    bytes: usize,
    next: u64,
    /// The numbers of the fences that are on the disk but no longer in the journal.
    fences: VecDeque<u64>,
}

impl Journal {
    /// Creates the journal of an empty disk.
    pub(super) fn new() -> Self {
        Self::restore(VecDeque::new(), FIRST_COMMIT, VecDeque::new())
    }

    /// Creates the journal with these commits, given by number and length in bytes, and fences.
    pub(super) fn restore(commits: VecDeque<(u64, usize)>, next: u64, fences: VecDeque<u64>) -> Self {
        Self {
            bytes: commits.iter().map(|(_, length)| length).sum(),
            commits,
            next,
            fences,
        }
    }

    /// Returns the number of the next commit.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Returns the size of all commits in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commits.is_empty()
    }

    /// Appends a sealed commit.
    pub(super) fn append(&mut self, record: Vec<u8>, transaction: &mut Transaction) {
        let length = record.len() - CHECKSUM_BYTES;
        self.commits.push_back((self.next, length));
        self.bytes += length;
        transaction.put_sealed(Key::Commit(self.next), record);
        self.next += 1;
    }

    /// Returns whether a truncation before the commit with the number `needed` would remove at
    /// least half of the commits.
    pub(super) fn is_half_obsolete(&self, needed: u64) -> bool {
        self.commits_before(needed) * 2 >= self.commits.len()
    }

    /// Truncates the journal before the commit with the number `needed`. Returns whether it had any
    /// earlier commit.
    pub(super) fn truncate(&mut self, needed: u64, transaction: &mut Transaction) -> bool {
        let obsolete = self.commits_before(needed);
        for (number, length) in self.commits.drain(..obsolete) {
            self.bytes -= length;
            // An empty commit is a fence and stays on the disk.
            if length == 0 {
                self.fences.push_back(number);
            } else {
                transaction.delete(Key::Commit(number));
            }
        }
        while self.fences.len() > FENCES_MAX
            && let Some(number) = self.fences.pop_front()
        {
            transaction.delete(Key::Commit(number));
        }
        obsolete > 0
    }

    fn commits_before(&self, end: u64) -> usize {
        self.commits.iter().take_while(|(number, _)| *number < end).count()
    }
}
