//! Gossiped transactions: applied in causal order, or buffered until their dependencies are visible
//! (PROTOCOL.md, section 2).

use alloc::vec::Vec;
use core::time::Duration;

use super::{acceptance::Arrival, merge::Merge, pending_txns::is_ready};
use crate::{
    budget::Budget,
    causality::{Equivocation, Op, Tip, Txn, TxnHasher},
    id::Peer,
    replica::{Event, Origin, Output, PENDING_TXNS_PER_UNIT, Replica},
    sync::SessionError,
    time::Timestamp,
    wire::Gossip,
};

/// The most events of a transaction that are applied at once, in about two milliseconds. Longer
/// transactions are merged in slices, like the events of a session. A message has room for
/// thousands of short deletes.
const IMMEDIATE_EVENTS_MAX: usize = 1_000;

/// The longest pause between two sessions for the missing dependencies of pending transactions.
const GAP_BACKOFF_MAX: Duration = Duration::from_secs(10);

impl Replica {
    pub(in crate::replica) fn on_gossip(&mut self, peer: Option<Peer>, message: Gossip, now: Timestamp) {
        let peer = peer.filter(|peer| self.links.contains_key(peer));
        match message {
            Gossip::Txn(txn) => self.on_txn(txn, peer, now),
            Gossip::Announce(last) => {
                self.check_author_collision(&last);
                if !self.store.vector().covers(&last) {
                    self.request_session(peer, now);
                }
            }
            Gossip::Present(presences) => self.on_presences(presences, now),
        }
    }

    fn on_txn(&mut self, txn: Txn, peer: Option<Peer>, now: Timestamp) {
        self.check_author_collision(&txn.last());
        let applied = self.store.vector();
        // The branches follow PROTOCOL.md, section 2: ignore, buffer or apply.
        if applied.covers(&txn.last()) {
            self.check_duplicate(&txn, now);
            return;
        }
        if !is_ready(&txn, applied) {
            self.pending_txns.push(txn, peer, self.store.vector(), now);
            self.schedule_gap(now);
            return;
        }
        let last = txn.last();
        match self.apply(txn, now) {
            Ok(()) => self.pending_txns.schedule_recheck(Some(last)),
            Err(error) => self.reject_gossip(peer, error),
        }
    }

    /// Applies the pending transactions that have become ready, up to about `budget` events.
    /// Returns whether none is left.
    pub(in crate::replica) fn apply_pending_txns(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        while self.pending_txns.has_work() {
            // A long transaction is being merged.
            if budget.is_spent() || self.merge.is_some() {
                return false;
            }
            let (txn, checked) = self.pending_txns.pop_ready(self.store.vector());
            budget.spend(checked / PENDING_TXNS_PER_UNIT);
            if let Some(txn) = txn {
                budget.spend(1 + txn.events.len());
                let last = txn.last();
                match self.apply(txn, now) {
                    Ok(()) => self.pending_txns.schedule_recheck(Some(last)),
                    Err(error) => self.reject_gossip(None, error),
                }
            } else {
                self.pending_txns.prune(now);
                self.schedule_gap(now);
            }
        }
        true
    }

    fn apply(&mut self, txn: Txn, now: Timestamp) -> Result<(), SessionError> {
        self.accept(Arrival::Gossip(&txn), now)?;
        if txn.events.iter().any(|event| matches!(event.op, Op::Put { .. })) {
            self.clock.observe(txn.hlc, now);
        }
        let forks: Vec<Equivocation> = txn.deps.iter().filter_map(|dep| self.fork_of(dep)).collect();
        self.record_forks(&forks, now);
        let (dot, hash) = (txn.last(), TxnHasher::of(&txn));
        self.acceptance.recent_hashes.insert(Tip { dot, hash });
        if txn.events.len() > IMMEDIATE_EVENTS_MAX.min(self.config.slice_events) {
            self.merge = Some(Merge::of_txn(txn, hash, &self.store, now));
            return Ok(());
        }
        let mut edit = self.store.edit();
        edit.apply(txn, hash);
        let (batch, changes) = edit.finish(Origin::Remote);
        self.commit(batch, changes, now);
        Ok(())
    }

    /// Schedules a session for the missing dependencies of pending transactions.
    fn schedule_gap(&mut self, now: Timestamp) {
        let oldest = self
            .pending_txns
            .oldest()
            .map(|(since, _)| since + self.config.gap_timeout);
        self.pending_txns.gap_at = oldest.map(|at| self.pending_txns.gap_at.unwrap_or(at).max(now));
    }

    /// Opens a session for the missing dependencies of pending transactions, and doubles the pause
    /// before the next one.
    pub(in crate::replica) fn fill_gap(&mut self, now: Timestamp) {
        self.pending_txns.prune(now);
        let Some((since, from)) = self.pending_txns.oldest() else {
            self.pending_txns.gap_at = None;
            return;
        };
        // If one session did not bring the dependencies, another one right after it will not
        // either. Later sessions ask other peers, because the peer that forwarded the transaction
        // may lack them too.
        let waited = Duration::from_millis(now.0.saturating_sub(since.0));
        self.pending_txns.gap_at = Some(now + waited.clamp(self.config.gap_timeout, GAP_BACKOFF_MAX));
        let from = from.filter(|_| waited < self.config.gap_timeout * 3);
        self.request_session(from, now);
    }

    pub(super) fn reject_gossip(&mut self, peer: Option<Peer>, error: SessionError) {
        if let Some(peer) = peer {
            self.outputs
                .push_back(Output::Emit(Event::GossipRefused { peer, error }));
        }
    }
}
