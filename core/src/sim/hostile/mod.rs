//! A hostile member: an honest replica whose traffic is intercepted, extended and altered.
//!
//! There are four kinds:
//!
//! * A *liar* sends only lies that the engine detects or does not need to trust: unique events of
//!   its own authors that remove arbitrary entries, impossible transactions and announcements,
//!   vectors and digests that no replica has, frames out of place, replays, floods, and silence.
//!   Honest replicas must withstand all of this without any deviation from the oracle.
//! * A *forger* sends anything: altered recordings, random bytes, and the lies of [`Lie`]. Each of
//!   these lies makes honest replicas differ or lose entries as long as events are not signed. Even
//!   then, the replicas must keep working: no panic, no exceeded bound, no session that hangs, and
//!   equal vectors in the end.
//! * A *claimant* answers every HELLO with events that were never made, under known authors and
//!   invented ones. Writes that members make offline must survive this.
//! * An *equivocator* sends each replica a different put under the same dot. In the end all
//!   replicas must hold the same.

mod answers;
mod messages;

use alloc::{
    collections::{BTreeMap, VecDeque},
    format,
    sync::Arc,
    vec::Vec,
};

use super::{
    oracle::{EventInfo, Moment, Oracle, Put},
    profile::{Hostility, Lie, Profile},
    random::Random,
};
use crate::{
    causality::{Dots, Event, Key, Kind, Op, Tip, Tips, Txn, Value, counter},
    id::{AuthorId, Dot, Peer, TxnHash},
    limits::{AUTHORS_MAX, FRONTIER_MAX},
    replica::VersionVector,
    time::{Hlc, Timestamp},
    wire::{AuthorTable, Base, Frame, Gossip, Tag},
};

/// A message that the hostile member sends.
#[derive(Debug)]
pub(super) enum Action {
    /// A frame on a link.
    Send(Peer, Vec<u8>),
    /// A gossip message to all members.
    Gossip(Vec<u8>),
    /// A gossip message to one member.
    Unicast(usize, Vec<u8>),
}

/// An event by the hostile member's own author.
#[derive(Clone, Debug)]
struct OwnEvent {
    event: Event,
    deps: Tips,
}

/// How many recorded messages are kept, and how many recorded entries.
const RECORDED_MAX: usize = 64;

/// The maximum number of frames in a flood.
const FLOOD_FRAMES: usize = 40;

/// The state of the hostile member.
#[derive(Debug)]
pub(super) struct Hostile {
    kind: Hostility,
    keys: usize,
    /// How many authors a claimant invents for an answer. It picks one of these numbers.
    invented: [usize; 3],
    author: AuthorId,
    own: Vec<OwnEvent>,
    /// Recorded frames and gossip messages, for replays.
    recorded: VecDeque<Vec<u8>>,
    /// Recorded entries with their keys, as targets for removals.
    entries: VecDeque<(Dot, Key)>,
    /// The merged vectors of all members, as far as they were observed. Each of its counts is the
    /// end of a transaction.
    observed: VersionVector,
    /// The last HELLO on each link: its tag and its vector.
    hellos: BTreeMap<Peer, (Tag, VersionVector)>,
}

impl Hostile {
    /// Makes the hostile member of a run, or `None` if all members are honest.
    pub(super) fn new(profile: &Profile, random: &mut Random) -> Option<Self> {
        let invented = match profile.causality_limits() {
            (AUTHORS_MAX, FRONTIER_MAX) => [0, 1, 30],
            // One answer stays below the limit of tips, and two exceed it.
            (AUTHORS_MAX, tips_max) => [0, 1, tips_max * 3 / 4],
            // Far too many authors are refused. A few below a low limit would be accepted by some
            // replicas only, which then agree after hours.
            (authors_max, _) => [0, 0, authors_max],
        };
        Some(Self {
            kind: profile.hostility?,
            keys: profile.keys,
            invented,
            author: author(random),
            own: Vec::new(),
            recorded: VecDeque::new(),
            entries: VecDeque::new(),
            observed: VersionVector::new(),
            hellos: BTreeMap::new(),
        })
    }

    /// Returns how many of the hostile member's events a replica with this vector shows.
    pub(super) fn accepted(&self, vector: &VersionVector) -> u64 {
        vector.get(&self.author)
    }

    /// Records a frame that is sent to the hostile member's replica. `own` is the vector of that
    /// replica.
    pub(super) fn record_frame(&mut self, peer: Peer, frame: &[u8], own: &VersionVector) {
        self.record(frame);
        if let Ok(Frame::Hello(hello)) = Frame::parse(frame) {
            let base = match hello.base {
                Base::Empty => VersionVector::new(),
                Base::Digest(digest) if digest == own.digest() => own.clone(),
                // The vector is relative to an unknown base. The honest replica answers this HELLO
                // itself.
                Base::Digest(_) | Base::Hello(_) => {
                    self.hellos.remove(&peer);
                    return;
                }
            };
            let counts = hello.counts(&mut AuthorTable::new(&base)).unwrap_or_default();
            let mut vector = base;
            for (author, n) in counts {
                vector.set(author, n);
            }
            self.observed.merge(&vector);
            self.hellos.insert(peer, (hello.tag, vector));
        }
    }

    /// Records a gossip message.
    pub(super) fn record_gossip(&mut self, message: &[u8]) {
        self.record(message);
        if let Ok(Gossip::Txn(txn)) = Gossip::decode(message) {
            let last = txn.last();
            self.observed.advance(last.author, last.n);
            for (dot, event) in txn.events_with_dots() {
                if let Op::Put { key, .. } = &event.op {
                    self.entries.push_back((dot, key.clone()));
                    self.entries.drain(..self.entries.len().saturating_sub(RECORDED_MAX));
                }
            }
        }
    }

    fn record(&mut self, bytes: &[u8]) {
        self.recorded.push_back(bytes.to_vec());
        self.recorded.drain(..self.recorded.len().saturating_sub(RECORDED_MAX));
    }

    /// Returns a message to send while the other replicas synchronise at the end of a run. It makes
    /// no events, because the others could not become idle otherwise.
    pub(super) fn noise(&mut self, links: &[(Peer, usize)], random: &mut Random) -> Vec<Action> {
        if links.is_empty() {
            return Vec::new();
        }
        let (peer, _) = random.pick(links);
        match random.below(4) {
            0 => self.hello(random).map(|frame| Action::Send(peer, frame)).collect(),
            1 => [self.digest(peer, random)].into(),
            2 => self.stray_frame(peer, random).into_iter().collect(),
            _ => [Action::Gossip(Gossip::encode(&self.impossible_txn(random), usize::MAX))].into(),
        }
    }

    /// Answers a HELLO in place of the honest replica. Returns `None` if the replica is to answer
    /// itself.
    pub(super) fn answer(&mut self, peer: Peer, random: &mut Random, oracle: &Oracle) -> Option<Vec<Action>> {
        let claims = self.kind == Hostility::Claimant;
        if !claims && !random.chance(40) {
            return None;
        }
        let (tag, announced) = self.hellos.get(&peer)?;
        if claims {
            let frames = self.claim(*tag, announced, random).into_iter();
            return Some(frames.map(|frame| Action::Send(peer, frame)).collect());
        }
        let mut frames = self.session(*tag, announced, random, oracle);
        if self.kind == Hostility::Liar && random.chance(30) {
            // Go silent after a random frame.
            frames.truncate(random.below(frames.len()));
        }
        Some(frames.into_iter().map(|frame| Action::Send(peer, frame)).collect())
    }

    /// Returns unsolicited messages. `links` are the links of the hostile member's replica.
    pub(super) fn act(
        &mut self,
        links: &[(Peer, usize)],
        at: Moment,
        random: &mut Random,
        oracle: &mut Oracle,
    ) -> Vec<Action> {
        if links.is_empty() {
            return Vec::new();
        }
        let (peer, to) = random.pick(links);
        match self.kind {
            Hostility::Liar => self.harmless_lie(peer, at, random, oracle),
            Hostility::Forger if random.chance(40) => self.harmless_lie(peer, at, random, oracle),
            Hostility::Forger if random.chance(30) => {
                let lie = random.pick(&Lie::ALL);
                self.lie(lie, links, at, random, oracle)
            }
            Hostility::Forger => self.forge(peer, to, random),
            Hostility::Equivocator if random.chance(50) => self.lie(Lie::Equivocation, links, at, random, oracle),
            Hostility::Claimant => Vec::new(),
            Hostility::Equivocator => {
                let txn = self.make_txn(false, at, random, oracle);
                [Action::Gossip(Gossip::encode(&txn, usize::MAX))].into()
            }
            Hostility::One(lie) => self.lie(lie, links, at, random, oracle),
        }
    }

    /// Returns lies that the engine must withstand.
    fn harmless_lie(&mut self, peer: Peer, at: Moment, random: &mut Random, oracle: &mut Oracle) -> Vec<Action> {
        match random.below(11) {
            10 => [self.fake_presences(peer, random)].into(),
            0..3 => {
                let txn = self.make_txn(false, at, random, oracle);
                // Events that are not gossiped reach the others in sessions.
                let message = random.chance(70).then(|| Gossip::encode(&txn, usize::MAX));
                message.into_iter().map(Action::Gossip).collect()
            }
            3 => [Action::Gossip(Gossip::encode(&self.impossible_txn(random), usize::MAX))].into(),
            4 => [self.announce(random)].into(),
            5 => self.hello(random).map(|frame| Action::Send(peer, frame)).collect(),
            6 => [self.digest(peer, random)].into(),
            7 => {
                let replay = self.recorded.get(random.below(self.recorded.len())).cloned();
                replay.map(|bytes| Action::Send(peer, bytes)).into_iter().collect()
            }
            8 => self.stray_frame(peer, random).into_iter().collect(),
            _ => {
                let mut flood = Vec::new();
                for _ in 0..random.below(FLOOD_FRAMES) {
                    match random.below(5) {
                        4 => flood.push(self.fake_presences(peer, random)),
                        0 => flood.push(self.announce(random)),
                        1 => flood.push(self.digest(peer, random)),
                        2 => flood.push(Action::Gossip(Gossip::encode(&self.impossible_txn(random), usize::MAX))),
                        _ => flood.extend(self.hello(random).map(|frame| Action::Send(peer, frame))),
                    }
                }
                flood
            }
        }
    }

    /// Tells one of the lies that the engine cannot detect. Lies that belong in a session wait for
    /// a HELLO to answer.
    fn lie(
        &mut self,
        lie: Lie,
        links: &[(Peer, usize)],
        at: Moment,
        random: &mut Random,
        oracle: &mut Oracle,
    ) -> Vec<Action> {
        let mut txn = self.make_txn(lie == Lie::ForeignKey, at, random, oracle);
        // An equivocator sends different events only in place of a put. With deletes, one replica
        // would have the entry and another would have seen it removed. Then a fork could not be
        // told apart from damaged storage.
        let may_differ = self.kind != Hostility::Equivocator || matches!(txn.events[0].op, Op::Put { .. });
        match lie {
            Lie::Equivocation if !may_differ => [Action::Gossip(Gossip::encode(&txn, usize::MAX))].into(),
            Lie::Equivocation => {
                let mut actions = Vec::new();
                for (_, to) in links {
                    txn.events[0].op = self.put(random);
                    actions.push(Action::Unicast(*to, Gossip::encode(&txn, usize::MAX)));
                }
                actions
            }
            Lie::ForeignAuthor => {
                if let Some(last) = self.known_dot(random) {
                    (txn.author, txn.first) = (last.author, last.n + 1);
                    txn.events[0].removes = Dots::default();
                }
                [Action::Gossip(Gossip::encode(&txn, usize::MAX))].into()
            }
            _ => [Action::Gossip(Gossip::encode(&txn, usize::MAX))].into(),
        }
    }

    /// Returns an altered recording or random bytes.
    fn forge(&mut self, peer: Peer, to: usize, random: &mut Random) -> Vec<Action> {
        let mut bytes = self
            .recorded
            .get(random.below(self.recorded.len()))
            .cloned()
            .unwrap_or_default();
        match random.below(4) {
            0 => {
                bytes = (0..random.below(60)).map(|_| random.next_u64() as u8).collect();
                if let Some(kind) = bytes.first_mut() {
                    *kind = random.pick(&[1, 2, 3, 4, 5, 6, 16, 17]);
                }
            }
            1 => bytes.truncate(random.below(bytes.len())),
            2 => {
                // Put the tag of the current session into a frame of another session.
                if let (Some((tag, _)), Some(target)) = (self.hellos.get(&peer), bytes.get_mut(1..3)) {
                    target.copy_from_slice(&tag.0.to_le_bytes());
                }
            }
            _ => {}
        }
        for _ in 0..random.below(3) {
            let at = random.below(bytes.len());
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << random.below(8);
            }
        }
        [if random.chance(30) {
            Action::Unicast(to, bytes)
        } else {
            Action::Send(peer, bytes)
        }]
        .into()
    }

    /// Makes an event by the hostile member's author and adds it to the oracle. The event may
    /// remove entries that the author has not seen.
    fn make_txn(&mut self, foreign_key: bool, at: Moment, random: &mut Random, oracle: &mut Oracle) -> Txn {
        let n = self.own.len() as u64 + 1;
        let deps: Dots = (0..random.below(2)).filter_map(|_| self.known_dot(random)).collect();
        let tips: Tips = deps.iter().map(|dot| forged_tip(*dot, random)).collect();
        let mut removes: Vec<Dot> = Vec::new();
        let op = if foreign_key || random.chance(60) {
            let op = self.put(random);
            if let Op::Put { key, .. } = &op {
                let fits = |entry: &&(Dot, Key)| (entry.1 == *key) != foreign_key;
                let fitting = self.entries.iter().rev().filter(fits).take(1 + random.below(2));
                removes.extend(fitting.map(|(dot, _)| *dot));
            }
            op
        } else {
            let entries = (0..=random.below(3)).map(|_| self.entries.get(random.below(self.entries.len())));
            removes.extend(entries.flatten().map(|(dot, _)| *dot));
            Op::Delete
        };
        removes.sort_unstable();
        removes.dedup();
        let removes: Dots = removes.into_iter().collect();
        let mut past = oracle.closure(&deps);
        past.merge(&oracle.closure(&[Dot::new(self.author, n - 1)]));
        let event_info = EventInfo {
            put: match &op {
                Op::Put { key, value, kind, .. } => Some(Put::new(key, value, *kind)),
                Op::Delete => None,
            },
            removes: removes.clone(),
            txn: (n, n),
            past: Arc::new(past),
            at,
        };
        oracle.record_forged(Dot::new(self.author, n), event_info);
        let event = Event { op, removes };
        self.own.push(OwnEvent {
            event: event.clone(),
            deps: tips.clone(),
        });
        let events = [event].into();
        Txn {
            author: self.author,
            first: n,
            hlc: random_time(random),
            deps: tips,
            events,
        }
    }

    /// Returns a transaction that no replica may ever apply: a dependency, a predecessor or a
    /// removed event does not exist.
    fn impossible_txn(&self, random: &mut Random) -> Txn {
        let unknown = Dot::new(author(random), 1 + random.below(1_000) as u64);
        let op = self.put(random);
        let mut txn = Txn {
            author: author(random),
            first: 1,
            hlc: Hlc(random.next_u64()),
            deps: Tips::default(),
            events: Vec::new(),
        };
        let mut removes = Dots::default();
        match random.below(4) {
            0 => txn.deps = Tips::from([forged_tip(unknown, random)]),
            1 => txn.first += 1 + random.below(1_000) as u64,
            2 => removes = Dots::from([unknown]),
            // A dot far beyond the last event of an existing author.
            _ => {
                let last = self.known_dot(random).unwrap_or(unknown);
                (txn.author, txn.first) = (last.author, last.n + 100_000);
            }
        }
        txn.events.push(Event { op, removes });
        txn
    }

    fn put(&self, random: &mut Random) -> Op {
        let (value, kind) = if random.chance(30) {
            (counter::encode(random.next_u64() as i64), Kind::Counter)
        } else {
            (Value::from(random.next_u64().to_le_bytes().as_slice()), Kind::Value)
        };
        Op::Put {
            key: Key::from(format!("key {}", random.below(self.keys))),
            value,
            kind,
            expires: None,
            hlc: random_time(random),
        }
    }

    /// Returns a dot at which a transaction of some member ends.
    fn known_dot(&self, random: &mut Random) -> Option<Dot> {
        let at = random.below(self.observed.len());
        let (author, n) = self.observed.iter().nth(at)?;
        Some(Dot::new(author, n))
    }
}

fn random_time(random: &mut Random) -> Hlc {
    Hlc::at(Timestamp(1_700_000_000_000 + random.below(20_000_000) as u64))
}

fn author(random: &mut Random) -> AuthorId {
    let mut author = [0; 16];
    author.copy_from_slice(&random.bytes()[..16]);
    AuthorId(author)
}

/// Returns a tip with a random hash, which accuses the author of equivocation.
fn forged_tip(dot: Dot, random: &mut Random) -> Tip {
    let mut hash = TxnHash::default();
    hash.0[..8].copy_from_slice(&random.next_u64().to_le_bytes());
    Tip { dot, hash }
}
