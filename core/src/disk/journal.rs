//! The journal: the commits on a disk that are not in pages yet, and the fences.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    Sizes,
    record::{CHECKSUM_BYTES, FIRST_COMMIT, Key, Transaction},
};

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
    /// How many bytes the journal has grown by since pages were last written.
    grown_bytes: usize,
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
            grown_bytes: 0,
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
        self.grown_bytes += length;
        transaction.put_sealed(Key::Commit(self.next), record);
        self.next += 1;
    }

    /// Returns how many bytes of pages the next checkpoint writes. Usually they are few, so that no
    /// write waits long. Once the journal exceeds twice its limit, they are enough to write all
    /// dirty pages before the journal has grown by that limit again.
    pub(super) fn checkpoint_bytes(&self, dirty_pages: usize, sizes: &Sizes) -> usize {
        if self.bytes <= 2 * sizes.journal_bytes_max {
            return sizes.checkpoint_bytes;
        }
        let dirty = dirty_pages.saturating_mul(sizes.page_bytes);
        let due = self.grown_bytes.saturating_mul(dirty) / sizes.journal_bytes_max.max(1);
        due.max(2 * self.grown_bytes)
            .min(sizes.checkpoint_bytes_max)
            .max(sizes.checkpoint_bytes)
    }

    /// Notes that pages were written.
    pub(super) fn on_checkpoint(&mut self) {
        self.grown_bytes = 0;
    }

    /// Cuts the journal before the commit with the number `needed`. Returns whether it did.
    pub(super) fn cut(&mut self, needed: u64, transaction: &mut Transaction) -> bool {
        let obsolete = self.commits.iter().take_while(|(number, _)| *number < needed).count();
        // Each cut writes the version vector and a segment of the ring. It is worth that if it
        // removes half of the journal.
        if obsolete == 0 || obsolete * 2 < self.commits.len() {
            return false;
        }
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
        true
    }
}
