//! A buffer for *pending transactions*: those that arrived before their dependencies.
//!
//! Each transaction waits for one missing event, and is checked again when that event has been
//! applied. So neither a new nor an applied transaction requires a scan of the whole buffer.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    causality::{Txn, VersionVector},
    id::{AuthorId, Dot, Peer},
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
};

/// The most bytes in the buffer. Dropped transactions are not lost: a session brings them again.
pub(in crate::replica) const PENDING_BYTES_MAX: usize = 8 * 1024 * 1024;

/// How long a pending transaction is kept. A session should have brought its dependencies long
/// before. If no member has them, or they were made up, the transaction must not take the place of
/// others.
const TIME_TO_LIVE: Duration = Duration::from_mins(1);

/// Identifies a transaction in the buffer: its author and its first event number.
type TxnId = (AuthorId, u64);

/// A bounded buffer of pending transactions.
#[derive(Clone, Debug)]
pub(in crate::replica) struct PendingTxns {
    capacity: usize,
    bytes: usize,
    txns: OrderedMap<TxnId, PendingTxn>,
    /// Transactions by the event that they wait for.
    by_dependency: OrderedSet<(Dot, TxnId)>,
    /// Transactions that may be applied.
    ready: OrderedSet<TxnId>,
    /// Indexes for eviction: transactions by arrival, transactions by the peer that sent them, the
    /// number of transactions of each peer, and the peers by that number.
    by_age: OrderedSet<(Timestamp, TxnId)>,
    by_sender: OrderedSet<(Option<Peer>, Timestamp, TxnId)>,
    sender_counts: OrderedMap<Option<Peer>, usize>,
    senders_by_count: OrderedSet<(usize, Option<Peer>)>,
    /// The events that were applied since the last check.
    recheck: Recheck,
    /// The number of transactions that were dropped because the buffer was full.
    dropped: u64,
    /// When to open a session for the missing dependencies.
    pub(in crate::replica) gap_at: Option<Timestamp>,
}

#[derive(Clone, Debug)]
struct PendingTxn {
    txn: Txn,
    bytes: usize,
    since: Timestamp,
    from: Option<Peer>,
    /// The event that it waits for. `None` once the transaction may be applied.
    blocked_on: Option<Dot>,
}

#[derive(Clone, Debug, Default)]
enum Recheck {
    #[default]
    None,
    /// These events, and all earlier ones of their authors.
    After(Vec<Dot>),
    /// Unknown events: check all transactions.
    All,
}

impl PendingTxns {
    pub(in crate::replica) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            bytes: 0,
            txns: OrderedMap::new(),
            by_dependency: OrderedSet::new(),
            ready: OrderedSet::new(),
            by_age: OrderedSet::new(),
            by_sender: OrderedSet::new(),
            sender_counts: OrderedMap::new(),
            senders_by_count: OrderedSet::new(),
            recheck: Recheck::None,
            dropped: 0,
            gap_at: None,
        }
    }

    /// Requests a check of the transactions that wait for `after` or earlier events of its author.
    /// `None` requests a check of all.
    pub(super) fn schedule_recheck(&mut self, after: Option<Dot>) {
        match (&mut self.recheck, after) {
            (Recheck::All, _) => {}
            (_, None) => self.recheck = Recheck::All,
            (Recheck::After(dots), Some(dot)) => dots.push(dot),
            (Recheck::None, Some(dot)) => self.recheck = Recheck::After([dot].into()),
        }
    }

    /// Whether some transactions may be ready.
    pub(in crate::replica) fn has_work(&self) -> bool {
        !matches!(self.recheck, Recheck::None) || !self.ready.is_empty()
    }

    /// Adds a transaction that is not [ready](is_ready). If the buffer is full, drops the oldest
    /// transactions of the peer that sent the most.
    pub(super) fn push(&mut self, txn: Txn, from: Option<Peer>, applied: &VersionVector, now: Timestamp) {
        let bytes = size_of::<PendingTxn>() + txn.memory_bytes();
        let id = (txn.author, txn.first);
        if self.txns.contains_key(&id) {
            return;
        }
        if self.capacity == 0 || bytes > PENDING_BYTES_MAX {
            self.dropped += 1;
            return;
        }
        while self.txns.len() >= self.capacity || self.bytes + bytes > PENDING_BYTES_MAX {
            let Some(id) = self.eviction_candidate() else { break };
            self.remove(&id);
            self.dropped += 1;
        }
        self.bytes += bytes;
        self.by_age.insert((now, id));
        self.by_sender.insert((from, now, id));
        self.adjust_count(from, 1);
        let blocked_on = missing_dependency(&txn, applied);
        let pending = PendingTxn {
            txn,
            bytes,
            since: now,
            from,
            blocked_on: None,
        };
        self.txns.insert(id, pending);
        self.set_blocked_on(id, blocked_on);
    }

    /// Removes and returns a transaction that is ready, and the number of transactions that were
    /// checked for it. After `None`, none is ready until the next [`Self::schedule_recheck`].
    pub(super) fn pop_ready(&mut self, applied: &VersionVector) -> (Option<Txn>, usize) {
        let checked = self.run_recheck(applied);
        while let Some(id) = self.ready.first().copied() {
            let txn = self.remove(&id);
            // Another transaction with the same dots may have been applied in the meantime.
            if let Some(txn) = txn.filter(|txn| is_ready(txn, applied)) {
                return (Some(txn), checked);
            }
        }
        (None, checked)
    }

    /// Checks the transactions that wait for the applied events, and drops those that were applied
    /// themselves. Returns how many were checked.
    fn run_recheck(&mut self, applied: &VersionVector) -> usize {
        let ids: Vec<TxnId> = match core::mem::take(&mut self.recheck) {
            Recheck::None => return 0,
            Recheck::After(dots) => {
                let pending = dots.iter().flat_map(|dot| {
                    let first = (Dot::new(dot.author, 0), (AuthorId::default(), 0));
                    let end = (Dot::new(dot.author, dot.n + 1), (AuthorId::default(), 0));
                    self.by_dependency.range(first..end)
                });
                pending.map(|(_, id)| *id).collect()
            }
            Recheck::All => self.txns.keys().copied().collect(),
        };
        for id in &ids {
            let Some(pending) = self.txns.get(id) else { continue };
            if applied.covers(&pending.txn.last()) {
                self.remove(id);
            } else if pending.blocked_on.is_none_or(|dot| applied.covers(&dot)) {
                let blocked_on = missing_dependency(&pending.txn, applied);
                self.set_blocked_on(*id, blocked_on);
            }
        }
        ids.len()
    }

    /// Drops transactions that have waited longer than [`TIME_TO_LIVE`].
    pub(super) fn prune(&mut self, now: Timestamp) {
        while let Some((_, id)) = self.by_age.first().filter(|(since, _)| *since + TIME_TO_LIVE <= now) {
            let id = *id;
            self.remove(&id);
        }
    }

    /// Drops all transactions.
    pub(in crate::replica) fn clear(&mut self) {
        *self = Self {
            dropped: self.dropped,
            ..Self::new(self.capacity)
        };
    }

    /// Returns when the oldest transaction arrived, and which peer sent it.
    pub(super) fn oldest(&self) -> Option<(Timestamp, Option<Peer>)> {
        let (since, id) = self.by_age.first()?;
        Some((*since, self.txns.get(id)?.from))
    }

    /// The number of transactions that were dropped because the buffer was full.
    pub(in crate::replica) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Returns the oldest transaction of the peer that sent the most. So a peer that floods the
    /// buffer only evicts its own transactions.
    fn eviction_candidate(&self) -> Option<TxnId> {
        let (_, sender) = self.senders_by_count.last()?;
        let first = (*sender, Timestamp::default(), (AuthorId::default(), 0));
        let (_, _, id) = self.by_sender.range(first..).next()?;
        Some(*id)
    }

    /// The number of transactions in the buffer.
    #[cfg(feature = "sim")]
    pub(in crate::replica) fn len(&self) -> usize {
        self.txns.len()
    }

    /// The size of the buffer in bytes.
    #[cfg(feature = "sim")]
    pub(in crate::replica) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Updates the event that a transaction waits for. `None` marks it as ready.
    fn set_blocked_on(&mut self, id: TxnId, blocked_on: Option<Dot>) {
        let Some(pending) = self.txns.get_mut(&id) else {
            return;
        };
        match core::mem::replace(&mut pending.blocked_on, blocked_on) {
            Some(before) => self.by_dependency.remove(&(before, id)),
            None => self.ready.remove(&id),
        };
        match blocked_on {
            Some(dot) => self.by_dependency.insert((dot, id)),
            None => self.ready.insert(id),
        };
    }

    /// Adjusts the number of transactions of a peer by `change`.
    fn adjust_count(&mut self, from: Option<Peer>, change: isize) {
        let before = self.sender_counts.get(&from).copied().unwrap_or(0);
        let after = before.saturating_add_signed(change);
        self.senders_by_count.remove(&(before, from));
        if after == 0 {
            self.sender_counts.remove(&from);
        } else {
            self.sender_counts.insert(from, after);
            self.senders_by_count.insert((after, from));
        }
    }

    fn remove(&mut self, id: &TxnId) -> Option<Txn> {
        let pending = self.txns.remove(id)?;
        match pending.blocked_on {
            Some(dot) => self.by_dependency.remove(&(dot, *id)),
            None => self.ready.remove(id),
        };
        self.by_age.remove(&(pending.since, *id));
        self.by_sender.remove(&(pending.from, pending.since, *id));
        self.adjust_count(pending.from, -1);
        self.bytes -= pending.bytes;
        Some(pending.txn)
    }
}

/// Whether the transaction directly continues its author's events and all its dependencies are
/// applied.
pub(super) fn is_ready(txn: &Txn, applied: &VersionVector) -> bool {
    missing_dependency(txn, applied).is_none()
}

/// Returns an event that must be applied before the transaction, or `None` if it is ready.
fn missing_dependency(txn: &Txn, applied: &VersionVector) -> Option<Dot> {
    let (before, n) = (txn.first - 1, applied.get(&txn.author));
    if n > before {
        // Another transaction with some of its dots was applied. This one can only be dropped, once
        // all its dots are covered.
        return Some(txn.last());
    }
    let previous = (n < before).then(|| Dot::new(txn.author, before));
    previous.or_else(|| txn.deps.iter().map(|dep| dep.dot).find(|dot| !applied.covers(dot)))
}
