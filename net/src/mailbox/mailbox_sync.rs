//! The task that keeps the copies at all relays up to date.

use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

use gossipstore_core::{
    id::Dot,
    membership::{LogDigest, Names, Ticket},
    replica::Input,
    roster::Roster,
    time::Timestamp,
};
use rand::{SeedableRng as _, rngs::SmallRng};

use super::{RefreshScope, relay_copy::RelayCopy, remote::RemoteMailbox, route::Route, schedule::Step};
use crate::{
    line::HttpClient,
    relay_view::{Mailbox, Settings},
    replica::{
        SharedReplica,
        events::{Events, WatchedPrefixes},
    },
    runtime::{signal::Signal, timer::Timer},
    status::RelayStatus,
    transport::address,
};

pub(super) struct MailboxSync {
    store: Arc<SharedReplica>,
    events: Events,
    /// One for each address of the options.
    ///
    /// Two addresses that name one key stay two copies. One of them may be a hostile relay that
    /// passes requests on, and it must not become the only way to the honest one.
    copies: Vec<RelayCopy>,
    /// The state of the store that the copies know of.
    sockets: Vec<RelayStatus>,
    settings: Settings,
    rights: Rights,
    last_event: Option<Dot>,
    /// The last value of `Roster::set_awaiting_relay`.
    is_awaiting_relay: bool,
    /// The last value of [`Input::Mailbox`].
    is_reachable: bool,
    is_flush_requested: bool,
    /// The number of calls to [`Self::request_refresh`].
    refreshes: u64,
    /// Notified when a step has ended, or the task has paused or ended.
    pub(super) reported: Signal,
    erasure: Option<Erasure>,
    rng: SmallRng,
    timer: Timer,
    waker: Waker,
}

/// The facts of the roster whose change concerns the work in progress.
struct Rights {
    tickets: Vec<Ticket>,
    revocations: u64,
    is_writer: bool,
    is_signed_out: bool,
}

impl Rights {
    fn of(roster: &Roster) -> Self {
        Self {
            tickets: roster.tickets().to_vec(),
            revocations: roster.revocations(),
            is_writer: roster.is_writer(),
            is_signed_out: roster.is_signed_out(),
        }
    }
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
    pub(super) fn new(store: Arc<SharedReplica>, http: &Arc<dyn HttpClient>) -> Self {
        let now = store.now();
        let mut copies = Vec::new();
        // The opening has checked the addresses.
        for relay in address::parse(&store.configured_relays()).unwrap_or_default() {
            let route = Route::new(Arc::clone(&store), Arc::clone(http), &relay.text);
            copies.push(RelayCopy::new(relay.text, RemoteMailbox::new(route, relay.peer), now));
        }
        let handles = copies.iter().map(|copy| copy.mailbox.share()).collect();
        store.with_relays(|relays| relays.set_handles(handles));
        let mut sync = Self {
            events: store.subscribe(Some(WatchedPrefixes::default())),
            copies,
            sockets: Vec::new(),
            settings: store.settings(),
            rights: store.read_roster(|roster, _| Rights::of(roster)),
            last_event: None,
            is_awaiting_relay: false,
            is_reachable: false,
            is_flush_requested: false,
            refreshes: 0,
            reported: Signal::default(),
            erasure: None,
            // Only the lengths of pauses depend on it.
            rng: SmallRng::from_seed(store.environment().random_bytes().unwrap_or_default()),
            timer: Timer::new(store.environment()),
            store,
            waker: Waker::noop().clone(),
        };
        sync.report();
        sync
    }

    /// Does everything that is due. Ready when the store is closed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.waker.clone_from(cx.waker());
        loop {
            // Events only wake this task, which then looks at the state itself.
            while let Poll::Ready(Ok(_)) = self.events.poll_next(cx) {}
            self.events.take_unwatched();
            if self.store.phase().is_closing() {
                self.copies.drain(..).for_each(|mut copy| copy.disconnect());
                self.reported.notify();
                return Poll::Ready(());
            }
            let now = self.store.now();
            self.follow_network(now);
            let progress = || Progress::of(&self.store);
            let is_over = |erasure: &mut Erasure| erasure.has_ended && erasure.began_at != progress();
            if self.erasure.take_if(is_over).is_some() {
                self.report();
            }
            self.await_logs(now);
            if self.is_paused() {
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

    /// Reads all mailboxes at once. Returns the argument for [`Self::poll_refresh`].
    pub(super) fn request_refresh(&mut self) -> u64 {
        let now = self.store.now();
        // The store may just have been reconnected.
        self.follow_network(now);
        self.refreshes += 1;
        self.copies
            .iter_mut()
            .for_each(|copy| copy.refresh(self.refreshes, now));
        self.waker.wake_by_ref();
        self.refreshes
    }

    /// Returns the result of that request, as soon as each mailbox has answered or has failed.
    pub(super) fn poll_refresh(&self, number: u64, scope: RefreshScope) -> Poll<Result<(), String>> {
        if self.erasure.is_some() {
            return Poll::Ready(Err(
                "the mailboxes were erased, and are not read until the next write".into()
            ));
        }
        let mut copies = self.copies.iter().filter(|copy| copy.mailbox.exists());
        let is_enough = scope == RefreshScope::Reachable && copies.clone().any(|copy| copy.refreshes.has_read(number));
        let is_settled =
            |copy: &RelayCopy| copy.refreshes.has_ended(number) || is_enough && copy.reach.error().is_some();
        if self.settings.is_online() && !copies.clone().all(is_settled) {
            return Poll::Pending;
        }
        let Some(unread) = copies.find(|copy| !copy.refreshes.has_read(number)) else {
            return Poll::Ready(Ok(()));
        };
        let reason = unread
            .error()
            .map_or("the store is disconnected, or has no token", |error| error);
        Poll::Ready(Err(format!(
            "the mailbox at {} could not be read: {reason}",
            unread.relay
        )))
    }

    pub(super) fn last_requests(&mut self) -> Vec<(String, Vec<u8>)> {
        // A copy would use a connection that it has just lost.
        if self.store.settings().is_disconnected {
            return Vec::new();
        }
        let now = self.store.now();
        self.waker.wake_by_ref();
        self.copies
            .iter_mut()
            .filter_map(|copy| copy.last_request(now))
            .collect()
    }

    /// Lets the chosen copies forget the state of their mailboxes, and read them at once.
    pub(super) fn visit_anew(&mut self, is_chosen: fn(&RelayCopy) -> bool) {
        let now = self.store.now();
        self.erasure.take_if(|erasure| erasure.has_ended);
        let chosen = self.copies.iter_mut().filter(|copy| is_chosen(copy));
        chosen.for_each(|copy| copy.restart(now));
        self.report();
        self.waker.wake_by_ref();
    }

    /// Ends all uploads.
    pub(super) fn begin_erasure(&mut self) {
        self.erasure = Some(Erasure {
            began_at: Progress::of(&self.store),
            has_ended: false,
        });
        self.visit_anew(|_| true);
    }

    /// Lets the next own write or change of the log be uploaded again.
    pub(super) fn end_erasure(&mut self) {
        self.erasure.iter_mut().for_each(|erasure| erasure.has_ended = true);
        self.waker.wake_by_ref();
    }

    /// Returns the mailboxes, except those that are known not to exist.
    pub(super) fn mailboxes(&self) -> Vec<RemoteMailbox> {
        let all = self.copies.iter().map(|copy| copy.mailbox.clone());
        all.filter(Mailbox::exists).collect()
    }

    fn is_paused(&self) -> bool {
        self.erasure.is_some() || !self.settings.is_online() || self.settings.is_log_only
    }

    /// Tells each copy about changes of the settings and of libp2p's connections.
    fn follow_network(&mut self, now: Timestamp) {
        let settings = self.store.settings();
        let sockets = self.store.with_relays(|relays| relays.sockets().to_vec());
        if settings == self.settings && sockets == self.sockets {
            return;
        }
        for copy in &mut self.copies {
            match (self.settings.is_online(), settings.is_online()) {
                (true, false) => copy.disconnect(),
                (false, true) => copy.restart(now),
                _ if settings.network_changes != self.settings.network_changes => copy.on_network_changed(),
                _ if settings.token != self.settings.token => copy.end_pauses(),
                _ => {}
            }
            if let Some(socket) = sockets.iter().find(|socket| socket.address == copy.relay) {
                copy.follow_socket(socket, now);
            }
        }
        self.settings = settings;
        self.sockets = sockets;
        self.report();
    }

    /// Delays the authorization of new links until the relays have sent their logs, or have failed
    /// or timed out. A relay may know of a removal that this device has missed, and the removed
    /// member would otherwise get data over its link.
    fn await_logs(&mut self, now: Timestamp) {
        let awaited = self
            .copies
            .iter_mut()
            .map(|copy| copy.is_awaited(now))
            .filter(|is_awaited| *is_awaited)
            .count();
        let is_awaiting = awaited > 0 && !self.is_paused();
        if std::mem::replace(&mut self.is_awaiting_relay, is_awaiting) != is_awaiting {
            // This fails only if the store is closed.
            let _ = self
                .store
                .update_roster(|roster, now| roster.set_awaiting_relay(is_awaiting, now));
        }
    }

    /// Tells each copy about changes of the log and of the own role.
    fn follow_roster(&mut self, now: Timestamp) {
        let of_roster = |roster: &Roster, _| (Rights::of(roster), roster.log().digest(Names::Included));
        let (rights, log) = self.store.read_roster(of_roster);
        let before = std::mem::replace(&mut self.rights, rights);
        if self.rights.tickets != before.tickets || before.is_signed_out && !self.rights.is_signed_out {
            // The key packs and the refusals of earlier visits were for other keys.
            self.visit_anew(|_| true);
        }
        if self.rights.is_writer && !before.is_writer {
            // The mailboxes accept uploads now.
            self.report();
        }
        for copy in &mut self.copies {
            if self.rights.revocations != before.revocations {
                copy.on_revocation(now);
            }
            copy.offer_log(log, now);
        }
    }

    /// Tells each schedule about the events that its mailbox lacks.
    fn schedule_uploads(&mut self, now: Timestamp) {
        let is_flush_requested = std::mem::take(&mut self.is_flush_requested);
        if !self.rights.is_writer {
            return;
        }
        let is_alone = !self.store.has_writers();
        let recovery_count = self.store.read(|replica| replica.store().recovery_count());
        for copy in &mut self.copies {
            copy.follow_recoveries(recovery_count, now);
        }
        self.store.read(|replica| {
            let has_written = std::mem::replace(&mut self.last_event, replica.last_event()) != self.last_event;
            for RelayCopy { contents, schedule, .. } in &mut self.copies {
                let Some(contents) = contents else { continue };
                let is_missing_own = self.last_event.is_some_and(|dot| !contents.vector.covers(&dot));
                if !is_missing_own && contents.vector.dominates(replica.vector()) {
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

    /// Begins and continues the steps of all copies. Ready when one has news.
    fn poll_steps(&mut self, cx: &mut Context<'_>, now: Timestamp) -> Poll<()> {
        for copy in &mut self.copies {
            copy.start_step(now);
            if copy.poll(cx, now).is_ready() {
                self.report();
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }

    /// Tells the replica, the roster and the status about the copies.
    fn report(&mut self) {
        let is_reachable = self.copies.iter().any(RelayCopy::accepts_uploads);
        if std::mem::replace(&mut self.is_reachable, is_reachable) != is_reachable {
            // This fails only if the store is closed.
            let _ = self.store.try_feed(Input::Mailbox { is_reachable });
        }
        let mailboxes = self.mailboxes();
        let clients = mailboxes.iter().filter_map(RemoteMailbox::client);
        let witnesses = (!mailboxes.is_empty()).then(|| clients.flat_map(|client| client.witness_keys()).collect());
        if self
            .store
            .read_roster(|roster, _| *roster.relay_witnesses() != witnesses)
        {
            // This fails only if the store is closed.
            let _ = self
                .store
                .update_roster(|roster, now| roster.set_relay_witnesses(witnesses, now));
        }
        let shown = self
            .copies
            .iter()
            .filter(|copy| self.erasure.is_none() && copy.mailbox.exists());
        self.store.set_mailbox_status(shown.map(RelayCopy::report).collect());
        self.reported.notify();
    }
}
