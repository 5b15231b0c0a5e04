//! Fetches deferred values: decides when to request them, and from which peer (PROTOCOL.md, section
//! 3).
//!
//! A store may be larger than memory. So in a first synchronisation, the keys become visible before
//! most of their values have arrived. The values are fetched afterwards, one *window* at a time, in
//! the order of their keys, so that each page on the disk is written only once. A window starts
//! when the disk has caught up with the previous one (backpressure).
//!
//! Each complete value is stored at once. So an interrupted session loses nothing, and a reopened
//! replica continues where it was. Values that a reader waits for are fetched first.

use alloc::vec::Vec;
use core::time::Duration;

use super::missing_values::{MissingValues, REQUESTED_VALUES_MAX};
use crate::{
    causality::{Key, Value},
    id::{Dot, Peer},
    ordered::OrderedSet,
    replica::{Event, Output, Replica, peers::sync_state::backoff},
    store::{Batch, Origin},
    sync::{Incoming, Progress},
    time::Timestamp,
};

/// A window holds one in this many parts of
/// [`Config::value_bytes_max`](crate::replica::Config::value_bytes_max).
const WINDOWS: usize = 4;

/// How many keys are searched for deferred values in one turn. That takes about a millisecond.
const SCAN_KEYS_MAX: usize = 10_000;

/// The first pause after no peer had any of the values.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// How long to wait for a disk that does not confirm any write.
pub(in crate::replica) const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// The values that are being fetched, and the peers to fetch them from.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct ValueFetcher {
    /// The requests for values that the disk has lost.
    pub(in crate::replica) lost: MissingValues,
    /// Values that readers wait for.
    urgent: OrderedSet<Dot>,
    /// The window that is being fetched, and the key after which to search for the next window. The
    /// key is `None` at the start, and after the last key.
    window: OrderedSet<Dot>,
    cursor: Option<Key>,
    /// The values of the cursor's key that did not fit into the window. They come next. Otherwise a
    /// value that nobody has would keep them out of every later window, too.
    overflow: OrderedSet<Dot>,
    /// The peer that brought values last, and the peers that lack the rest of the window.
    last_source: Option<Peer>,
    tried: OrderedSet<Peer>,
    /// Whether a peer has connected or brought values since the search last restarted. If so, the
    /// other windows are worth trying.
    has_new_source: bool,
    /// When to continue, and how many times in a row no peer had any values.
    pub(in crate::replica) retry_at: Option<Timestamp>,
    failed_rounds: u32,
    /// Whether the last session has failed, so that its peer may still have the values.
    has_failed: bool,
}

impl Replica {
    /// Whether a reader waits for the value of this entry and a peer may have it.
    pub fn is_requested(&self, dot: &Dot) -> bool {
        self.fetcher.urgent.contains(dot) && self.store.is_missing(dot)
    }

    /// Whether deferred values are being fetched, or requested from peers.
    pub fn is_fetching(&self) -> bool {
        self.store.deferred_count() > 0 && self.has_sources() && self.fetcher.failed_rounds == 0
    }

    /// Whether missing values may still arrive soon, so that this replica is no complete copy yet.
    /// A lost value counts until all linked peers were asked for it. After that it must not keep
    /// the members from being in sync.
    pub(in crate::replica) fn is_incomplete(&self) -> bool {
        self.awaits_values() || self.is_fetching() || self.fetcher.has_failed && self.store.deferred_count() > 0
    }

    /// Requests the values that a reader waits for, before all others.
    pub(in crate::replica) fn await_values(&mut self, dots: &[Dot], now: Timestamp) {
        let missing = dots.iter().filter(|dot| self.store.is_missing(dot)).copied();
        let missing: Vec<Dot> = missing.collect();
        if missing.is_empty() || !self.has_sources() {
            return;
        }
        // Continue with the window after these keys: a reader most likely reads the following ones
        // next.
        let last = missing.iter().filter_map(|dot| self.store.key_of(dot)).max();
        self.fetcher.cursor = last.map(Into::into);
        self.fetcher.window.clear();
        self.fetcher.urgent.extend(missing);
        self.fetcher.tried.clear();
        self.fetch(now);
    }

    /// Returns the deferred values that a new session requests, in addition to the lost ones.
    pub(in crate::replica) fn next_deferred_values(&mut self, now: Timestamp) -> OrderedSet<Dot> {
        let in_flight = self.values_in_flight();
        if !self.fetcher.urgent.is_empty() {
            let urgent = self.fetcher.urgent.difference(&in_flight);
            let urgent = urgent.filter(|dot| self.store.is_missing(dot));
            return urgent.take(REQUESTED_VALUES_MAX).copied().collect();
        }
        if !in_flight.is_empty() || self.is_disk_behind(now) {
            return OrderedSet::new();
        }
        self.advance_window();
        self.fetcher.window.clone()
    }

    /// Whether a peer is connected that answers sessions.
    pub fn has_sources(&self) -> bool {
        self.links.values().any(|link| link.is_source())
    }

    /// Returns the values that open sessions have requested.
    fn values_in_flight(&self) -> OrderedSet<Dot> {
        let incoming = self.links.values().filter_map(|link| link.incoming.as_ref());
        incoming.flat_map(Incoming::missing).copied().collect()
    }

    /// Searches for the next window, once the current one is complete.
    fn advance_window(&mut self) {
        let (store, bytes_max) = (&self.store, self.config.value_bytes_max / WINDOWS);
        let ValueFetcher {
            window,
            cursor,
            overflow,
            tried,
            has_new_source,
            ..
        } = &mut self.fetcher;
        window.retain(|dot| store.is_deferred(dot));
        if !window.is_empty() || store.deferred_count() == 0 {
            return;
        }
        tried.clear();
        while let Some(dot) = overflow.pop_first() {
            if store.is_deferred(&dot) {
                window.insert(dot);
                return;
            }
        }
        let mut bytes = 0;
        // After the last key, continue with the first.
        for _ in 0..2 {
            *cursor = store.scan_deferred(cursor.as_deref(), SCAN_KEYS_MAX, |dot| {
                bytes += store.evicted_len(&dot).unwrap_or(0);
                if window.is_empty() || bytes <= bytes_max {
                    window.insert(dot);
                } else {
                    overflow.insert(dot);
                }
                window.len() < REQUESTED_VALUES_MAX && bytes < bytes_max
            });
            *has_new_source &= cursor.is_some();
            if !window.is_empty() || cursor.is_some() {
                return;
            }
        }
    }

    /// Continues to fetch values, if there are any to fetch and no session does it already.
    pub(in crate::replica) fn fetch(&mut self, now: Timestamp) {
        self.fetcher.retry_at = None;
        let is_urgent = self.fetcher.urgent.iter().any(|dot| self.store.is_missing(dot));
        if !is_urgent {
            self.fetcher.urgent.clear();
        }
        if !self.has_sources() || self.store.deferred_count() == 0 && !is_urgent {
            self.fetcher = ValueFetcher {
                lost: core::mem::take(&mut self.fetcher.lost),
                ..ValueFetcher::default()
            };
            return;
        }
        if self.next_deferred_values(now).is_empty() {
            self.fetcher.retry_at = if !self.values_in_flight().is_empty() {
                None
            } else if self.is_disk_behind(now) {
                Some(now + DISK_TIMEOUT)
            } else {
                // The search has not reached the last key yet.
                Some(now)
            };
            return;
        }
        let Some(peer) = self.next_source() else {
            self.on_sources_exhausted(is_urgent, now);
            return;
        };
        if is_urgent && let Some(link) = self.links.get_mut(&peer) {
            // Interrupt a session that only fetches values. Those it has brought are stored
            // already.
            let interrupted = link.incoming.take_if(|incoming| incoming.fetches_only());
            if interrupted.is_some() {
                link.audit.on_interrupted();
            }
            self.keep_stage(interrupted, now);
        }
        self.request_session(Some(peer), now);
    }

    /// Handles the case that no connected peer has the values. Readers stop waiting. The search
    /// continues with other windows, or later with exponential backoff.
    fn on_sources_exhausted(&mut self, is_urgent: bool, now: Timestamp) {
        self.fetcher.urgent.clear();
        self.fetcher.tried.clear();
        if !is_urgent {
            self.fetcher.window.clear();
        }
        let delay = match is_urgent || self.fetcher.has_new_source {
            true => Duration::ZERO,
            false => {
                self.fetcher.failed_rounds += 1;
                self.report_if_complete(now);
                backoff(RETRY_DELAY, self.fetcher.failed_rounds - 1)
            }
        };
        self.fetcher.retry_at = Some(now + delay);
    }

    /// Returns the peer to ask next: the one that brought values last, else preferably one that
    /// misses none itself and has no open session.
    fn next_source(&self) -> Option<Peer> {
        let ValueFetcher { last_source, tried, .. } = &self.fetcher;
        let untried = self
            .links
            .iter()
            .filter(|(peer, link)| !tried.contains(peer) && link.is_source());
        let best = untried.min_by_key(|(peer, link)| {
            (
                *last_source != Some(**peer),
                link.is_incomplete,
                link.incoming.is_some(),
            )
        });
        best.map(|(peer, _)| *peer)
    }

    /// Continues with the next tick if fetching has waited for the disk, and that has caught up.
    pub(in crate::replica) fn resume_fetch(&mut self, now: Timestamp) {
        if self.fetcher.failed_rounds == 0 && !self.is_disk_behind(now) {
            self.fetcher.retry_at = self.fetcher.retry_at.map(|_| now);
        }
    }

    /// Restarts the search because a peer may have values that the others lack.
    pub(in crate::replica) fn reset_fetch_backoff(&mut self) {
        self.fetcher.has_new_source = true;
        self.fetcher.failed_rounds = 0;
    }

    /// Evaluates a session after its end: how many deferred values it requested, and how many it
    /// brought.
    pub(in crate::replica) fn on_fetch_done(
        &mut self,
        peer: Peer,
        (requested, fetched): (usize, usize),
        now: Timestamp,
    ) {
        self.fetcher.has_failed = false;
        if fetched < requested {
            self.fetcher.tried.insert(peer);
        }
        if fetched > 0 {
            self.fetcher.last_source = Some(peer);
            self.reset_fetch_backoff();
        } else if requested > 0 && requested >= self.store.deferred_count() && self.is_complete_copy(peer) {
            // Its disk has lost them.
            self.give_up_values(now);
        }
    }

    /// Returns whether a peer has the same events, and does not wait for values itself.
    fn is_complete_copy(&self, peer: Peer) -> bool {
        let link = self.links.get(&peer).filter(|link| !link.is_incomplete);
        link.and_then(|link| link.agreement.digests())
            .is_some_and(|(vector, _)| vector == self.digest())
    }

    /// After a failed session, prefers other peers.
    pub(in crate::replica) fn on_fetch_failed(&mut self, peer: Peer) {
        self.fetcher.tried.insert(peer);
        self.fetcher.has_new_source = false;
        self.fetcher.has_failed = true;
    }

    /// Stores the values that a session has fetched.
    pub(in crate::replica) fn store_fetched(&mut self, peer: Peer, values: Vec<(Dot, Value)>, now: Timestamp) {
        // Lost values come in the same session, but do not count as progress: a failing disk may
        // lose them again at once.
        let ValueFetcher { urgent, window, .. } = &self.fetcher;
        let mut requested: Vec<Dot> = values.iter().map(|(dot, _)| *dot).collect();
        requested.retain(|dot| (urgent.contains(dot) || window.contains(dot)) && self.store.is_missing(dot));
        if !self.store_values(values, now) {
            return;
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.values_fetched += requested.iter().filter(|dot| !self.store.is_missing(dot)).count();
        }
        self.on_step_received(Some(peer), now);
        let remaining = self.store.deferred_count() as u64;
        let expected = (self.store.len() as u64).max(remaining);
        let done = expected - remaining;
        self.report_progress(peer, 0, Some(Progress { done, expected }));
    }

    /// Stores the values that live entries miss. Returns whether there were any.
    pub(in crate::replica) fn store_values(&mut self, values: Vec<(Dot, Value)>, now: Timestamp) -> bool {
        if values.is_empty() {
            return false;
        }
        let mut edit = self.store.edit();
        for (dot, value) in values {
            edit.restore_value(&dot, value);
        }
        let (batch, changes) = edit.finish(Origin::Remote);
        if batch.is_empty() {
            return false;
        }
        self.on_values_restored(&batch, now);
        self.report_changes(changes);
        self.persist(batch);
        self.durability.mark_changed();
        true
    }

    /// Updates the sets of missing values after some have arrived.
    pub(in crate::replica) fn on_values_restored(&mut self, batch: &Batch, now: Timestamp) {
        for entry in &batch.restored {
            self.fetcher.urgent.remove(&entry.dot);
        }
        if !batch.restored.is_empty() {
            self.report_if_complete(now);
        }
    }

    /// Records whether a peer misses values itself, or has not stored its changes.
    pub(in crate::replica) fn set_incomplete(&mut self, peer: Peer, is_incomplete: bool, now: Timestamp) {
        if let Some(link) = self.links.get_mut(&peer)
            && link.is_incomplete != is_incomplete
        {
            link.is_incomplete = is_incomplete;
            self.outputs.push_back(Output::Emit(Event::SyncChanged { peer }));
            if !is_incomplete && self.store.deferred_count() > 0 {
                self.fetcher.tried.remove(&peer);
                // For a lost value, that would make this replica incomplete again. Two replicas
                // that lack it would then restart each other's search without end.
                if self.awaits_values() {
                    self.reset_fetch_backoff();
                }
                self.fetch(now);
            }
        }
    }

    /// Notifies callers and peers if no values are to come, so that this replica counts as in sync.
    pub(in crate::replica) fn report_if_complete(&mut self, now: Timestamp) {
        if self.is_incomplete() {
            return;
        }
        for (peer, link) in &self.links {
            if link.agreement.is_equal() {
                self.outputs.push_back(Output::Emit(Event::SyncChanged { peer: *peer }));
            }
        }
        if !self.links.is_empty() {
            self.sessions
                .digest_due_at
                .get_or_insert(now + self.config.digest_delay);
        }
    }
}
