//! The node: an event loop that connects the replica, the libp2p swarm, the storage and the clock.

mod actions;
pub(crate) mod behaviour;
mod link_events;
mod persistence;
pub(crate) mod swarm;
mod swarm_events;

use std::{future::poll_fn, num::NonZeroUsize, sync::Arc, task::Poll, time::Duration};

use futures::StreamExt as _;
use gossipstore_core::{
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
    checked::ValidatedOptions,
    discovery::{
        members::{MEMBERS_WANTED, Members},
        namespaces::Namespaces,
        peer_exchange::Introductions,
        registrations::Registrations,
        relays::Relays,
        rendezvous::Request,
        upgrades::Upgrades,
    },
    error::{OpenError, refused},
    gossip::Gossip,
    handle::Handle,
    link::{liveness::Liveness, multipath::Route, peer_numbers::PeerNumbering, peers::Peers, rate_limit::Cost},
    node::behaviour::{Behaviour, BehaviourEvent},
    options::IceServer,
    replica::{PathReport, SharedReplica, StorageAccess},
    runtime::{
        attempts::{Attempts, Retries},
        clock,
        clock::Clock,
        random::random_bytes,
        timer::Timer,
        wake_gate::WakeGated,
        yield_now::YieldNow,
    },
    status::Path,
    storage::{
        reads::Loads,
        writer::{StorageEvent, StorageWriter},
    },
    transport::{direct, known_relays::KnownRelays},
};

/// How many gossip messages are published in one turn. The queues of the links can then drain while
/// a large burst of writes is published.
const BROADCASTS_PER_TURN: NonZeroUsize = NonZeroUsize::new(64).expect("64 is not 0");

/// How long a closing node still sends its last writes and unregisters from its relays.
const SHUTDOWN_FLUSH: Duration = Duration::from_millis(150);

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
    mut writer: Option<StorageWriter>,
) -> Result<(Node, Handle), OpenError> {
    let shown_relays = options.shown_relays();
    let (invitation, addresses) = (options.invitation, options.relays);
    let secret = &invitation.secret;
    let mut random = StdRng::from_seed(random_bytes().map_err(|error| refused(&error))?);
    let known_relays = KnownRelays::new(&addresses);
    let mut swarm = swarm::build(secret, &mut random, known_relays.clone()).map_err(|error| refused(&error))?;
    let unable = direct::listen(&mut swarm).err();
    let storage = writer.as_mut().map(|writer| StorageAccess::to(writer.storage()));
    let replica = Arc::new(SharedReplica::new(replica, clock, storage, shown_relays));
    let now = replica.now();
    let node = Node {
        namespaces: Namespaces::new(secret.namespace_key()),
        registrations: Registrations::default(),
        members: Members::new(*swarm.local_peer_id()),
        upgrades: Upgrades::new(*swarm.local_peer_id(), unable),
        reservations: Attempts::new(Retries::PATIENT),
        alternatives: Attempts::new(Retries::URGENT),
        introductions: Introductions::default(),
        liveness: Liveness::default(),
        relays: Relays::new(addresses, known_relays, now),
        ice: options.ice,
        writer,
        loads: Loads::default(),
        replica: replica.clone(),
        gossip: Gossip::new(swarm.local_peer_id()),
        swarm: WakeGated::new(swarm),
        peers: Peers::default(),
        peer_numbers: PeerNumbering::default(),
        random: SmallRng::from_rng(&mut random),
        timer: Timer::default(),
        yield_now: YieldNow::default(),
        attend: true,
        keeps_busy: None,
    };
    Ok((node, Handle::new(replica, invitation)))
}

/// The future that exchanges a store's data with other members. Dropping it disconnects without
/// unregistering from the relays, and closes the store.
pub struct Node {
    replica: Arc<SharedReplica>,
    swarm: WakeGated<Swarm<Behaviour>>,
    namespaces: Namespaces,
    relays: Relays,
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
    peer_numbers: PeerNumbering,
    random: SmallRng,
    timer: Timer,
    yield_now: YieldNow,
    /// Whether an event occurred that relays or discovery may have to react to.
    attend: bool,
    /// The peer whose frame or message left the replica with unfinished work. That work counts
    /// towards the peer's rate limit.
    keeps_busy: Option<Peer>,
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
        self.replica.ended();
    }
}

impl Node {
    /// Runs the node until the store is closed.
    pub async fn run(mut self) {
        // Yield first: opening the store was already long work, and a page is busiest while it
        // loads.
        self.yield_now.request();
        while !self.replica.is_closing() {
            match self.woken(false).await {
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
    async fn woken(&mut self, leaving: bool) -> LoopEvent {
        let work_left = self.yield_now.is_requested();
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
                self.replica.loaded(peer, loaded);
                return Poll::Ready(LoopEvent::Other);
            }
            // Checked before the network, so that a write becomes durable without waiting for
            // network events.
            let is_free = self.writer.as_ref().is_some_and(StorageWriter::is_free);
            if !work_left && is_free && self.replica.has_batches() {
                return Poll::Ready(LoopEvent::Other);
            }
            if let Poll::Ready(event) = self.swarm.poll_next_unpin(cx) {
                return Poll::Ready(LoopEvent::Network(Box::new(
                    event.expect("a swarm's event stream never ends"),
                )));
            }
            if work_left || self.replica.poll_work(cx, leaving) || self.timer.poll(cx).is_ready() {
                return Poll::Ready(LoopEvent::Other);
            }
            Poll::Pending
        })
        .await
    }

    /// Does everything that is due, then sets the timer for the next deadline.
    fn tick(&mut self) {
        let now = self.replica.now();
        if self.replica.timeout().is_some_and(|at| at <= now) {
            self.work_on(now);
        }
        self.find_faults();
        if self.replica.has_network_changed() {
            self.attend = true;
            self.liveness.network_changed(now);
            self.relays.retry_now(now);
            self.members.retry_now(now);
            self.upgrades.retry_now(now);
            self.alternatives.retry_now(now);
        }
        for (peer, connection, action) in self.liveness.tick(now) {
            self.act_on_liveness(peer, connection, action, now);
        }
        if let Some(referred) = self.replica.take_referred() {
            self.attend = true;
            self.relays.refer(referred, now, &mut self.random);
        }
        // Discovery and connections are checked only when one of their deadlines has passed or an
        // event concerns them.
        if std::mem::take(&mut self.attend) || self.discovery_timeout().is_some_and(|at| at <= now) {
            self.relays.tick(now, &mut self.random);
            while let Some(action) = self.relays.next_action() {
                self.act_on_relay(action, now);
            }
            self.registrations
                .set_enough_members(self.peers.iter().count() >= MEMBERS_WANTED, now);
            for action in self.registrations.tick(now) {
                self.act_on_registration(action, now);
            }
            for action in self.members.tick(now, &mut self.random) {
                self.act_on_member(action, now);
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
            for member in self.peers.resumable(now) {
                self.swarm.behaviour_mut().links.set_paused(member, false);
            }
            self.show();
        }
        self.persist(now);
        self.flush_outgoing(now);
        let work_left = self.replica.has_work_left();
        if work_left {
            self.yield_now.request();
        }
        let times = [
            self.replica.timeout_to_wait_for().filter(|_| !work_left),
            self.discovery_timeout(),
            self.liveness.timeout(),
            self.writer.as_ref().and_then(StorageWriter::timeout),
        ];
        self.timer.set(times.into_iter().flatten().min(), now);
    }

    /// Returns the next deadline of discovery and connections.
    fn discovery_timeout(&self) -> Option<Timestamp> {
        let times = [
            self.relays.timeout(),
            self.registrations.timeout(),
            self.members.timeout(),
            self.upgrades.timeout(),
            self.reservations.timeout(),
            self.alternatives.timeout(),
            self.peers.timeout(),
        ];
        times.into_iter().flatten().min()
    }

    /// Continues the unfinished work of the replica. Its cost counts towards the rate limit of the
    /// peer that caused it.
    fn work_on(&mut self, now: Timestamp) {
        let Some(peer) = self.keeps_busy else {
            return self.replica.feed(Input::Tick);
        };
        let Cost { work, .. } = self.replica.feed_of(peer, Input::Tick);
        if self.peers.keeps_busy(peer, work, now) {
            self.pause(peer);
        }
        self.keeps_busy = self.keeps_busy.filter(|_| self.replica.has_work_left());
    }

    /// Gives the replica an input from a peer, and returns its cost.
    fn feed_of(&mut self, peer: Peer, input: Input) -> Cost {
        let was_busy = self.replica.has_work_left();
        let cost = self.replica.feed_of(peer, input);
        if !was_busy && self.replica.has_work_left() {
            self.keeps_busy = Some(peer);
        }
        cost
    }

    /// Pauses reading from a member that has exceeded its rate limit. Its data stays in the stream,
    /// and flow control slows the sender down.
    fn pause(&mut self, peer: Peer) {
        if let Some(member) = self.peers.member(peer) {
            self.replica.refuse(|refused| refused.throttled += 1);
            self.swarm.behaviour_mut().links.set_paused(member, true);
        }
    }

    /// Updates the status of the relays, and of the paths to members.
    fn show(&self) {
        let mut relays = self.relays.status(clock::wall(), Instant::now());
        for relay in &mut relays {
            relay.unresponsive = relay
                .peer
                .is_some_and(|peer| self.liveness.unresponsive(&peer).is_some());
        }
        self.replica.show_relays(relays);
        self.replica.refuse(|refused| refused.members = self.members.given_up());
        for (peer, member, route) in self.peers.iter() {
            self.replica.show_path(peer, self.path_report(member, route));
        }
    }

    fn path_report(&self, member: &PeerId, route: &Route) -> PathReport {
        PathReport {
            path: match route.relay {
                Some(_) => Path::Relayed,
                None if direct::uses_turn(&self.swarm.behaviour().direct, member) => Path::Turn,
                None => Path::Direct,
            },
            relayed_because: self.upgrades.why(member).map(Into::into),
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
        self.run_on(SHUTDOWN_FLUSH, |_| false).await;
        for peer in self.swarm.connected_peers().copied().collect::<Vec<_>>() {
            // This cannot fail, because the peer is in the list of connected peers.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        self.run_on(CLOSE_TIMEOUT, |swarm| swarm.network_info().num_peers() == 0)
            .await;
    }

    /// Continues the work in progress, without starting anything new, for `time` or until `enough`
    /// returns true.
    async fn run_on(&mut self, time: Duration, enough: impl Fn(&Swarm<Behaviour>) -> bool) {
        let now = self.replica.now();
        let end = now + time;
        while !enough(&self.swarm) && self.replica.now() < end {
            self.timer.set(Some(end), self.replica.now());
            match self.woken(true).await {
                LoopEvent::Network(event) => self.on_network(*event),
                LoopEvent::Storage(event) => self.on_storage(event),
                LoopEvent::Other => {}
            }
            self.persist(self.replica.now());
            self.flush_outgoing(self.replica.now());
        }
    }
}
