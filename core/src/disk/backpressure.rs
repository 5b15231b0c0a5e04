//! Bounds the journal by making writers wait for their batches.
//!
//! The journal can be truncated only behind the oldest commit whose pages are all written. With
//! scattered keys, such as UUIDs, each commit touches pages everywhere, so a truncation needs all
//! pages. Writers are much faster than that, and have to be slowed down.
//!
//! There is one signal: a batch is reported as durable later. Imports, sessions and mailboxes all
//! wait for that report before they go on, so to them the disk is just slow.
//!
//! For example, 160 MB of pages give a limit of 20 MB, and the journal has reached it.
//!
//! 1. An import adds 0.3 MB. They are written at once, and cause a debt of 3 MB of pages. The batch
//!    is reported when these are written. At this rate, all pages are written and the journal is
//!    truncated before it has 40 MB.
//! 2. A keystroke adds 100 bytes. Its debt is too small to wait for.
//! 3. A session adds 30 MB, which must be stored atomically. The journal would have 50 MB. So the
//!    transaction is held back, and collects pages until it can truncate the journal itself.

use super::Sizes;

/// The limit of the journal is at least this fraction of the pages. With a fixed limit, every few
/// megabytes of scattered writes would rewrite the whole store, however large it is.
const PAGE_BYTES_PER_JOURNAL_BYTE: usize = 8;

/// How many bytes of pages must be written for each byte of the journal beyond its limit.
///
/// The journal must be truncated before it has grown by another limit, which may need all pages.
/// They are at most `PAGE_BYTES_PER_JOURNAL_BYTE` times the limit. Of the further 2 bytes, one is
/// for the new data, which goes into pages too, and one is a margin.
const DEBT_PER_BYTE: usize = PAGE_BYTES_PER_JOURNAL_BYTE + 2;

/// The length of a journal and its limit, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fill {
    pub(super) bytes: usize,
    pub(super) limit: usize,
}

/// Decides whether batches have to wait for pages.
#[derive(Clone, Debug, Default)]
pub(super) struct Backpressure {
    /// How many bytes of pages must still be written because of the commits beyond the limit. It
    /// is reset to 0 when a checkpoint leaves the journal within the limit.
    debt: usize,
    /// Whether the journal on the disk is above twice its limit already, for example after an
    /// opening with a smaller cache, which lowers the limit. No transaction is held back then: it
    /// is too late to keep the bound, and a crash would lose the pages in a held transaction.
    is_overfull: bool,
}

impl Sizes {
    /// Returns the limit of the journal in bytes, for a disk with so many bytes of pages.
    pub fn journal_limit(&self, page_bytes: usize) -> usize {
        self.journal_bytes_max.max(page_bytes / PAGE_BYTES_PER_JOURNAL_BYTE)
    }
}

impl Fill {
    /// Returns the bytes beyond the limit.
    pub(super) fn excess(self) -> usize {
        self.bytes.saturating_sub(self.limit)
    }

    fn is_overfull(self) -> bool {
        self.excess() > self.limit
    }
}

impl Backpressure {
    /// Notes that commits of so many bytes have brought the journal to `fill`.
    pub(super) fn on_appended(&mut self, bytes: usize, fill: Fill) {
        let due = bytes.min(fill.excess()).saturating_mul(DEBT_PER_BYTE);
        self.debt = self.debt.saturating_add(due);
    }

    /// Notes that so many bytes of pages were written, which has left the journal at `fill`.
    pub(super) fn on_checkpoint(&mut self, bytes: usize, fill: Fill) {
        self.debt = match fill.excess() {
            0 => 0,
            _ => self.debt.saturating_sub(bytes),
        };
    }

    /// Notes the journal that is on the disk, or will be with the transaction under way.
    pub(super) fn on_stored(&mut self, fill: Fill) {
        self.is_overfull = fill.is_overfull();
    }

    /// Returns whether written batches must not be reported yet.
    pub(super) fn delays_reports(&self, sizes: &Sizes) -> bool {
        self.debt > sizes.checkpoint_bytes
    }

    /// Returns whether a transaction that leaves the journal at `fill` must not be executed yet.
    pub(super) fn holds_transaction(&self, fill: Fill) -> bool {
        fill.is_overfull() && !self.is_overfull
    }
}
