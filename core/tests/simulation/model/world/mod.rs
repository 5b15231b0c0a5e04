//! Three replicas, the messages between them, and every step that may happen next.
//!
//! Each gossip message can be received by any replica, at any time and any number of times. Not
//! receiving it is loss, receiving it again is duplication, and every order is possible. Frames of
//! a link arrive in order until the link is cut. After a crash, a disk holds any prefix of the
//! batches that it was given. The clock stands still except in a pause, in which every timer of a
//! session expires.

mod schedules;
mod scope;

use std::sync::Arc;

use gossipstore_core::id::{Dot, Peer};
pub(crate) use scope::Scope;

use super::{
    rules::{Fault, Rule},
    snapshot::Snapshot,
    step::{Edit, Opening, Step},
    table::Number,
    turn_cache::TurnCache,
};

/// The number of replicas, which is also the number of pairs.
pub(crate) const REPLICAS: usize = 3;

/// The two ends of each link.
pub(crate) const PAIRS: [[usize; 2]; REPLICAS] = [[0, 1], [1, 2], [2, 0]];

/// All states within a scope.
pub(crate) struct Worlds {
    scope: Scope,
    pub(crate) cache: TurnCache,
    /// The initial states of the replicas.
    untouched: [Number; REPLICAS],
}

/// One state of the world.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct World {
    pub(crate) replicas: [Number; REPLICAS],
    openings: [u8; REPLICAS],
    /// The batches that a crash may leave on each disk. Empty if no crash is left.
    disks: [Vec<Number>; REPLICAS],
    /// The links, in the order of [`PAIRS`].
    pub(crate) links: [Option<Link>; REPLICAS],
    /// All gossip messages so far, each with its sender.
    pub(crate) gossip: Vec<(usize, Number)>,
    pub(crate) history: Number,
    /// The last write that a crash has lost, and the replica that made it.
    pub(crate) lost: Option<(usize, Dot)>,
    links_left: u8,
    crashes_left: u8,
    pauses: u8,
    /// The violation, if there is one. Such a state has no successors.
    pub(crate) fault: Option<Fault>,
}

/// A link that is up.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Link {
    /// The frames in flight to each end.
    pub(crate) queues: [Vec<Number>; 2],
    /// The states of both ends when the link came up, until the sessions that it started are over.
    pub(crate) initial: Option<[Number; 2]>,
}

/// A step that may happen next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    Edit { at: usize, edit: Edit },
    Gossip { at: usize, from: usize, message: Number },
    Receive { pair: usize, end: usize },
    Connect { pair: usize },
    Cut { pair: usize },
    Crash { at: usize, kept: usize },
    Pause,
}

impl Worlds {
    pub(crate) fn new(scope: Scope) -> Self {
        let cache = TurnCache::new(scope.ring_records);
        let untouched = [0, 1, 2].map(|replica| {
            let opening = Opening {
                replica,
                earlier: 0,
                disk: Vec::new(),
                pauses: 0,
            };
            cache.open(&opening).expect("an empty disk can be opened")
        });
        Self {
            scope,
            cache,
            untouched,
        }
    }

    pub(crate) fn snapshots(&self, world: &World) -> [Arc<Snapshot>; REPLICAS] {
        world.replicas.map(|replica| self.cache.snapshot(replica))
    }

    /// Feeds a step to a replica and puts its messages in flight.
    fn feed(&self, world: &mut World, at: usize, step: Step) -> Result<(), Fault> {
        let before = world.replicas[at];
        let Some(turn) = self.cache.turn(before, step, world.pauses) else {
            return Ok(());
        };
        if let Some(fault) = &turn.fault {
            return Err(fault.clone());
        }
        world.replicas[at] = turn.next;
        for (peer, frame) in &turn.frames {
            let (pair, end) = link_end(at, peer.0 as usize);
            if let Some(link) = &mut world.links[pair] {
                link.queues[end].push(*frame);
            }
        }
        for message in &turn.gossip {
            world.gossip.push((at, *message));
            world.gossip.sort_unstable();
        }
        // Without a crash to come, the disks have no effect, and recording them would only multiply
        // the states.
        if world.crashes_left > 0 {
            world.disks[at].extend(&turn.batches);
        }
        // Only an own transaction is gossiped: an edit, or the delete of an expired entry.
        if let Some(batch) = turn.batches.last().filter(|_| !turn.gossip.is_empty()) {
            world.history = self.cache.record_txn(world.history, [before, turn.next], *batch)?;
        }
        let (history, after) = (self.cache.history(world.history), self.cache.snapshot(turn.next));
        let is_lost = |dot: &&Dot| !history.removers(dot).any(|by| after.vector.covers(&by));
        if let Some(dot) = turn.dropped.iter().find(is_lost) {
            let message = format!("{dot:?} has disappeared, and no visible event removes it");
            return Err(Fault::new(Rule::NoLostUpdate, message));
        }
        self.cache.check(turn.next, world.history).map_or(Ok(()), Err)
    }

    fn perform(&self, world: &mut World, action: &Action) -> Result<(), Fault> {
        match *action {
            Action::Edit { at, edit } => self.feed(world, at, Step::Edit(edit)),
            Action::Gossip { at, from, message } => self.feed(world, at, gossip_step(world, at, from, message)),
            Action::Receive { pair, end } => self.receive(world, pair, end),
            Action::Connect { pair } => {
                self.cut(world, pair)?;
                let [a, b] = PAIRS[pair];
                world.links_left -= 1;
                world.links[pair] = Some(Link {
                    queues: [Vec::new(), Vec::new()],
                    initial: Some([world.replicas[a], world.replicas[b]]),
                });
                self.feed(world, a, Step::Up(peer(b)))?;
                self.feed(world, b, Step::Up(peer(a)))
            }
            Action::Cut { pair } => self.cut(world, pair),
            Action::Crash { at, kept } => self.crash(world, at, kept),
            Action::Pause => {
                world.pauses += 1;
                for link in world.links.iter_mut().flatten() {
                    // The pause may end the session by its timeout.
                    link.initial = None;
                }
                (0..REPLICAS).try_for_each(|at| self.feed(world, at, Step::Tick))
            }
        }
    }

    /// Delivers the next frame to one end of a link.
    fn receive(&self, world: &mut World, pair: usize, end: usize) -> Result<(), Fault> {
        let Some(link) = &mut world.links[pair] else {
            return Ok(());
        };
        let (to, from) = (PAIRS[pair][end], PAIRS[pair][1 - end]);
        let frame = link.queues[end].remove(0);
        let drained = link.queues[end].is_empty();
        self.feed(
            world,
            to,
            Step::Receive {
                peer: peer(from),
                frame,
            },
        )?;
        if drained {
            self.feed(world, from, Step::Drained(peer(to)))?;
        }
        let Some(link) = &mut world.links[pair] else {
            return Ok(());
        };
        if link.queues.iter().any(|queue| !queue.is_empty()) {
            return Ok(());
        }
        let Some(initial) = link.initial.take() else {
            return Ok(());
        };
        for end in [0, 1] {
            let receiver = self.cache.snapshot(world.replicas[PAIRS[pair][end]]);
            let initial = &self.cache.snapshot(initial[1 - end]).vector;
            if !receiver.vector.dominates(initial) {
                let message = format!("no frame is in flight, and {initial:?} has not arrived");
                return Err(Fault::new(Rule::SessionsDeliver, message));
            }
        }
        Ok(())
    }

    /// Cuts a link, if it is up.
    fn cut(&self, world: &mut World, pair: usize) -> Result<(), Fault> {
        if world.links[pair].take().is_none() {
            return Ok(());
        }
        let [a, b] = PAIRS[pair];
        self.feed(world, a, Step::Down(peer(b)))?;
        self.feed(world, b, Step::Down(peer(a)))
    }

    /// Crashes a replica and opens it again from the first `kept` batches that it had given to its
    /// disk.
    fn crash(&self, world: &mut World, at: usize, kept: usize) -> Result<(), Fault> {
        let crashed = self.cache.snapshot(world.replicas[at]);
        let links: Vec<_> = world.links_of(at).collect();
        links.into_iter().try_for_each(|pair| self.cut(world, pair))?;
        world.crashes_left -= 1;
        world.openings[at] += 1;
        world.disks[at].truncate(kept);
        world.replicas[at] = self.cache.open(&Opening {
            replica: at,
            earlier: world.openings[at],
            disk: world.disks[at].clone(),
            pauses: world.pauses,
        })?;
        let opened = self.cache.snapshot(world.replicas[at]);
        let last = crashed
            .author
            .map(|author| Dot::new(author, crashed.vector.get(&author)));
        world.lost = last
            .filter(|dot| dot.n > 0 && !opened.vector.covers(dot))
            .map(|dot| (at, dot));
        if world.crashes_left == 0 {
            world.disks = Default::default();
        }
        self.cache.check(world.replicas[at], world.history).map_or(Ok(()), Err)
    }

    /// Returns the gossip messages that would change the state of a replica.
    fn gossip_actions(&self, world: &World, at: usize) -> impl Iterator<Item = Action> {
        let changes = move |(from, message): &(usize, Number)| {
            let step = gossip_step(world, at, *from, *message);
            self.cache.turn(world.replicas[at], step, world.pauses).is_some()
        };
        let messages = world.gossip.iter().copied().filter(changes);
        messages.map(move |(from, message)| Action::Gossip { at, from, message })
    }

    /// Returns whether no message is in flight that would change a state.
    pub(crate) fn is_quiet(&self, world: &World) -> bool {
        let mut queues = world.links.iter().flatten().flat_map(|link| &link.queues);
        queues.all(Vec::is_empty) && (0..REPLICAS).all(|at| self.gossip_actions(world, at).next().is_none())
    }
}

impl World {
    /// Returns the links of a replica that are up.
    fn links_of(&self, at: usize) -> impl Iterator<Item = usize> {
        let up = move |pair: &usize| PAIRS[*pair].contains(&at) && self.links[*pair].is_some();
        (0..REPLICAS).filter(up)
    }
}

/// Returns the peer number of a replica, which is the same for all others.
fn peer(at: usize) -> Peer {
    Peer(at as u64)
}

/// Returns the link between two replicas, and which of its ends `to` is.
fn link_end(from: usize, to: usize) -> (usize, usize) {
    let joins = |ends: &[usize; 2]| ends.contains(&from) && ends.contains(&to);
    let pair = PAIRS.iter().position(joins).expect("every two replicas form a pair");
    (pair, usize::from(PAIRS[pair][1] == to))
}

/// Returns the step in which a replica receives a gossip message. The message has a sending peer
/// only if its author is linked to the replica.
fn gossip_step(world: &World, at: usize, from: usize, message: Number) -> Step {
    let up = at != from && world.links[link_end(from, at).0].is_some();
    Step::Gossip {
        from: up.then(|| peer(from)),
        message,
    }
}
