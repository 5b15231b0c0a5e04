//! Decides whether the events of others may enter the store. Gossip, sessions, mailboxes and
//! imports all pass [`Replica::accept`].
//!
//! Every version vector names each author for ever, so useless authors cost all members memory and
//! time. A session or a transaction can name any number of them for 19 bytes each. Therefore one
//! peer may bring at most a tenth of the free author slots per hour. So some slots are always left
//! for members that write.
//!
//! The quota accumulates while a peer keeps trying. If an honest member accepted authors from
//! several hostile ones, it can pass them on within hours, and the two replicas do not differ for
//! ever.

use core::time::Duration;

use super::recent_hashes::RecentHashes;
use crate::{
    causality::{Frontier, Txn, VersionVector},
    id::Peer,
    ordered::OrderedMap,
    replica::Replica,
    sync::{Delta, STAGED_EVENT_BYTES, SessionError},
    time::Timestamp,
    wire::EventRecord,
};

/// One peer may use one in this many of the free author slots per [`PERIOD`].
const QUOTA_DIVISOR: usize = 10;

const PERIOD: Duration = Duration::from_hours(1);

/// A replica that knows at most this many authors beside its own is new to the store. It accepts
/// all authors that its first session brings, but leaves one slot in [`RESERVE_DIVISOR`] free.
const NEWCOMER_AUTHORS_MAX: usize = 16;

/// One in this many author slots is never used by a newcomer's first session.
const RESERVE_DIVISOR: usize = 100;

/// The rate limits of the peers that brought new authors lately. All gossip shares one limit,
/// because honest members forward it.
#[derive(Debug, Default)]
pub(in crate::replica) struct Acceptance {
    quotas: OrderedMap<Option<Peer>, Quota>,
    /// The hashes of the latest transactions, to detect equivocation.
    pub(in crate::replica) recent_hashes: RecentHashes,
}

#[derive(Debug)]
struct Quota {
    since: Timestamp,
    last_tried: Timestamp,
    /// How many authors were accepted since then.
    accepted: usize,
}

impl Quota {
    fn new(now: Timestamp) -> Self {
        Self {
            since: now,
            last_tried: now,
            accepted: 0,
        }
    }

    /// Returns how many authors the peer may have brought by now, if `free` slots are free.
    fn allowed(&self, free: usize) -> usize {
        let hours = self.last_tried.0.saturating_sub(self.since.0) / PERIOD.as_millis() as u64;
        // The slots that the peer has used were free at the start.
        let hourly = ((free + self.accepted) / QUOTA_DIVISOR).max(1);
        hourly.saturating_mul(1 + usize::try_from(hours).unwrap_or(usize::MAX))
    }
}

/// Events that are about to be applied.
#[derive(Clone, Copy)]
pub(in crate::replica) enum Arrival<'a> {
    /// A transaction whose dependencies are visible.
    Gossip(&'a Txn),
    /// All that a session with a member, a pack or a file has brought.
    Session(Peer, &'a Delta),
}

impl Replica {
    /// Checks events against all bounds.
    ///
    /// # Errors
    /// The first bound that they exceed. The caller must then apply none of them.
    pub(in crate::replica) fn accept(&mut self, arrival: Arrival<'_>, now: Timestamp) -> Result<(), SessionError> {
        self.accept_size(arrival)?;
        match arrival {
            Arrival::Gossip(txn) => self.accept_txn(txn, now),
            Arrival::Session(peer, delta) => {
                let ours = self.store.vector();
                let new = delta
                    .vector
                    .beyond(ours)
                    .filter(|(author, _)| ours.get(author) == 0)
                    .count();
                self.accept_frontier(delta)?;
                self.accept_authors(Some(peer), new, now)
            }
        }
    }

    /// Checks [`Config::capacity`](crate::replica::Config::capacity). Deferred values count, too.
    fn accept_size(&self, arrival: Arrival<'_>) -> Result<(), SessionError> {
        let Some(capacity) = self.config.capacity else {
            return Ok(());
        };
        let added = match arrival {
            Arrival::Gossip(txn) => txn.memory_bytes(),
            Arrival::Session(_, delta) => {
                let frames = delta.events.iter().chain(delta.resumed.iter().map(|frame| &**frame));
                frames.flatten().fold(0_usize, |sum, event| match event {
                    EventRecord::Live(entry) => {
                        sum.saturating_add(STAGED_EVENT_BYTES + entry.key.len() + entry.value.len())
                    }
                    _ => sum,
                })
            }
        };
        match added.saturating_add(self.store.size() as usize) {
            bytes if bytes > capacity && added > 0 => Err(SessionError::StageFull { bytes }),
            _ => Ok(()),
        }
    }

    fn accept_txn(&mut self, txn: &Txn, now: Timestamp) -> Result<(), SessionError> {
        let is_new = self.store.vector().get(&txn.author) == 0;
        self.accept_authors(None, usize::from(is_new), now)?;
        let frontier = self.store.frontier();
        if frontier.tips().len() >= self.config.tips_max && !frontier.is_continued_by(txn) {
            // The frontier is full. A join event will shorten it soon, and then a session brings
            // the transaction.
            return Err(SessionError::TooManyTips);
        }
        // An author can only supersede events that it has applied. These are dependencies of the
        // transaction, and so they are visible here. An honest replica never makes a transaction
        // that violates this. Applying one would give different results on different replicas.
        let removed = txn.events.iter().flat_map(|event| &event.removes);
        if let Some(dot) = removed.into_iter().find(|dot| !self.store.vector().covers(dot)) {
            return Err(SessionError::UnexpectedEvent(*dot));
        }
        Ok(())
    }

    /// Checks that the merged frontier stays within
    /// [`Config::tips_max`](crate::replica::Config::tips_max).
    fn accept_frontier(&self, delta: &Delta) -> Result<(), SessionError> {
        let (vector, own, max) = (self.store.vector(), self.store.frontier(), self.config.tips_max);
        if own.tips().len() + delta.frontier.tips().len() <= max {
            return Ok(());
        }
        let joined = |mut frontier: Frontier, theirs: &VersionVector| {
            frontier.merge(vector, &delta.frontier, theirs);
            frontier.tips().len()
        };
        // A frontier that exceeds the maximum already may stay as long as it is, until it is
        // joined.
        if joined(own.clone(), &delta.vector) > max.max(own.tips().len()) {
            return Err(SessionError::TooManyTips);
        }
        Ok(())
    }

    /// Charges `new` authors to the rate limit of a peer. `None` stands for gossip.
    fn accept_authors(&mut self, peer: Option<Peer>, new: usize, now: Timestamp) -> Result<(), SessionError> {
        if new == 0 {
            return Ok(());
        }
        let known = self.store.vector().len();
        let max = self.config.authors_max;
        let free = max.saturating_sub(known);
        let quotas = &mut self.acceptance.quotas;
        quotas.retain(|_, quota| now < quota.last_tried + PERIOD);
        let others = known.saturating_sub(self.store.own_authors().len());
        if peer.is_some() && others <= NEWCOMER_AUTHORS_MAX && new <= free.saturating_sub(max / RESERVE_DIVISOR) {
            return Ok(());
        }
        let quota = quotas.entry(peer).or_insert_with(|| Quota::new(now));
        quota.last_tried = now;
        if new > free || quota.accepted + new > quota.allowed(free) {
            return Err(SessionError::TooManyAuthors);
        }
        quota.accepted += new;
        Ok(())
    }

    /// Whether the store has no slot for another author.
    pub(in crate::replica) fn is_out_of_authors(&self) -> bool {
        self.store.vector().len() >= self.config.authors_max
    }
}
