//! Equivocation: authors with two different transactions or events under one dot. This file detects
//! it and makes the replicas converge again (PROTOCOL.md, section 3).
//!
//! After an equivocation, equal version vectors no longer imply equal entries. So when a peer has
//! applied the same events, both compare their live entries in an audit. An entry that is removed
//! on one side is removed on both. Two different entries under one dot are both removed. Per dot,
//! the result is the maximum of *unknown* < *live* < *removed*, where two different live entries
//! have only *removed* above them. The order in which replicas meet does not change the result.

use super::{audit::AuditState, link::Link};
use crate::{
    causality::{Equivocation, Tip, Txn, TxnHasher},
    id::{Dot, TxnHash},
    replica::{Event, Origin, Output, Replica},
    time::Timestamp,
    wire::SampleRate,
};

/// An audit compares the fingerprints of at most about this many live entries, and of this many
/// bytes of values, which takes about 10 ms at both ends. In a larger store, each audit compares
/// another random sample.
const AUDIT_ENTRIES_MAX: usize = 8 * 1024;
const AUDIT_BYTES_MAX: u64 = 4 * 1024 * 1024;

impl Replica {
    /// Returns the hash of an applied transaction, if it is still known.
    fn hash_of(&self, dot: &Dot) -> Option<TxnHash> {
        let frontier = self.store.frontier();
        frontier.hash_of(dot).or_else(|| self.acceptance.recent_hashes.get(dot))
    }

    /// Returns the evidence if another transaction is known under the dot of this tip.
    pub(in crate::replica) fn fork_of(&self, tip: &Tip) -> Option<Equivocation> {
        Equivocation::of_transactions(tip.dot, self.hash_of(&tip.dot)?, tip.hash)
    }

    /// Tells a duplicate of an applied transaction from an equivocation, which has the same dots.
    pub(in crate::replica) fn check_duplicate(&mut self, txn: &Txn, now: Timestamp) {
        let dot = txn.last();
        if let Some(known) = self.hash_of(&dot) {
            let fork = Equivocation::of_transactions(dot, known, TxnHasher::of(txn));
            self.record_forks(fork.as_slice(), now);
        }
    }

    /// Records equivocations that were found outside a merge.
    pub(in crate::replica) fn record_forks(&mut self, forks: &[Equivocation], now: Timestamp) {
        if forks.is_empty() {
            return;
        }
        let mut edit = self.store.edit();
        forks.iter().for_each(|fork| edit.record_fork(*fork));
        let (batch, changes) = edit.finish(Origin::Remote);
        if !batch.is_empty() {
            self.notify_forks(&batch.forks);
            self.commit(batch, changes, now);
        }
    }

    /// Notifies callers of new equivocations. If one is said to be by this replica's author,
    /// another replica writes under the same id, so this one switches to a new id.
    pub(in crate::replica) fn notify_forks(&mut self, forks: &[Equivocation]) {
        for fork in forks {
            if self.commands.author == Some(fork.dot.author) {
                self.commands.author = None;
            }
            self.outputs.push_back(Output::Emit(Event::Forked(*fork)));
        }
    }

    /// Returns the share of blocks whose fingerprints the next audit compares.
    pub(in crate::replica) fn sample_rate(&self) -> SampleRate {
        let totals = self.store.totals();
        let entries = totals.keys.div_ceil(AUDIT_ENTRIES_MAX);
        let bytes = usize::try_from(totals.bytes.div_ceil(AUDIT_BYTES_MAX)).unwrap_or(usize::MAX >> 1);
        // Each step halves the sample.
        SampleRate(1 + entries.max(bytes).next_power_of_two().trailing_zeros() as u8)
    }

    /// Returns the state of both sides that an audit would compare now. `None` unless both have
    /// applied the same events.
    pub(in crate::replica) fn audit_state(&self, link: &Link) -> Option<AuditState> {
        let (_, theirs) = link.agreement.digests().filter(|_| link.agreement.has_same_vector())?;
        Some(AuditState {
            ours: self.content_digest(),
            theirs,
            forks: self.store.equivocations_count(),
        })
    }
}
