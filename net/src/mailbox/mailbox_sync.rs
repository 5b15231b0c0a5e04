//! The task that keeps all copies up to date, and chooses the relays for them.

use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

use futures::StreamExt as _;
use gossipstore_core::{id::Dot, membership::Secret, replica::Input, time::Timestamp};
use rand::{SeedableRng as _, rngs::SmallRng};

use super::{
    HttpClient, HttpError, Referrals,
    client::{Client, Relay},
    relay_copy::{Located, RelayCopy},
    schedule::Step,
};
use crate::{
    replica::{
        SharedReplica,
        events::{Events, WatchedPrefixes},
    },
    runtime::{random::random_bytes, timer::Timer},
    status::{RelayState, RelayStatus},
    transport::address::{self, RelayAddress},
};

/// How many relays of the options keep a copy. With two, one of them may lose it.
const COPIES: usize = 2;

/// The most further relays that clusters may name: twice as many as one answer has.
const REFERRED_MAX: usize = 8;

pub(super) struct MailboxSync {
    store: Arc<SharedReplica>,
    secret: Secret,
    http: Arc<dyn HttpClient>,
    referrals: Referrals,
    events: Events,
    /// The status of the relays when it was last read.
    relays: Vec<RelayStatus>,
    /// The number of relays in the options.
    configured_count: usize,
    /// The relays that clusters have named. All of them keep a copy.
    referred: Vec<RelayAddress>,
    copies: Vec<RelayCopy>,
    /// The last own event that the schedules know of.
    last_event: Option<Dot>,
    /// The last value of [`Input::Mailbox`].
    is_reachable: bool,
    is_flush_requested: bool,
    is_stopped: bool,
    rng: SmallRng,
    timer: Timer,
    waker: Waker,
}

impl MailboxSync {
    pub(super) fn new(
        store: Arc<SharedReplica>,
        secret: Secret,
        http: Arc<dyn HttpClient>,
        referrals: Referrals,
    ) -> Self {
        let relays = store.relays();
        let mut sync = Self {
            events: store.subscribe(Some(WatchedPrefixes::default())),
            store,
            secret,
            http,
            referrals,
            configured_count: relays.len(),
            relays,
            referred: Vec::new(),
            copies: Vec::new(),
            last_event: None,
            is_reachable: false,
            is_flush_requested: false,
            is_stopped: false,
            // Only the lengths of pauses depend on it.
            rng: SmallRng::from_seed(random_bytes().unwrap_or_default()),
            timer: Timer::default(),
            waker: Waker::noop().clone(),
        };
        sync.choose_relays(sync.store.now());
        sync
    }

    /// Does everything that is due. Ready when the store is closed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.waker.clone_from(cx.waker());
        loop {
            // Events only wake this task, which then looks at the state itself.
            while let Poll::Ready(Some(_)) = self.events.poll_next_unpin(cx) {}
            self.events.take_unwatched();
            if self.store.is_closing() {
                self.copies.clear();
                return Poll::Ready(());
            }
            let now = self.store.now();
            let relays = self.store.relays();
            if relays != self.relays {
                self.relays = relays;
                self.choose_relays(now);
            }
            if self.is_stopped {
                return Poll::Pending;
            }
            self.schedule_uploads(now);
            if self.poll_steps(cx, now).is_ready() {
                continue;
            }
            self.timer
                .set(self.copies.iter().filter_map(RelayCopy::poll_timeout).min(), now);
            if self.timer.poll(cx).is_pending() {
                return Poll::Pending;
            }
        }
    }

    /// Uploads the missing events at once.
    pub(super) fn request_flush(&mut self) {
        self.is_flush_requested = true;
        self.waker.wake_by_ref();
    }

    pub(super) fn last_requests(&mut self) -> Vec<(String, Vec<u8>)> {
        let now = self.store.now();
        self.waker.wake_by_ref();
        self.copies
            .iter_mut()
            .filter_map(|copy| copy.last_request(now))
            .collect()
    }

    /// Ends all uploads. Returns the access to each mailbox.
    pub(super) fn stop(&mut self) -> Vec<Result<Client, HttpError>> {
        self.is_stopped = true;
        let stop = |copy: &mut RelayCopy| {
            copy.reconnect(copy.client.clone(), self.store.now());
            let unreachable = || HttpError::no_response(format!("the relay {} is not connected", copy.relay));
            copy.client.clone().ok_or_else(unreachable)
        };
        let clients = self.copies.iter_mut().map(stop).collect();
        self.report();
        clients
    }

    /// Updates the list of copies after the relays have changed.
    fn choose_relays(&mut self, now: Timestamp) {
        let may_have_mailbox = |relay: &&RelayStatus| relay.services.is_none_or(|services| services.has_mailboxes);
        let mut chosen = 0;
        let configured = self
            .relays
            .iter()
            .take(self.configured_count)
            .filter(may_have_mailbox)
            .take_while(|relay| {
                let needs_more = chosen < COPIES;
                // The next relay stands in for one that has never answered.
                chosen += usize::from(relay.services.is_some() || relay.error.is_none());
                needs_more
            });
        let referred = self.referred.iter().map(|relay| &relay.text);
        let mut before = std::mem::take(&mut self.copies);
        let mut has_lost_relay = false;
        for address in configured.map(|relay| &relay.address).chain(referred) {
            let status = find(&self.relays, address);
            if !status.as_ref().is_none_or(may_have_mailbox) || self.copies.iter().any(|copy| copy.relay == *address) {
                continue;
            }
            let known = before.iter().position(|copy| copy.relay == *address);
            let mut copy = known.map_or_else(|| RelayCopy::new(address.clone()), |index| before.swap_remove(index));
            let relay = status.and_then(Relay::new);
            if relay.as_ref() != copy.client.as_ref().map(|client| &client.relay) {
                has_lost_relay |= relay.is_none();
                let client = relay.map(|relay| Client {
                    store: Arc::clone(&self.store),
                    secret: self.secret.clone(),
                    http: Arc::clone(&self.http),
                    relay,
                    line: Arc::default(),
                    visits: Arc::default(),
                });
                copy.reconnect(client, now);
            }
            self.copies.push(copy);
        }
        if has_lost_relay {
            // A cluster names a replacement.
            self.copies
                .iter_mut()
                .for_each(|copy| copy.schedule.request(Step::Locate, now));
        }
        let clients = self.copies.iter().filter_map(|copy| copy.client.clone());
        self.store
            .set_file_mailboxes(clients.map(Client::into_file_mailbox).collect());
        self.report();
    }

    /// Adds the relays that a cluster has named, and drops failed ones that it no longer names.
    fn add_referred(&mut self, from_url: &str, located: Located, now: Timestamp) {
        let has_failed = |relay: &RelayStatus| relay.state != RelayState::Connected && relay.error.is_some();
        self.referred
            .retain(|relay| located.contains(relay) || !find(&self.relays, &relay.text).is_some_and(has_failed));
        for mut relay in located {
            // The options may name the same relay, also by another address.
            let mut configured = self.relays.iter().take(self.configured_count);
            if let Some(same) = configured.find(|known| known.peer == relay.peer || known.address == relay.text) {
                relay = address::parse_one(&same.address).unwrap_or(relay);
            } else if !self.referrals.allows(from_url, &relay) {
                tracing::warn!(
                    relay = relay.text,
                    "a cluster has named a relay that is not among the referrals"
                );
                self.store.count_refusals(|refused| refused.referrals += 1);
                continue;
            }
            if self.referred.len() < REFERRED_MAX && self.referred.iter().all(|other| other.text != relay.text) {
                self.referred.push(relay);
            }
        }
        self.store.set_referred(self.referred.clone());
        self.choose_relays(now);
    }

    /// Tells each schedule about the events that its mailbox lacks.
    fn schedule_uploads(&mut self, now: Timestamp) {
        let is_flush_requested = std::mem::take(&mut self.is_flush_requested);
        let is_alone = !self.store.has_peers();
        self.store.read(|replica| {
            let has_written = std::mem::replace(&mut self.last_event, replica.last_event()) != self.last_event;
            for RelayCopy { stored, schedule, .. } in &mut self.copies {
                let Some(stored) = stored else { continue };
                let is_missing_own = self.last_event.is_some_and(|dot| !stored.covers(&dot));
                if !is_missing_own && stored.dominates(replica.vector()) {
                    continue;
                }
                if is_flush_requested {
                    schedule.request(Step::Upload, now);
                } else if has_written {
                    schedule.on_local_write(now);
                } else if !is_missing_own {
                    schedule.on_remote_write(is_alone, now, &mut self.rng);
                }
            }
        });
    }

    /// Begins and continues the steps of all copies. Ready when one has ended.
    fn poll_steps(&mut self, cx: &mut Context<'_>, now: Timestamp) -> Poll<()> {
        for copy in &mut self.copies {
            copy.start_step(now);
            if let Poll::Ready(located) = copy.poll(cx, now, &mut self.rng) {
                match copy.client.as_ref().filter(|_| !located.is_empty()) {
                    Some(client) => {
                        let from_url = client.relay.url.clone();
                        self.add_referred(&from_url, located, now);
                    }
                    None => self.report(),
                }
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }

    /// Tells the replica and the status about the copies.
    fn report(&mut self) {
        let is_reachable = self.copies.iter().any(RelayCopy::accepts_uploads);
        if std::mem::replace(&mut self.is_reachable, is_reachable) != is_reachable {
            // This fails only if the store is closed.
            let _ = self.store.try_feed(Input::Mailbox { is_reachable });
        }
        let copies = self.copies.iter().filter(|_| !self.is_stopped);
        let error = |copy: &RelayCopy| find(&self.relays, &copy.relay)?.error.as_ref();
        self.store
            .set_mailbox_status(copies.map(|copy| copy.report(error(copy))).collect());
    }
}

fn find<'a>(relays: &'a [RelayStatus], address: &str) -> Option<&'a RelayStatus> {
    relays.iter().find(|relay| relay.address == address)
}
