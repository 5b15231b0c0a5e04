//! Fetches values that the disk has lost from peers.
//!
//! Every session requests them along with everything else. This file schedules the sessions that
//! are opened only for lost values: one with each peer when a loss is detected, then one peer at a
//! time with exponential backoff. If a failing disk loses the fetched values again, the new losses
//! wait for the next retry, so that peers are not kept busy.

use core::{mem, time::Duration};

use crate::{
    id::{Dot, Peer},
    ordered::OrderedSet,
    replica::{Replica, peers::sync_state::backoff},
    time::Timestamp,
};

/// How many lost values a session requests at most, and how many deferred ones.
pub(in crate::replica) const REQUESTED_VALUES_MAX: usize = 2_048;

/// The first pause between two requests.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The schedule of the requests for lost values.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct MissingValues {
    /// When to ask the next peer, and the number of requests since all peers were asked.
    pub(in crate::replica) retry_at: Option<Timestamp>,
    attempts: u32,
    /// Whether more values were lost since all peers were asked.
    has_new_losses: bool,
}

impl Replica {
    /// Requests lost values from all peers. `except` is a peer that needs no session.
    pub(in crate::replica) fn on_values_lost(&mut self, except: Option<Peer>, now: Timestamp) {
        if self.fetcher.lost.retry_at.is_some() {
            self.fetcher.lost.has_new_losses = true;
            return;
        }
        self.request_lost(except, now);
    }

    /// Requests lost values again: from all peers if more were lost, else from a random one.
    pub(in crate::replica) fn retry_lost(&mut self, now: Timestamp) {
        self.fetcher.lost.retry_at = None;
        if self.store.lost().is_empty() {
            return;
        }
        if mem::take(&mut self.fetcher.lost.has_new_losses) {
            self.request_lost(None, now);
            return;
        }
        self.fetcher.lost.attempts += 1;
        self.fetcher.lost.retry_at = Some(now + backoff(RETRY_DELAY, self.fetcher.lost.attempts));
        self.request_session(None, now);
    }

    /// Returns the lost values that one session requests, up to [`REQUESTED_VALUES_MAX`].
    pub(in crate::replica) fn lost_values(&self) -> OrderedSet<Dot> {
        self.store.lost().iter().take(REQUESTED_VALUES_MAX).copied().collect()
    }

    fn request_lost(&mut self, except: Option<Peer>, now: Timestamp) {
        (self.fetcher.lost.retry_at, self.fetcher.lost.attempts) = (Some(now + RETRY_DELAY), 0);
        for (peer, link) in &mut self.links {
            link.wants_session |= Some(*peer) != except;
        }
        self.open_sessions(now);
    }
}
