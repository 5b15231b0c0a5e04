//! The task that keeps all copies up to date, and chooses the relays for them.

use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use gossipstore_core::{
    id::Dot,
    membership::{LogDigest, Names, Role, Ticket},
    replica::Input,
    roster::Access,
    time::Timestamp,
};
use rand::{SeedableRng as _, rngs::SmallRng};

use super::{
    HttpClient, HttpError, Referrals,
    client::{Client, Relay},
    relay_copy::{Located, RelayCopy},
    schedule::Step,
    visitor,
};
use crate::{
    options::Token,
    replica::{
        SharedReplica,
        events::{Events, WatchedPrefixes},
    },
    runtime::{pace::Pace, timer::Timer},
    status::{RelayState, RelayStatus},
    storage::Pending,
    transport::address::{self, RelayAddress},
};

/// How many relays of the options keep a copy. With two, one of them may lose it.
const COPIES: usize = 2;

/// The most further relays that clusters may name: twice as many as one answer has.
const REFERRED_MAX: usize = 8;

pub(super) struct MailboxSync {
    store: Arc<SharedReplica>,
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
    /// For a visitor, the tasks that reach the relays.
    visitor: Option<FuturesUnordered<Pending<Option<()>>>>,
    /// The values of `Roster::revocations` and `Roster::is_writer` that the copies know of.
    revocations: u64,
    is_writer: bool,
    /// The invitation with which the copies were connected.
    ticket: Option<Ticket>,
    /// The value of `Roster::is_signed_out` with which they were connected.
    is_signed_out: bool,
    /// The token that the schedules know of.
    token: Option<Token>,
    /// The last value of `Roster::set_awaiting_relay`.
    is_awaiting_relay: bool,
    /// The last own event that the schedules know of.
    last_event: Option<Dot>,
    /// The last value of [`Input::Mailbox`].
    is_reachable: bool,
    is_flush_requested: bool,
    erasure: Option<Erasure>,
    rng: SmallRng,
    timer: Timer,
    waker: Waker,
}

/// A deletion of the mailboxes. Nothing is uploaded from its start until there is something new.
struct Erasure {
    began_at: Progress,
    has_ended: bool,
}

/// The last own event, and the log.
#[derive(PartialEq, Eq)]
struct Progress(Option<Dot>, LogDigest);

impl Progress {
    fn of(store: &SharedReplica) -> Self {
        store.read_with_roster(|replica, roster, _| Self(replica.last_event(), roster.log().rights_digest()))
    }
}

impl MailboxSync {
    pub(super) fn new(store: Arc<SharedReplica>, http: Arc<dyn HttpClient>, referrals: Referrals) -> Self {
        let relays = store.relays();
        let is_visitor = store.read_roster(|roster, _| roster.is_visitor());
        let mut sync = Self {
            visitor: is_visitor.then(FuturesUnordered::new),
            ticket: store.read_roster(|roster, _| roster.membership().ticket.clone()),
            is_signed_out: store.read_roster(|roster, _| roster.is_signed_out()),
            token: None,
            revocations: 0,
            is_writer: store.read_roster(|roster, _| roster.is_writer()),
            is_awaiting_relay: false,
            events: store.subscribe(Some(WatchedPrefixes::default())),
            http,
            referrals,
            configured_count: store.configured_relay_count(),
            relays,
            referred: Vec::new(),
            copies: Vec::new(),
            last_event: None,
            is_reachable: false,
            is_flush_requested: false,
            erasure: None,
            // Only the lengths of pauses depend on it.
            rng: SmallRng::from_seed(store.environment().random_bytes().unwrap_or_default()),
            timer: Timer::new(store.environment()),
            store,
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
            if let Some(tasks) = &mut self.visitor {
                for position in tasks.len()..self.store.relays().len() {
                    tasks.push(Box::pin(visitor::connect(
                        Arc::clone(&self.store),
                        Arc::clone(&self.http),
                        position,
                    )));
                }
                while let Poll::Ready(Some(_)) = tasks.poll_next_unpin(cx) {}
            }
            let now = self.store.now();
            let relays = self.store.relays();
            if relays != self.relays {
                self.relays = relays;
                self.choose_relays(now);
            }
            self.poll_head_starts(cx, now);
            let progress = || Progress::of(&self.store);
            let is_over = |erasure: &mut Erasure| erasure.has_ended && erasure.began_at != progress();
            if self.erasure.take_if(is_over).is_some() {
                self.report();
            }
            self.await_logs(now);
            if self.erasure.is_some() {
                return Poll::Pending;
            }
            self.follow_roster(now);
            self.schedule_uploads(now);
            if self.poll_steps(cx, now).is_ready() {
                continue;
            }
            self.await_logs(now);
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
        // A copy would use a connection that it has just lost.
        if self.store.is_disconnected() {
            return Vec::new();
        }
        let now = self.store.now();
        self.waker.wake_by_ref();
        self.copies
            .iter_mut()
            .filter_map(|copy| copy.last_request(now))
            .collect()
    }

    /// Ends all uploads. Returns the access to each mailbox.
    pub(super) fn begin_erasure(&mut self) -> Vec<Result<Client, HttpError>> {
        self.erasure = Some(Erasure {
            began_at: Progress::of(&self.store),
            has_ended: false,
        });
        let stop = |copy: &mut RelayCopy| {
            copy.reconnect(copy.client.clone(), self.store.now());
            let unreachable = || HttpError::no_response(format!("the relay {} is not connected", copy.relay));
            copy.client.clone().ok_or_else(unreachable)
        };
        let clients = self.copies.iter_mut().map(stop).collect();
        self.report();
        clients
    }

    /// Lets the next own write or change of the log be uploaded again.
    pub(super) fn end_erasure(&mut self) {
        self.erasure.iter_mut().for_each(|erasure| erasure.has_ended = true);
        self.waker.wake_by_ref();
    }

    fn poll_head_starts(&mut self, cx: &mut Context<'_>, now: Timestamp) {
        let mut has_answer = false;
        // Only the handshake of libp2p shows that an address from a cluster is that of a relay.
        for status in self
            .relays
            .iter()
            .take(self.configured_count)
            .filter(|_| self.visitor.is_none())
        {
            if let Some(copy) = self.copies.iter_mut().find(|copy| copy.relay == status.address) {
                has_answer |= copy.head_start.poll(cx, status, &self.store, &self.http);
            }
        }
        if has_answer {
            self.choose_relays(now);
        }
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
            let mut copy = known.map_or_else(
                || RelayCopy::new(address.clone(), self.visitor.is_some()),
                |index| before.swap_remove(index),
            );
            let relay = status.and_then(|status| Relay::new(status, &self.relays).or(copy.head_start.relay(status)));
            if relay.as_ref() != copy.client.as_ref().map(|client| &client.relay) {
                has_lost_relay |= relay.is_none();
                let client = relay.map(|relay| Client::new(Arc::clone(&self.store), Arc::clone(&self.http), relay));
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
        let doors = (!self.copies.is_empty()).then(|| {
            clients
                .clone()
                .filter_map(|client| client.door_keys())
                .flatten()
                .collect()
        });
        // This fails only if the store is closed.
        let _ = self
            .store
            .update_roster(|roster, now| roster.set_relay_doors(doors, now));
        self.store
            .set_connected_mailboxes(clients.map(Client::into_connected).collect());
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
        self.store
            .update_settings(|settings| settings.referred.clone_from(&self.referred));
        self.choose_relays(now);
    }

    /// Lets new links wait while a relay may be about to report a removal.
    fn await_logs(&mut self, now: Timestamp) {
        let awaited = self
            .copies
            .iter_mut()
            .map(|copy| copy.is_awaited(now))
            .filter(|is_awaited| *is_awaited)
            .count();
        let is_awaiting = awaited > 0 && self.erasure.is_none();
        if std::mem::replace(&mut self.is_awaiting_relay, is_awaiting) != is_awaiting {
            // This fails only if the store is closed.
            let _ = self
                .store
                .update_roster(|roster, now| roster.set_awaiting_relay(is_awaiting, now));
        }
    }

    /// Tells each copy about changes of the log, of the own role and of the token.
    fn follow_roster(&mut self, now: Timestamp) {
        let (log, revocations, access) = self.store.read_roster(|roster, _| {
            (
                roster.log().digest(Names::Included),
                roster.revocations(),
                roster.access(),
            )
        });
        let is_writer = matches!(access, Access::Granted(role) if role >= Role::Writer);
        let has_revocation = std::mem::replace(&mut self.revocations, revocations) != revocations;
        let is_new_writer = !std::mem::replace(&mut self.is_writer, is_writer) && is_writer;
        let polls_often = (self.visitor.is_some()
            || matches!(
                access,
                Access::Joining | Access::Waiting | Access::Granted(Role::Reader)
            ))
            && !self.store.has_writers();
        if self.store.read_roster(|roster, _| {
            std::mem::replace(&mut self.ticket, roster.membership().ticket.clone()) != self.ticket
        }) {
            // Key packs and refusals of earlier visits were for another invitation.
            self.copies.clear();
            self.choose_relays(now);
        }
        let is_signed_out = self.store.read_roster(|roster, _| roster.is_signed_out());
        if std::mem::replace(&mut self.is_signed_out, is_signed_out) && !is_signed_out {
            // The same holds for the former keys.
            self.copies.clear();
            self.choose_relays(now);
        }
        let token = self.store.settings().token;
        let has_new_token = std::mem::replace(&mut self.token, token) != self.token;
        // A newcomer waits to be let in, however many stores are open.
        let pace = if access == Access::Joining {
            Pace::default()
        } else {
            self.store.pace()
        };
        for copy in &mut self.copies {
            copy.schedule.pace = pace;
            if has_new_token {
                copy.schedule.end_pause();
            }
            if has_revocation {
                copy.on_revocation(now);
            }
            if is_new_writer {
                copy.schedule.request(Step::Locate, now);
            }
            if polls_often {
                copy.schedule.poll_often();
            }
            copy.offer_log(log, now);
        }
    }

    /// Tells each schedule about the events that its mailbox lacks.
    fn schedule_uploads(&mut self, now: Timestamp) {
        let is_flush_requested = std::mem::take(&mut self.is_flush_requested);
        if !self.is_writer {
            return;
        }
        let is_alone = !self.store.has_writers();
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
        let copies = self.copies.iter().filter(|_| self.erasure.is_none());
        let error = |copy: &RelayCopy| find(&self.relays, &copy.relay)?.error.as_ref();
        self.store
            .set_mailbox_status(copies.map(|copy| copy.report(error(copy))).collect());
    }
}

fn find<'a>(relays: &'a [RelayStatus], address: &str) -> Option<&'a RelayStatus> {
    relays.iter().find(|relay| relay.address == address)
}
