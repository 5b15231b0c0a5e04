//! The endpoint: one libp2p swarm for all stores of a page or process.
//!
//! | module | owns |
//! |---|---|
//! | `pool` | which store uses which endpoint |
//! | `connections` | the swarm, the relays, and the paths to other devices. It knows no replica |
//! | `driver` | for one store: its members, its channels and its gossip |
//! | this one | the event loop, which passes the events of the connections to the drivers |
//!
//! Architecture invariant: a driver uses only its own relays, and opens channels only to devices
//! that were named for its store. So neither a relay nor a peer of one store sees another store.

mod behaviour;
mod connections;
mod driver;
mod pool;
mod swarm;

use std::{future::poll_fn, io, sync::Arc, task::Poll, time::Duration};

use futures::{
    StreamExt as _,
    channel::{mpsc, oneshot},
    future::select,
};
use futures_timer::Delay;
use gossipstore_core::time::Timestamp;
use libp2p::swarm::SwarmEvent;

pub use self::pool::Endpoints;
use self::{
    behaviour::BehaviourEvent,
    connections::{Connections, Notice},
    driver::Driver,
    pool::{Arrival, Profile},
};
use crate::{
    link::channels::StoreKey,
    options::IceServer,
    replica::SharedReplica,
    runtime::{clock::Clock, environment::Environment, pace::Pace, timer::Timer, yield_now::YieldNow},
    transport::address::RelayAddress,
};

/// How long an endpoint without stores waits for its connections to close.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

impl Endpoints {
    /// Gives a store a driver. The receiver resolves when that has ended.
    pub(crate) fn attach(
        &self,
        replica: &Arc<SharedReplica>,
        relays: &[RelayAddress],
        ice: &Option<Vec<IceServer>>,
    ) -> io::Result<oneshot::Receiver<()>> {
        let profile = Profile {
            ice: ice.clone(),
            subject: replica.settings().token.map(|token| token.subject),
        };
        self.assign(replica, relays, profile, |profile, arrivals| {
            Endpoint::new(profile, arrivals, replica.environment()).map(|endpoint| swarm::spawn(endpoint.run()))
        })
    }
}

struct Endpoint {
    subject: Option<Arc<str>>,
    arrivals: mpsc::UnboundedReceiver<Arrival>,
    connections: Connections,
    /// In the order of their keys.
    drivers: Vec<Driver>,
    next_key: u64,
    /// Whether a store has come or gone.
    have_stores_changed: bool,
    /// The last store to close waits until the connections are closed, because its process may end
    /// then.
    last_to_leave: Option<oneshot::Sender<()>>,
    clock: Clock,
    timer: Timer,
    yield_now: YieldNow,
}

/// The reason why the event loop woke up.
enum LoopEvent {
    Network(Box<SwarmEvent<BehaviourEvent>>),
    /// `None` when the last store has left.
    Arrival(Option<Arrival>),
    /// A driver has work, or a timer has expired.
    Other,
}

impl Endpoint {
    /// Creates an endpoint that runs on the clock of its first store.
    fn new(
        profile: Profile,
        arrivals: mpsc::UnboundedReceiver<Arrival>,
        environment: &Environment,
    ) -> io::Result<Self> {
        Ok(Self {
            subject: profile.subject,
            arrivals,
            connections: Connections::new(profile.ice, environment)?,
            drivers: Vec::new(),
            next_key: 0,
            have_stores_changed: false,
            last_to_leave: None,
            clock: Clock::new(environment),
            timer: Timer::new(environment),
            yield_now: YieldNow::default(),
        })
    }

    async fn run(mut self) {
        loop {
            let event = self.next_event().await;
            let now = self.clock.now();
            if self.clock.take_jump() {
                self.connections.relays.known().on_clock_jump();
                // An invitation in this event is judged by the clock.
                self.drivers.iter().for_each(Driver::on_clock_jump);
            }
            match event {
                LoopEvent::Network(event) => self.connections.on_event(*event, now),
                LoopEvent::Arrival(Some(arrival)) => self.add_driver(arrival),
                LoopEvent::Arrival(None) => break,
                LoopEvent::Other => {}
            }
            self.tick(now);
        }
        select(Box::pin(self.connections.close()), Delay::new(CLOSE_TIMEOUT)).await;
    }

    /// Waits for the next event. After a driver has left work unfinished, this yields first and
    /// then handles one event, so that a fast peer blocks neither the page nor other stores.
    async fn next_event(&mut self) -> LoopEvent {
        poll_fn(|cx| {
            if self.yield_now.poll(cx).is_pending() {
                return Poll::Pending;
            }
            let has_work = self
                .drivers
                .iter_mut()
                .fold(false, |has_work, driver| driver.poll(cx) | has_work);
            if let Poll::Ready(arrival) = self.arrivals.poll_next_unpin(cx) {
                return Poll::Ready(LoopEvent::Arrival(arrival));
            }
            if let Poll::Ready(event) = self.connections.swarm.poll_next_unpin(cx) {
                return Poll::Ready(LoopEvent::Network(Box::new(
                    event.expect("a swarm's event stream never ends"),
                )));
            }
            if has_work || self.timer.poll(cx).is_ready() {
                return Poll::Ready(LoopEvent::Other);
            }
            Poll::Pending
        })
        .await
    }

    fn add_driver(&mut self, arrival: Arrival) {
        self.next_key += 1;
        self.drivers
            .push(Driver::new(StoreKey(self.next_key), arrival, &mut self.connections));
        self.have_stores_changed = true;
    }

    /// Does everything that is due, then sets the timer for the next deadline.
    fn tick(&mut self, now: Timestamp) {
        self.dispatch(now);
        self.follow_stores(now);
        self.connections.tick(now);
        self.dispatch(now);
        for driver in &mut self.drivers {
            driver.tick(&mut self.connections, now);
            if driver.take_yield_request() {
                self.yield_now.request();
            }
        }
        self.dispatch(now);
        let deadlines = self
            .drivers
            .iter()
            .map(Driver::poll_timeout)
            .chain([self.connections.poll_timeout()]);
        self.timer.set(deadlines.flatten().min(), now);
    }

    /// Ends the drivers of stores that have gone offline, and passes on the requests of the others.
    fn follow_stores(&mut self, now: Timestamp) {
        for driver in &mut self.drivers {
            driver.follow_settings(self.subject.as_deref(), &mut self.connections, now);
        }
        while let Some(index) = self.drivers.iter().position(|driver| driver.has_ended(now)) {
            let left = self.drivers.remove(index).end(&mut self.connections);
            self.last_to_leave = left.filter(|_| self.drivers.is_empty());
            self.have_stores_changed = true;
        }
        if std::mem::take(&mut self.have_stores_changed) {
            let pace = Pace::of(self.drivers.len());
            let mut relays = Vec::new();
            for driver in &mut self.drivers {
                driver.set_pace(pace);
                driver.add_relays_to(&mut relays);
            }
            self.connections.set_relays(&relays, now);
            // The token in use may be that of a store that has left, and may have been refused.
            let mut tokens = self.drivers.iter().filter_map(Driver::token);
            if !tokens
                .clone()
                .any(|token| self.connections.token.as_ref() == Some(token))
                && let Some(token) = tokens.next()
            {
                self.connections.set_token(token, now);
            }
            // A store has come before the endpoint could end.
            self.last_to_leave.take_if(|_| !self.drivers.is_empty());
        }
    }

    /// Passes the notices of the connections to the drivers that they concern.
    fn dispatch(&mut self, now: Timestamp) {
        while let Some(notice) = self.connections.notices.pop_front() {
            match notice {
                Notice::Store(key, event) => {
                    if let Ok(index) = self.drivers.binary_search_by_key(&key, Driver::key) {
                        self.drivers[index].on_store_event(event, &mut self.connections, now);
                    }
                }
                Notice::All(event) => {
                    let is_member = event
                        .peer()
                        .is_some_and(|peer| self.drivers.iter().any(|driver| driver.has_member(peer)));
                    for driver in &mut self.drivers {
                        driver.on_shared_event(&event, is_member, &mut self.connections, now);
                    }
                }
            }
        }
    }
}
