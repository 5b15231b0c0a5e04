//! The node: an event loop that connects the replica, the libp2p swarm, the storage and the clock.

mod actions;
pub(crate) mod behaviour;
mod link_events;
mod persistence;
pub(crate) mod swarm;
mod swarm_events;

use std::{future::poll_fn, num::NonZeroUsize, pin::pin, sync::Arc, task::Poll, time::Duration};

use futures::{
    StreamExt as _,
    future::{join, select},
};
use gossipstore_core::{
    files::Catalog,
    id::Peer,
    replica::{Input, Replica},
    time::Timestamp,
};
use libp2p::{
    PeerId, Swarm,
    core::transport::ListenerId,
    swarm::{ConnectionId, SwarmEvent},
};
use rand::{
    SeedableRng as _,
    rngs::{SmallRng, StdRng},
};
use web_time::Instant;

use crate::{
    discovery::{
        members::{MEMBERS_TARGET, Members},
        namespaces::Namespaces,
        peer_exchange::Introductions,
        registrations::Registrations,
        relays::Relays,
        rendezvous::Request,
        upgrades::Upgrades,
    },
    error::{OpenError, system_error},
    files::Files,
    gossip::Gossip,
    handle::Handle,
    link::{Denied, liveness::Liveness, multipath::Route, peer_numbers::PeerNumbers, peers::Peers, rate_limit::Cost},
    node::behaviour::{Behaviour, BehaviourEvent},
    options::IceServer,
    replica::{PathReport, SharedReplica, StorageAccess},
    runtime::{
        attempts::{Attempts, RetryPolicy},
        clock,
        clock::Clock,
        random::random_bytes,
        timer::Timer,
        wake_gate::WakeGate,
        yield_now::YieldNow,
    },
    status::PeerPath,
    storage::{
        reads::Loads,
        writer::{StorageEvent, StorageWriter},
    },
    transport::{direct, known_relays::KnownRelays},
    validated_options::ValidatedOptions,
};

/// How many gossip messages are published in one turn. The queues of the links can then drain while
/// a large burst of writes is published.
const BROADCASTS_PER_TURN: NonZeroUsize = NonZeroUsize::new(64).expect("64 is not 0");

/// A relay reports whole seconds, and its answer takes time. A smaller difference is no difference.
const CLOCK_TOLERANCE_MS: u64 = 5_000;

/// How long a closing node still sends its last writes and unregisters from its relays.
const SHUTDOWN_FLUSH_TIMEOUT: Duration = Duration::from_millis(150);

/// How long a closing node then waits for its connections to close.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Builds a node and its handle.
#[cfg_attr(
    target_arch = "wasm32",
    allow(
        clippy::arc_with_non_send_sync,
        reason = "a tab has one thread, and its storage is bound to it"
    )
)]
pub(crate) fn start(
    options: ValidatedOptions,
    replica: Replica,
    clock: Clock,
    stored: Option<(StorageWriter, Catalog)>,
) -> Result<(Node, Handle), OpenError> {
    let (mut writer, catalog) = stored.unzip();
    let initial_relay_status = options.initial_relay_status();
    let secret = &options.roster.membership().discovery.clone();
    // A visitor has no links, so that a public link costs a relay only requests to its mailbox.
    let is_visitor = options.roster.is_visitor();
    let addresses = if is_visitor { Vec::new() } else { options.relays };
    tracing::info!(name = options.name, id = %replica.id(), keys = replica.len(), "opened a store");
    let mut rng = StdRng::from_seed(random_bytes().map_err(|error| system_error(&error))?);
    let known_relays = KnownRelays::new(&addresses);
    let mut swarm = swarm::build(secret, &mut rng, known_relays.clone()).map_err(|error| system_error(&error))?;
    let unsupported_reason = direct::listen(&mut swarm).err();
    let storage = writer.as_mut().map(|writer| StorageAccess::new(writer.storage()));
    let replica = Arc::new(SharedReplica::new(
        replica,
        options.roster,
        clock,
        storage,
        initial_relay_status,
    ));
    replica.with_files(|files, _, _| {
        files.catalog = catalog.unwrap_or_default();
        files.limit = options.files;
    });
    if options.is_disconnected {
        replica.set_disconnected(true);
    }
    let now = replica.now();
    let handle = Handle::new(Arc::clone(&replica), options.name);
    let node = Node {
        membership_task: handle.members(),
        is_visitor,
        namespaces: Namespaces::new(secret.namespace_key()),
        registrations: Registrations::default(),
        members: Members::new(*swarm.local_peer_id()),
        upgrades: Upgrades::new(*swarm.local_peer_id(), unsupported_reason),
        reservations: Attempts::new(RetryPolicy::SLOW),
        alternatives: Attempts::new(RetryPolicy::FAST),
        introductions: Introductions::default(),
        liveness: Liveness::default(),
        relays: Relays::new(addresses, known_relays.clone(), now),
        known_relays,
        relay_ahead_ms: None,
        ice: options.ice,
        writer,
        loads: Loads::default(),
        replica: replica.clone(),
        gossip: Gossip::new(swarm.local_peer_id()),
        swarm: WakeGate::new(swarm),
        peers: Peers::default(),
        peer_numbers: PeerNumbers::default(),
        rng: SmallRng::from_rng(&mut rng),
        timer: Timer::default(),
        yield_now: YieldNow::default(),
        discovery_dirty: true,
        work_source: None,
    };
    Ok((node, handle))
}

/// The future that exchanges a store's data with other members. Dropping it disconnects without
/// unregistering from the relays, and closes the store.
pub struct Node {
    replica: Arc<SharedReplica>,
    membership_task: crate::Members,
    /// Whether it uses no relay but for its mailbox. The task for mailboxes then reports the status
    /// of the relays.
    is_visitor: bool,
    swarm: WakeGate<Swarm<Behaviour>>,
    namespaces: Namespaces,
    relays: Relays,
    known_relays: KnownRelays,
    /// The last value of [`Input::RelayClock`].
    relay_ahead_ms: Option<i64>,
    /// The STUN and TURN servers of the options. Without them, the relays serve as STUN servers.
    ice: Option<Vec<IceServer>>,
    registrations: Registrations,
    members: Members,
    upgrades: Upgrades,
    /// Reservations with directly linked members, so that other members can reach this node through
    /// them. `discovery::peer_exchange` tells the others about it.
    reservations: Attempts<ListenerId>,
    /// Second connections to relays and members whose first one is unresponsive or slow.
    alternatives: Attempts<ConnectionId>,
    introductions: Introductions,
    liveness: Liveness,
    writer: Option<StorageWriter>,
    loads: Loads,
    peers: Peers,
    gossip: Gossip,
    peer_numbers: PeerNumbers,
    rng: SmallRng,
    timer: Timer,
    yield_now: YieldNow,
    /// Whether an event occurred that relays or discovery may have to react to.
    discovery_dirty: bool,
    /// The peer whose frame or message left the replica with unfinished work. That work counts
    /// towards the peer's rate limit.
    work_source: Option<Peer>,
}

/// The reason why the event loop woke up.
enum LoopEvent {
    Network(Box<SwarmEvent<BehaviourEvent>>),
    Storage(StorageEvent),
    /// A caller has given work, or a timer has expired. [`Node::tick`] checks everything that is
    /// due.
    Other,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("peer", self.swarm.local_peer_id())
            .finish_non_exhaustive()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.replica.on_node_ended();
    }
}

impl Node {
    /// Runs the node until the store is closed.
    pub async fn run(self) {
        let files = Files::new(Arc::clone(&self.replica));
        let tasks = join(files.maintain(), self.membership_task.clone().maintain());
        select(pin!(self.run_loop()), pin!(tasks)).await;
    }

    async fn run_loop(mut self) {
        // Yield first: opening the store was already long work, and a page is busiest while it
        // loads.
        self.yield_now.request();
        while !self.replica.is_closing() {
            match self.next_event(false).await {
                LoopEvent::Network(event) => self.on_network(*event),
                LoopEvent::Storage(event) => self.on_storage(event),
                LoopEvent::Other => {}
            }
            self.tick();
        }
        if self.replica.is_superseded() {
            return;
        }
        self.leave().await;
        self.flush_storage().await;
    }

    /// Waits for the next event. If the replica has unfinished work, this yields first and then
    /// handles one network event, so that long work blocks neither the page nor the network.
    async fn next_event(&mut self, is_leaving: bool) -> LoopEvent {
        let has_work_left = self.yield_now.is_requested();
        poll_fn(|cx| {
            if self.yield_now.poll(cx).is_pending() {
                return Poll::Pending;
            }
            if let Some(writer) = &mut self.writer
                && let Poll::Ready(event) = writer.poll(cx, || self.replica.now())
            {
                return Poll::Ready(LoopEvent::Storage(event));
            }
            if let Poll::Ready((peer, loaded)) = self.loads.poll(cx) {
                self.replica.on_loaded(peer, loaded);
                return Poll::Ready(LoopEvent::Other);
            }
            // Checked before the network, so that a write becomes durable without waiting for
            // network events.
            let is_free = self.writer.as_ref().is_some_and(StorageWriter::is_free);
            let takes_files = self.writer.as_ref().is_some_and(StorageWriter::takes_files);
            if !has_work_left && is_free && self.replica.has_batches() || takes_files && self.replica.has_file_updates()
            {
                return Poll::Ready(LoopEvent::Other);
            }
            if let Poll::Ready(event) = self.swarm.poll_next_unpin(cx) {
                return Poll::Ready(LoopEvent::Network(Box::new(
                    event.expect("a swarm's event stream never ends"),
                )));
            }
            if has_work_left || self.replica.poll_work(cx, is_leaving) || self.timer.poll(cx).is_ready() {
                return Poll::Ready(LoopEvent::Other);
            }
            Poll::Pending
        })
        .await
    }

    /// Does everything that is due, then sets the timer for the next deadline.
    fn tick(&mut self) {
        let now = self.replica.now();
        if self.replica.poll_timeout().is_some_and(|at| at <= now) {
            // The own clock may have jumped.
            self.report_relay_clock(now);
            self.continue_work(now);
        }
        self.process_violations();
        for member in self.replica.take_overdue_links(now) {
            tracing::debug!(%member, "closing a link whose ends do not know each other as members");
            // An error means that the peer is already disconnected.
            let _ = self.swarm.disconnect_peer_id(member);
        }
        if self.replica.take_network_change() {
            self.discovery_dirty = true;
            self.set_disconnected(self.replica.is_disconnected(), now);
            self.liveness.on_network_changed(now);
            self.relays.retry_now(now);
            self.members.retry_now(now);
            self.upgrades.retry_now(now);
            self.alternatives.retry_now(now);
        }
        for (peer, connection, action) in self.liveness.tick(now) {
            self.execute_liveness_action(peer, connection, action, now);
        }
        if let Some(referred) = self.replica.take_referred() {
            self.discovery_dirty = true;
            self.relays.set_referred(referred, now, &mut self.rng);
        }
        // Discovery and connections are checked only when one of their deadlines has passed or an
        // event concerns them.
        if std::mem::take(&mut self.discovery_dirty) || self.discovery_timeout().is_some_and(|at| at <= now) {
            self.relays.tick(now, &mut self.rng);
            while let Some(action) = self.relays.next_action() {
                self.execute_relay_action(action, now);
            }
            self.registrations
                .set_enough_members(self.peers.iter().count() >= MEMBERS_TARGET, now);
            for action in self.registrations.tick(now) {
                self.execute_registration_action(action, now);
            }
            for action in self.members.tick(now, &mut self.rng) {
                self.execute_member_action(action, now);
            }
            for member in self.upgrades.due(now) {
                self.upgrade(member, now);
            }
            for member in self.reservations.due(now) {
                self.request_reservation(member, now);
            }
            for peer in self.alternatives.due(now) {
                self.dial_alternative(peer, now);
            }
            for member in self.peers.take_resumable(now) {
                self.swarm.behaviour_mut().links.set_paused(member, false);
            }
            self.update_status();
            self.report_relay_clock(now);
        }
        self.persist(now);
        self.flush_outgoing(now);
        let has_work_left = self.replica.has_work_left();
        if has_work_left {
            self.yield_now.request();
        }
        let deadlines = [
            self.replica.arm_timeout().filter(|_| !has_work_left),
            self.discovery_timeout(),
            self.replica.roster_timeout(),
            self.liveness.poll_timeout(),
            self.writer.as_ref().and_then(StorageWriter::poll_timeout),
        ];
        self.timer.set(deadlines.into_iter().flatten().min(), now);
    }

    /// Closes all connections and refuses new ones, or allows them again. Discovery goes on as
    /// without a network.
    fn set_disconnected(&mut self, is_disconnected: bool, now: Timestamp) {
        self.swarm.behaviour_mut().links.is_disconnected = is_disconnected;
        let peers = self.swarm.connected_peers().copied().filter(|_| is_disconnected);
        for peer in peers.collect::<Vec<_>>() {
            // At once, so that no upload to its mailbox begins while the connection closes.
            self.relays
                .on_failed(&peer, Denied::Disconnected.to_string(), now, &mut self.rng);
            // This cannot fail, because the peer is in the list of connected peers.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
    }

    /// Returns the next deadline of discovery and connections.
    fn discovery_timeout(&self) -> Option<Timestamp> {
        let deadlines = [
            self.relays.poll_timeout(),
            self.registrations.poll_timeout(),
            self.members.poll_timeout(),
            self.upgrades.poll_timeout(),
            self.reservations.poll_timeout(),
            self.alternatives.poll_timeout(),
            self.peers.poll_timeout(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Tells the replica the time of the relay whose clock is nearest to its own.
    fn report_relay_clock(&mut self, now: Timestamp) {
        let ahead = |time: Timestamp| time.0.cast_signed().saturating_sub(now.0.cast_signed());
        let times = self.known_relays.times(Instant::now());
        let Some(ahead_ms) = times.into_iter().map(ahead).min_by_key(|ms| ms.unsigned_abs()) else {
            return;
        };
        let ahead_ms = if ahead_ms.unsigned_abs() <= CLOCK_TOLERANCE_MS {
            0
        } else {
            ahead_ms
        };
        if self
            .relay_ahead_ms
            .is_none_or(|last| last.abs_diff(ahead_ms) > CLOCK_TOLERANCE_MS)
        {
            self.relay_ahead_ms = Some(ahead_ms);
            self.replica.feed(Input::RelayClock { ahead_ms });
        }
    }

    /// Continues the unfinished work of the replica. Its cost counts towards the rate limit of the
    /// peer that caused it.
    fn continue_work(&mut self, now: Timestamp) {
        let Some(peer) = self.work_source else {
            return self.replica.feed(Input::Tick);
        };
        let Cost { work, .. } = self.replica.feed_from(peer, Input::Tick);
        if self.peers.charge_work(peer, work, now) {
            self.pause(peer);
        }
        self.work_source = self.work_source.filter(|_| self.replica.has_work_left());
    }

    /// Gives the replica an input from a peer, and returns its cost.
    fn feed_from(&mut self, peer: Peer, input: Input) -> Cost {
        let was_busy = self.replica.has_work_left();
        let cost = self.replica.feed_from(peer, input);
        if !was_busy && self.replica.has_work_left() {
            self.work_source = Some(peer);
        }
        cost
    }

    /// Pauses reading from a member that has exceeded its rate limit. Its data stays in the stream,
    /// and flow control slows the sender down.
    fn pause(&mut self, peer: Peer) {
        if let Some(member) = self.peers.member(peer) {
            self.replica.count_refusals(|refused| refused.throttled += 1);
            self.swarm.behaviour_mut().links.set_paused(member, true);
        }
    }

    /// Updates the status of the relays, and of the paths to members.
    fn update_status(&self) {
        let mut relays = self.relays.status(clock::wall(), Instant::now());
        for relay in &mut relays {
            relay.unresponsive = relay
                .peer
                .is_some_and(|peer| self.liveness.unresponsive(&peer).is_some());
        }
        if !self.is_visitor {
            self.replica.set_relay_status(relays);
        }
        self.replica
            .count_refusals(|refused| refused.members = self.members.unreachable_count());
        for (peer, member, route) in self.peers.iter() {
            self.replica.set_path(peer, self.path_report(member, route));
        }
    }

    fn path_report(&self, member: &PeerId, route: &Route) -> PathReport {
        PathReport {
            path: match route.relay {
                Some(_) => PeerPath::Relayed,
                None if direct::uses_turn(&self.swarm.behaviour().direct, member) => PeerPath::Turn,
                None => PeerPath::Direct,
            },
            relayed_because: self.upgrades.relayed_reason(member).map(Into::into),
            rtt: self.liveness.rtt(route.connection),
            is_unresponsive: route.is_unresponsive,
        }
    }

    /// Leaves the network: sends the last writes, unregisters from the relays and closes the
    /// connections.
    async fn leave(&mut self) {
        if self.swarm.network_info().num_peers() == 0 {
            return;
        }
        self.flush_outgoing(self.replica.now());
        let rendezvous = &mut self.swarm.behaviour_mut().rendezvous;
        for relay in self.registrations.registered_at() {
            for name in self.namespaces.registered_at(&relay) {
                rendezvous.send(relay, Request::unregister(name.clone()));
            }
        }
        self.run_for(SHUTDOWN_FLUSH_TIMEOUT, |_| false).await;
        for peer in self.swarm.connected_peers().copied().collect::<Vec<_>>() {
            // This cannot fail, because the peer is in the list of connected peers.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        self.run_for(CLOSE_TIMEOUT, |swarm| swarm.network_info().num_peers() == 0)
            .await;
    }

    /// Continues the work in progress, without starting anything new, for `time` or until `is_done`
    /// returns true.
    async fn run_for(&mut self, time: Duration, is_done: impl Fn(&Swarm<Behaviour>) -> bool) {
        let now = self.replica.now();
        let end = now + time;
        while !is_done(&self.swarm) && self.replica.now() < end {
            self.timer.set(Some(end), self.replica.now());
            match self.next_event(true).await {
                LoopEvent::Network(event) => self.on_network(*event),
                LoopEvent::Storage(event) => self.on_storage(event),
                LoopEvent::Other => {}
            }
            self.persist(self.replica.now());
            self.flush_outgoing(self.replica.now());
        }
    }
}
