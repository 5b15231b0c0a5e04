//! Tests that a replica can read back everything that it has accepted. A store that is closed and
//! opened again shows the same, after any input from its members. The tests use sessions and gossip
//! that no honest replica would send, and read the disk again after each.

use std::time::Duration;

use gossipstore_core::{
    causality::{Dots, Entry, Equivocation, Event, Frontier, Kind, Op, StoredValue, Tip, Txn, VersionVector, counter},
    disk::DiskReader,
    id::{AuthorId, Dot, Peer, TxnHash},
    limits::{AUTHORS_MAX, FRONTIER_MAX},
    replica::{Command, CommandError, Event as ReplicaEvent, Input, Key, Opened, Opener, Replica, Scan},
    sync::SessionError,
    testing::reopen,
    time::{Hlc, Timestamp},
    wire::{AuthorTable, End, EventWriter, Frame, Gossip, LeafWriter, LiveBlock, TIMESTAMP_ORIGIN, Tag},
};

use crate::support::{
    Driver, config, put,
    stored::{SMALL, StoredReplica, delete, store},
};

/// The complete readable state of a replica.
#[derive(PartialEq)]
struct VisibleState {
    values: Vec<(Key, Dot, StoredValue)>,
    vector: VersionVector,
    frontier: Vec<Tip>,
    forks: Vec<Equivocation>,
}

impl VisibleState {
    fn of(replica: &Replica) -> Self {
        let all = Scan::default();
        let values = replica.scan(&all).flat_map(|item| {
            let siblings = replica.siblings(item.key).values.into_iter();
            siblings.map(|sibling| (item.key.into(), sibling.dot, sibling.value))
        });
        Self {
            values: values.collect(),
            vector: replica.vector().clone(),
            frontier: replica.frontier().to_vec(),
            forks: replica.store().equivocations().copied().collect(),
        }
    }
}

/// Opens a replica from the disk and checks that it shows the same as the running one.
fn assert_opens(stored: &mut StoredReplica, case: &str) -> Opened {
    stored.settle();
    let reader = DiskReader::new(store(), SMALL);
    let opened = Opener::new(config(2), stored.driver.now, reader).open_all(&stored.records);
    let opened = opened
        .unwrap_or_else(|error| panic!("{case}: {error}"))
        .expect("the disk holds a replica");
    assert!(
        VisibleState::of(&opened.replica) == VisibleState::of(&stored.driver.replica),
        "{case}: the opened replica shows another state"
    );
    opened
}

/// A member that sends arbitrary claims.
struct Member {
    state: u64,
    peers: u64,
    authors: Vec<AuthorId>,
}

impl Member {
    fn new(seed: u64) -> Self {
        Self {
            state: seed,
            peers: 100,
            authors: (1..5).map(|author| AuthorId([author; 16])).collect(),
        }
    }

    fn below(&mut self, below: u64) -> u64 {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.state >> 33) % below
    }

    /// Links to the replica as a new peer each time. Returns the peer and the tag of the HELLO that
    /// the replica sends.
    fn link(&mut self, stored: &mut StoredReplica) -> (Peer, Tag) {
        for peer in stored.driver.replica.peers().collect::<Vec<_>>() {
            stored.driver.feed(Input::PeerDown { peer });
        }
        stored.driver.sent.clear();
        self.peers += 1;
        let peer = Peer(self.peers);
        stored.driver.feed(Input::writer_up(peer));
        let tag = stored
            .driver
            .sent
            .iter()
            .find_map(|(_, frame)| match Frame::parse(frame) {
                Ok(Frame::Hello(hello)) => Some(hello.tag),
                _ => None,
            });
        (peer, tag.expect("a HELLO"))
    }

    fn dot(&mut self, vector: &VersionVector) -> Option<Dot> {
        let at = self.below(vector.len().max(1) as u64) as usize;
        let (author, n) = vector.iter().nth(at)?;
        Some(Dot::new(author, 1 + self.below(n.min(20))))
    }

    fn op(&mut self) -> Op {
        let (key, n) = (Key::from(format!("key {}", self.below(12))), self.below(1 << 20) as i64);
        match self.below(4) {
            0 => Op::Delete,
            1 => Op::Put {
                key,
                value: counter::encode(n),
                kind: Kind::Counter,
                expires: None,
                hlc: Hlc::default(),
            },
            2 => Op::Put {
                key,
                value: vec![n as u8; 600].into(),
                kind: Kind::Value,
                expires: None,
                hlc: Hlc::default(),
            },
            _ => Op::Put {
                key,
                value: n.to_le_bytes().as_slice().into(),
                kind: Kind::Value,
                expires: None,
                hlc: Hlc::default(),
            },
        }
    }

    fn removes(&mut self, vector: &VersionVector, dot: Dot) -> Dots {
        let dots: Vec<_> = (0..self.below(4)).filter_map(|_| self.dot(vector)).collect();
        dots.into_iter()
            .filter(|removed| removed.author != dot.author || removed.n < dot.n)
            .collect()
    }

    fn author(&mut self, vector: &VersionVector) -> AuthorId {
        let known = self.dot(vector).filter(|_| self.below(3) == 0);
        let at = self.below(4) as usize;
        known.map_or(self.authors[at], |dot| dot.author)
    }

    /// Gossips a transaction that is mostly valid.
    fn gossip(&mut self, stored: &mut StoredReplica) {
        let vector = stored.driver.replica.vector().clone();
        let author = self.author(&vector);
        let first = vector.get(&author) + 1;
        let hlc = Hlc::at(Timestamp(1_700_000_000_000 + self.below(1_000_000)));
        let events = (0..=self.below(4)).map(|at| {
            let (op, removes) = (self.op(), self.removes(&vector, Dot::new(author, first + at)));
            Event { op, removes }
        });
        let events: Vec<_> = events.collect();
        let deps = self.dot(&vector).map(|dot| self.tip(dot)).into_iter().collect();
        let txn = Txn {
            author,
            first,
            hlc,
            deps,
            events,
        };
        if let Ok(message) = Gossip::decode(&Gossip::encode(&txn, 48 * 1024)) {
            stored.driver.feed(Input::Gossiped { peer: None, message });
        }
    }

    fn tip(&mut self, dot: Dot) -> Tip {
        let hash = TxnHash([self.below(3) as u8; 16]);
        Tip { dot, hash }
    }

    /// Answers a HELLO with arbitrary events, counts and tips.
    fn session(&mut self, stored: &mut StoredReplica) {
        let (peer, tag) = self.link(stored);
        let announced = stored.driver.replica.vector().clone();
        let mut writer = EventWriter::new(AuthorTable::new(&announced), TIMESTAMP_ORIGIN);
        let (mut vector, mut events) = (announced.clone(), Vec::new());
        for _ in 0..self.below(30) {
            let author = self.author(&vector);
            let dot = Dot::new(author, vector.get(&author) + 1 + self.below(2));
            let removes = self.removes(&vector, dot);
            match self.op() {
                Op::Put {
                    key,
                    value,
                    kind,
                    expires,
                    ..
                } => {
                    let entry = Entry {
                        dot,
                        key,
                        value: value.into(),
                        kind,
                        expires,
                        hlc: Hlc(TIMESTAMP_ORIGIN.0 + self.below(1 << 30)),
                        removes,
                        deferred: false,
                    };
                    writer.live(&entry.as_ref(), false, &mut events);
                }
                Op::Delete if self.below(4) == 0 => writer.forgotten(dot, &mut events),
                Op::Delete => writer.dead(dot, &removes, &mut events),
            }
            vector.set(author, dot.n);
        }
        let mut claimed = Vec::new();
        for _ in 0..self.below(4) {
            let author = self.author(&vector);
            let n = [0, 1, vector.get(&author) + self.below(9), 1 << 52][self.below(4) as usize];
            vector.set(author, n);
            claimed.push((author, n));
        }
        let mut frames = Vec::new();
        if !events.is_empty() {
            let frame = Frame::Events {
                tag,
                sequence: 0,
                remaining: 0,
                events: &events,
            };
            frames.push(frame.encode());
        }
        let named = self.below(3) == 0;
        if named || self.below(3) == 0 {
            let mut leaves = LeafWriter::default();
            let mut authors: Vec<_> = (0..self.below(4)).filter_map(|_| self.dot(&vector)).collect();
            authors.sort_unstable();
            authors.dedup_by_key(|dot| dot.author);
            for Dot { author, .. } in authors {
                let live = [self.below(1 << 30) | 1, 0, 0, 0];
                leaves.push(&LiveBlock { author, block: 0, live }, writer.authors());
            }
            for leaves in leaves.finish(writer.authors()) {
                let (sequence, leaves) = (frames.len() as u64, &leaves[..]);
                frames.push(Frame::Leaves { tag, sequence, leaves }.encode());
            }
        }
        let tips = (0..self.below(5)).filter_map(|_| self.dot(&vector)).collect::<Vec<_>>();
        let end = End {
            judged: self.below(4) > 0,
            named,
            vector: claimed,
            frontier: tips.into_iter().map(|dot| self.tip(dot)).collect(),
            ..End::default()
        };
        frames.extend(end.frames(tag, frames.len() as u64, writer.authors()));
        if self.below(4) == 0 {
            // Flip one bit of one frame.
            let at = self.below(frames.len() as u64) as usize;
            let byte = self.below(frames[at].len() as u64) as usize;
            frames[at][byte] ^= 1 << self.below(8);
        }
        for frame in frames {
            stored.driver.feed(Input::Received { peer, frame });
        }
    }
}

#[test]
fn state_received_from_members_survives_a_restart() {
    let mut changed = 0;
    for seed in 0..150 {
        let (mut stored, mut member) = (StoredReplica::new(SMALL), Member::new(seed));
        stored.transact([put("key 1", "mine")]);
        for step in 0..20 {
            let before = stored.driver.replica.digest();
            match member.below(8) {
                0 => stored.transact([put(&format!("key {}", member.below(12)), "mine")]),
                1 => stored.transact([delete(format!("key {}", member.below(12)))]),
                2..=4 => member.gossip(&mut stored),
                _ => member.session(&mut stored),
            }
            changed += usize::from(stored.driver.replica.digest() != before);
            assert_opens(&mut stored, &format!("seed {seed}, step {step}"));
        }
    }
    assert!(changed > 1_000, "{changed} steps changed the state");
}

fn invented(author: u32) -> AuthorId {
    let mut id = [9; 16];
    id[..4].copy_from_slice(&author.to_be_bytes());
    AuthorId(id)
}

/// Answers a HELLO with an END that covers one event of each of these authors and describes none.
/// The END covers none of the replica's own events.
fn claim(member: &mut Member, stored: &mut StoredReplica, authors: impl Iterator<Item = u32>, are_tips: bool) {
    let (peer, tag) = member.link(stored);
    let mut vector: Vec<_> = authors.map(|author| (invented(author), 1)).collect();
    let tips = vector.iter().map(|(author, n)| Tip {
        dot: Dot::new(*author, *n),
        hash: TxnHash([1; 16]),
    });
    let frontier = if are_tips { tips.collect() } else { Vec::new() };
    let announced = stored.driver.replica.vector().clone();
    vector.extend(
        stored
            .driver
            .replica
            .store()
            .own_authors()
            .iter()
            .map(|(author, _)| (author, 0)),
    );
    let end = End {
        judged: true,
        frontier,
        vector,
        ..End::default()
    };
    let mut table = AuthorTable::new(&announced);
    for frame in end.frames(tag, 0, &mut table) {
        stored.driver.feed(Input::Received { peer, frame });
    }
}

fn refusals(driver: &Driver) -> Vec<&SessionError> {
    let refused = driver.events.iter().filter_map(|event| match event {
        ReplicaEvent::SessionFailed { error, .. } => Some(error),
        _ => None,
    });
    refused.collect()
}

#[test]
fn a_frontier_at_its_limit_is_joined_without_a_local_write() {
    let (mut stored, mut member) = (StoredReplica::new(SMALL), Member::new(1));
    stored.transact([put("key", "mine")]);
    let max = FRONTIER_MAX as u32;
    claim(&mut member, &mut stored, 0..max - 1, true);
    assert_eq!(refusals(&stored.driver), [] as [&SessionError; 0]);
    // The frontier is at its limit, so it is joined at the next tick.
    assert_eq!(stored.driver.replica.frontier().len(), FRONTIER_MAX);
    assert_opens(&mut stored, "a long frontier");
    stored.driver.advance_time(Duration::ZERO);
    assert_eq!(stored.driver.replica.frontier().len(), 1);
    assert_eq!(stored.driver.get("key"), Some("mine".into()));
    assert_opens(&mut stored, "a frontier that was joined");

    claim(&mut member, &mut stored, max..2 * max, true);
    assert_eq!(refusals(&stored.driver), [&SessionError::TooManyTips]);
}

/// Returns a store as an older version may have left it: with this many authors, each of them with
/// a tip.
fn outdated(authors: u32) -> StoredReplica {
    let mut stored = StoredReplica::new(SMALL);
    stored.transact([put("key", "mine")]);
    let mut batch = stored.driver.batches.pop().expect("just written");
    let vector = (0..authors).map(|author| (invented(author), 1));
    batch.vector.extend(vector);
    batch.vector.sort_unstable();
    let tips = (0..authors).map(|author| Tip {
        dot: Dot::new(invented(author), 1),
        hash: TxnHash([1; 16]),
    });
    batch.frontier = Frontier::new(tips);
    stored.driver.batches.push(batch.clone());
    let replica = reopen(config(1), stored.driver.now, [batch]).expect("an undamaged disk");
    stored.driver.replace(replica);
    let Opened { replica, .. } = assert_opens(&mut stored, "a store of an older version");
    stored.driver.replace(replica);
    stored
}

#[test]
fn reads_and_joins_an_overlong_frontier_of_an_older_version() {
    let mut stored = outdated(FRONTIER_MAX as u32 * 20);
    // The frontier is joined before any peer learns of it.
    stored.driver.feed(Input::writer_up(Peer(1)));
    stored.driver.advance_time(Duration::ZERO);
    assert_eq!(stored.driver.replica.frontier().len(), 1);
    assert_opens(&mut stored, "a frontier that was joined");
}

#[test]
fn limits_the_new_authors_accepted_from_one_peer() {
    let (mut stored, mut member) = (StoredReplica::new(SMALL), Member::new(1));
    stored.transact([put("key", "mine")]);
    // A replica that is new to a store accepts all of its authors, except for the last hundredth of
    // the limit, which is left to its writers.
    claim(&mut member, &mut stored, 0..AUTHORS_MAX as u32 - 1, false);
    assert_eq!(refusals(&stored.driver), [&SessionError::TooManyAuthors]);
    stored.driver.events.clear();
    claim(&mut member, &mut stored, 0..200_000, false);
    assert_eq!(stored.driver.replica.vector().len(), 200_001);
    let eighth = AUTHORS_MAX as u32 / 8;
    claim(&mut member, &mut stored, 200_000..200_000 + eighth, false);
    assert_eq!(refusals(&stored.driver), [&SessionError::TooManyAuthors]);
    claim(&mut member, &mut stored, 200_000..250_000, false);
    assert_eq!(stored.driver.replica.vector().len(), 250_001);
}

#[test]
fn authors_accepted_from_several_liars_reach_others_within_hours() {
    let (mut stored, mut member) = (StoredReplica::new(SMALL), Member::new(1));
    claim(&mut member, &mut stored, 0..200_000, false);
    let peer = member.peers;
    let mut hours = 0;
    while stored.driver.replica.vector().len() < 350_000 {
        assert!(hours < 3, "the authors are still refused after hours");
        for _ in 0..2 {
            // Connect as the same peer again.
            member.peers = peer;
            claim(&mut member, &mut stored, 200_000..350_000, false);
            stored.driver.now = stored.driver.now + Duration::from_mins(30);
        }
        hours += 1;
    }
    assert_eq!(hours, 2);
}

#[test]
fn a_replica_with_many_authors_of_its_own_can_join_a_large_store() {
    let mut stored = StoredReplica::new(SMALL);
    for seed in 3..23 {
        stored.transact([put(&format!("key {seed}"), "mine")]);
        stored.settle();
        let reader = DiskReader::new(store(), SMALL);
        let opened = Opener::new(config(seed), stored.driver.now, reader).open_all(&stored.records);
        let opened = opened.expect("undamaged").expect("the disk holds a replica");
        stored.replace(opened);
    }
    claim(&mut Member::new(1), &mut stored, 0..200_000, false);
    assert_eq!(refusals(&stored.driver), [] as [&SessionError; 0]);
    assert_eq!(stored.driver.replica.vector().len(), 200_020);
}

#[test]
fn refuses_a_write_that_would_exceed_the_limit_of_authors() {
    let mut stored = outdated(AUTHORS_MAX as u32);
    let before = stored.driver.replica.digest();
    let written = stored.driver.command(Command::write([put("key", "again")]));
    assert_eq!(written, Err(CommandError::TooManyAuthors));
    assert_eq!(
        (stored.driver.replica.digest(), stored.driver.get("key")),
        (before, Some("mine".into()))
    );
}
