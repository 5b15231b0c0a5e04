//! The attacked replica, and frames for it.

use gossipstore_core::{
    causality::{Dots, Entry, Event, Kind, Op, Tip, Tips, Txn, Value, VersionVector},
    id::{AuthorId, Dot, Peer, StoreId, TxnHash},
    replica::{Input, Key},
    time::{Hlc, Timestamp},
    wire::{
        AuthorTable, Base, End, EventWriter, Frame, Gossip, Hello, HelloFlags, LeafWriter, LiveBlock, TIMESTAMP_ORIGIN,
        Tag,
    },
};

use crate::support::{authors, node::Node};

/// The number of keys in the attacked store, and the number of their authors.
const KEYS: usize = 100_000;
const AUTHORS: usize = 1_000;

/// The member that sends the frames.
const PEER: Peer = Peer(77);

pub(crate) const FRAME_BYTES: usize = 60 * 1024;

/// The attacked replica.
pub(crate) struct Victim {
    pub(crate) node: Node,
    pub(crate) vector: VersionVector,
}

impl Victim {
    pub(crate) fn new() -> Self {
        let mut node = Node::new(1);
        authors::feed_gossip(&mut node, &authors::gossip(AUTHORS, KEYS));
        node.feed(Input::writer_up(PEER));
        let vector = node.replica.vector().clone();
        let mut victim = Self { node, vector };
        victim.start_timing();
        victim
    }

    /// Starts the measurement, and discards earlier steps.
    pub(crate) fn start_timing(&mut self) {
        self.node.steps = Some(Vec::new());
    }

    pub(crate) fn receive(&mut self, frame: Vec<u8>) {
        self.node.feed(Input::Received { peer: PEER, frame });
        self.node.feed(Input::Drained { peer: PEER });
    }

    pub(crate) fn receive_gossip(&mut self, message: Vec<u8>) {
        let (peer, message) = (Some(PEER), Gossip::decode(&message).expect("a valid message"));
        self.node.feed(Input::Gossiped { peer, message });
        // A driver sends a tick when the replica's timeout has passed.
        self.node.feed(Input::Tick);
    }

    pub(crate) fn gossip(&mut self, txn: Txn) {
        self.receive_gossip(Gossip::encode(&txn, FRAME_BYTES));
    }

    /// Returns the tag of the replica's last HELLO.
    pub(crate) fn hello_tag(&mut self) -> Tag {
        let frames = self.node.take_sent();
        let tags = frames.iter().rev().find_map(|frame| match Frame::parse(frame) {
            Ok(Frame::Hello(hello)) => Some(hello.tag),
            _ => None,
        });
        tags.expect("a HELLO")
    }

    pub(crate) fn hello(&mut self, vector: &VersionVector, flags: HelloFlags) {
        let store = StoreId::from_name("bench");
        let frames = Hello::frames(
            store,
            Tag(1),
            flags,
            (Base::Empty, 1),
            AuthorTable::default(),
            vector.iter(),
        );
        frames.into_iter().for_each(|frame| self.receive(frame));
        self.node.take_sent();
    }

    /// Sends a HELLO with the replica's own vector, and HAVE frames that name some of its events.
    pub(crate) fn have(&mut self, lost: bool, leaf: impl Fn(usize) -> (u64, [u64; 4])) {
        let vector = self.vector.clone();
        let have = HelloFlags {
            have: true,
            ..HelloFlags::default()
        };
        self.hello(&vector, have);
        let (mut leaves, mut table) = (LeafWriter::default(), AuthorTable::default());
        for (author, _) in vector.iter() {
            for at in 0..15 {
                let (block, live) = leaf(at);
                leaves.push(&LiveBlock { author, block, live }, &mut table);
            }
        }
        let leaves = leaves.finish(&mut table);
        for (at, payload) in leaves.iter().enumerate() {
            let frame = Frame::Have {
                tag: Tag(1),
                more: at + 1 < leaves.len(),
                lost,
                leaves: payload,
            };
            self.receive(frame.encode());
        }
        self.node.take_sent();
    }

    /// Answers the replica's HELLO with one frame of events and, if there are many events, with an
    /// END.
    pub(crate) fn answer(&mut self, write: impl FnOnce(&mut EventWriter, &mut Vec<u8>)) -> Tag {
        let tag = self.hello_tag();
        let mut writer = EventWriter::new(AuthorTable::new(&self.vector), TIMESTAMP_ORIGIN);
        let mut events = Vec::new();
        write(&mut writer, &mut events);
        let frame = Frame::Events {
            tag,
            sequence: 0,
            remaining: 0,
            events: &events,
        };
        self.receive(frame.encode());
        let end = End {
            judged: true,
            ..End::default()
        };
        if events.len() > 1_000 {
            self.end(tag, 1, end, writer.authors());
        }
        tag
    }

    pub(crate) fn end(&mut self, tag: Tag, sequence: u64, end: End, table: &mut AuthorTable) {
        for frame in end.frames(tag, sequence, table) {
            self.receive(frame);
        }
    }

    /// Gossips 15,000 concurrent values of one key. Their order differs from the order of their
    /// timestamps.
    pub(crate) fn flood_key(&mut self) {
        self.node.steps = None;
        for n in 1..=15_000 {
            self.gossip(txn(1, n, vec![value_of(n, "crowded")]));
        }
    }

    /// Sends this many events of a session without ending it.
    pub(crate) fn stage(&mut self, count: u64) -> (Tag, u64, EventWriter) {
        self.stage_each(count, |n| entry(n + 1, &format!("{:020}", n + 1), Value::from([7])))
    }

    /// Sends live entries without ending the session.
    fn stage_each(&mut self, count: u64, entry_of: impl Fn(u64) -> Entry) -> (Tag, u64, EventWriter) {
        const EACH: u64 = 5_000;
        let tag = self.hello_tag();
        let mut writer = EventWriter::new(AuthorTable::new(&self.vector), TIMESTAMP_ORIGIN);
        for sequence in 0..count / EACH {
            let mut events = Vec::new();
            for n in EACH * sequence..EACH * (sequence + 1) {
                writer.live(&entry_of(n).as_ref(), false, &mut events);
            }
            let frame = Frame::Events {
                tag,
                sequence,
                remaining: 0,
                events: &events,
            };
            self.receive(frame.encode());
        }
        (tag, count / EACH, writer)
    }

    /// Sends a session with 50,000 blocks that have one live entry each.
    pub(crate) fn flood_blocks(&mut self) {
        self.node.steps = None;
        let (tag, frames, mut writer) = self.stage_each(50_000, |block| {
            entry(256 * block + 1, &format!("{block}"), Value::from([7]))
        });
        let end = End {
            judged: true,
            ..End::default()
        };
        self.end(tag, frames, end, writer.authors());
        assert!(self.node.replica.len() >= KEYS + 50_000);
    }

    pub(crate) fn flood_authors(&mut self) {
        let tag = self.hello_tag();
        let end = End {
            judged: true,
            vector: unknown(90_000).iter().collect(),
            ..End::default()
        };
        self.end(tag, 0, end, &mut AuthorTable::new(&self.vector.clone()));
        assert!(self.node.replica.vector().len() > 90_000);
    }
}

pub(crate) fn hostile(author: u64) -> AuthorId {
    let mut id = [9; 16];
    // Spread over the whole vector.
    id[..8].copy_from_slice(&author.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes());
    AuthorId(id)
}

pub(crate) fn unknown(count: u64) -> VersionVector {
    (0..count).map(|author| (hostile(author), 1)).collect()
}

pub(crate) fn tips(vector: &[(AuthorId, u64)]) -> Vec<Tip> {
    let tips = vector.iter().map(|(author, n)| Tip {
        dot: Dot::new(*author, *n),
        hash: TxnHash([1; 16]),
    });
    tips.collect()
}

pub(crate) fn txn(author: u64, first: u64, events: Vec<Event>) -> Txn {
    Txn {
        author: hostile(author),
        first,
        // Neither the latest nor the earliest timestamp of its key.
        hlc: Hlc::at(Timestamp(1_700_000_000_000 + first * 7_919 % 10_007)),
        deps: Tips::default(),
        events,
    }
}

pub(crate) fn value_of(n: u64, key: &str) -> Event {
    Event {
        op: Op::Put {
            key: Key::from(key),
            value: Value::from(n.to_le_bytes().as_slice()),
            kind: Kind::Value,
            expires: None,
            hlc: Hlc::default(),
        },
        removes: Dots::default(),
    }
}

/// Writes as many live events as fit into a frame.
pub(crate) fn live(writer: &mut EventWriter, out: &mut Vec<u8>, key_of: impl Fn(u64) -> String) {
    for n in 1.. {
        if out.len() > FRAME_BYTES {
            break;
        }
        let mut entry = entry(n, &key_of(n), Value::from([n as u8]));
        entry.hlc = Hlc(TIMESTAMP_ORIGIN.0 + n * 7_919 % 10_007);
        writer.live(&entry.as_ref(), false, out);
    }
}

/// Returns the entry of a hostile author's event.
pub(crate) fn entry(n: u64, key: &str, value: Value) -> Entry {
    Entry {
        dot: Dot::new(hostile(1), n),
        key: Key::from(key),
        value: value.into(),
        kind: Kind::Value,
        expires: None,
        hlc: TIMESTAMP_ORIGIN,
        removes: Dots::default(),
        deferred: false,
    }
}
