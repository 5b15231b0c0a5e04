//! The values of the golden vectors, and the frames made from them.

use std::collections::BTreeMap;

use gossipstore_core::{
    causality::{
        Entry, Equivocation, Event, Key, Kind, Op, StoredValue, Tip, Txn, TxnHasher, Value, VersionVector, counter,
    },
    id::{AuthorId, ContentHash, Dot, PresenceHost, PresenceId, StoreId, TxnHash},
    time::{Hlc, Timestamp},
    wire::{
        AuthorTable, Base, End, EventRecord, EventWriter, Frame, Gossip, Hello, HelloFlags, LeafWriter, LiveBlock,
        LiveItem, Prefix, Presence, SampleRate, Tag, write_choice, write_inner, write_leaf, write_limit,
    },
};

pub(crate) fn author(byte: u8) -> AuthorId {
    AuthorId([byte; 16])
}

pub(crate) fn dot(byte: u8, n: u64) -> Dot {
    Dot::new(author(byte), n)
}

fn tip(byte: u8, n: u64) -> Tip {
    Tip {
        dot: dot(byte, n),
        hash: TxnHash([byte + 1; 16]),
    }
}

pub(crate) fn vector() -> VersionVector {
    [(author(0xaa), 300), (author(0xbb), 1)].into_iter().collect()
}

/// Returns the presences of an open tab and of a closed one.
pub(crate) fn presences() -> [Presence; 2] {
    let presence = |id, value: Option<&str>| Presence {
        id: PresenceId(id),
        by: Default::default(),
        host: PresenceHost(9),
        clock: HLC.timestamp().0,
        age: 300,
        value: value.map(|value| Value::from(value.as_bytes())),
    };
    [presence(1, Some("Ada")), presence(0x0203, None)]
}

pub(crate) const TAG: Tag = Tag(0x0102);
const HLC: Hlc = Hlc::at(Timestamp(1_700_000_000_000));

/// A key that its event omits. The receiver knows it by the first dot that the event removes.
const KNOWN: &str = "known";

pub(crate) fn key_of(known: &Dot) -> Option<Key> {
    (*known == dot(0xbb, 1)).then(|| Key::from(KNOWN))
}

fn large() -> Value {
    Value::from(vec![7; 40_000])
}

/// Returns the events of the session's vectors: a run with a gap, removed dots of the same and of
/// another author, keys with a common prefix, a value given by its hash, and a second run.
pub(crate) fn events() -> Vec<EventRecord> {
    let live = |dot, key: &str, value, hlc, removes: &[Dot]| {
        EventRecord::Live(Entry {
            dot,
            key: Key::from(key),
            value,
            kind: Kind::Value,
            expires: None,
            hlc: Hlc(hlc),
            removes: removes.iter().copied().collect(),
            deferred: false,
        })
    };
    let inline = |text: &str| StoredValue::Loaded(Value::from(text.as_bytes()));
    vec![
        live(dot(0xaa, 301), "list/milk", inline("2"), HLC.0, &[]),
        live(dot(0xaa, 302), "list/mint", inline("1"), HLC.0 + 5, &[dot(0xaa, 17)]),
        live(
            dot(0xaa, 303),
            KNOWN,
            inline("0"),
            HLC.0 + 6,
            &[dot(0xbb, 1), dot(0xbb, 9)],
        ),
        EventRecord::Dead {
            dot: dot(0xaa, 305),
            removes: [dot(0xbb, 1), dot(0xaa, 304)].into(),
        },
        EventRecord::Dead {
            dot: dot(0xaa, 306),
            removes: [dot(0xaa, 1), dot(0xaa, 2), dot(0xaa, 3), dot(0xbb, 1)].into(),
        },
        live(dot(0xcc, 1), "é", inline(""), HLC.0 - 5, &[]),
        live(
            dot(0xcc, 2),
            "è",
            StoredValue::evicted(ContentHash::of(&large()), large().len() as u32),
            HLC.0,
            &[dot(0xaa, 301)],
        ),
        EventRecord::Forgotten { dot: dot(0xcc, 4) },
        EventRecord::Live(Entry {
            dot: dot(0xcc, 5),
            key: Key::from("è/likes"),
            value: StoredValue::Loaded(counter::encode(-1_000)),
            kind: Kind::Counter,
            expires: None,
            hlc: HLC,
            removes: [dot(0xcc, 3)].into(),
            deferred: false,
        }),
        EventRecord::Live(Entry {
            dot: dot(0xcc, 6),
            key: Key::from("è/long"),
            value: StoredValue::evicted(ContentHash::of(&large()), large().len() as u32),
            kind: Kind::Value,
            expires: None,
            hlc: HLC,
            removes: [].into(),
            deferred: true,
        }),
    ]
}

pub(crate) fn written() -> Vec<u8> {
    let mut writer = EventWriter::new(AuthorTable::new(&vector()), Hlc::default());
    let mut out = Vec::new();
    for event in events() {
        match &event {
            EventRecord::Dead { dot, removes } => writer.dead(*dot, removes, &mut out),
            EventRecord::Forgotten { dot } => writer.forgotten(*dot, &mut out),
            EventRecord::Live(entry) => {
                writer.live(&entry.as_ref(), *entry.key == *KNOWN, &mut out);
            }
        }
    }
    out
}

pub(crate) fn txn() -> Txn {
    let put = |key: &str, value: &str, removes: &[Dot]| Event {
        op: Op::Put {
            key: Key::from(key),
            value: Value::from(value.as_bytes()),
            kind: Kind::Value,
            expires: None,
            hlc: HLC,
        },
        removes: removes.iter().copied().collect(),
    };
    let delete = Event {
        op: Op::Delete,
        removes: [dot(0xbb, 1)].into(),
    };
    let add = Event {
        op: Op::Put {
            key: Key::from("mints"),
            value: counter::encode(3),
            kind: Kind::Counter,
            expires: None,
            hlc: HLC,
        },
        removes: [dot(0xaa, 8)].into(),
    };
    let events = vec![put("milk", "2", &[]), put("mint", "3", &[dot(0xaa, 9)]), delete, add];
    Txn {
        author: author(0xaa),
        first: 10,
        hlc: HLC,
        deps: [tip(0xaa, 9), tip(0xbb, 4)].into(),
        events,
    }
}

/// Returns one block for each encoding: full blocks in a row, a few dots, all dots but a few, and a
/// bitmap. The last two belong to another author.
pub(crate) fn leaves() -> Vec<LiveBlock> {
    let leaf = |byte, block, live| LiveBlock {
        author: author(byte),
        block,
        live,
    };
    vec![
        leaf(0xaa, 0, [u64::MAX; 4]),
        leaf(0xaa, 1, [u64::MAX; 4]),
        leaf(0xaa, 3, [0b101, 0, 1 << 63, 0]),
        leaf(0xbb, 0, [!1, u64::MAX, u64::MAX, u64::MAX >> 1]),
        leaf(0xbb, 1_000, [0x0123_4567_89ab_cdef, 0x55, 0, 0]),
    ]
}

fn leaf_bytes() -> Vec<u8> {
    let (mut writer, mut table) = (LeafWriter::default(), AuthorTable::new(&vector()));
    for leaf in leaves() {
        writer.push(&leaf, &mut table);
    }
    one(writer.finish(&mut table))
}

/// Returns an inner node and a leaf of a vector's trie.
fn vector_nodes() -> Vec<u8> {
    let mut out = Vec::new();
    let mut children = [None; 16];
    (children[0xa], children[0xc]) = (Some(1), Some(0x0102_0304_0506_0708));
    write_inner(&Prefix::default(), &Prefix::default(), &children, &mut out);
    write_leaf(&[(u128::from_be_bytes([0xaa; 16]), 300_u64)], &mut out);
    out
}

/// Returns three blocks. The last one has the fingerprints of its events.
pub(crate) fn live_items() -> Vec<(u128, LiveItem)> {
    vec![
        (0x100, LiveItem::Dots([u64::MAX; 4])),
        (0x106, LiveItem::Dots([3, 0, 0, 0])),
        (0x107, LiveItem::Fingerprints(vec![7, u64::MAX])),
    ]
}

/// Returns an inner node whose keys diverge far below the root, and a leaf.
fn leaf_nodes() -> Vec<u8> {
    let mut out = Vec::new();
    let mut children = [None; 16];
    (children[0], children[1]) = (Some(5), Some(6));
    write_inner(&Prefix::default(), &Prefix::common(0x100, 0x11f), &children, &mut out);
    write_leaf(&live_items(), &mut out);
    out
}

fn forks() -> Vec<Equivocation> {
    let fork = Equivocation::of_transactions(dot(0xaa, 9), TxnHash([2; 16]), TxnHash([1; 16]));
    let other = Equivocation::of_events(dot(0xdd, 1), 5, 4);
    [fork, other].into_iter().flatten().collect()
}

pub(crate) fn end() -> End {
    End {
        more: false,
        judged: true,
        named: false,
        content_digest: 7,
        last: None,
        forks: vec![],
        vector: vec![(author(0xbb), 0), (author(0xcc), 2)],
        frontier: vec![tip(0xcc, 2)],
    }
}

fn hello(base: Base, known: &VersionVector, flags: HelloFlags, counts: &[(AuthorId, u64)]) -> Vec<u8> {
    let (store, table) = (StoreId::from_name("vectors"), AuthorTable::new(known));
    one(Hello::frames(
        store,
        TAG,
        flags,
        (base, 7),
        table,
        counts.iter().copied(),
    ))
}

pub(crate) fn one(mut frames: Vec<Vec<u8>>) -> Vec<u8> {
    assert_eq!(frames.len(), 1);
    frames.pop().expect("one frame")
}

/// Returns one frame or message of every shape, by name.
pub(crate) fn frames() -> BTreeMap<&'static str, Vec<u8>> {
    let table = || AuthorTable::new(&vector());
    let none = VersionVector::new();
    let (plain, tag) = (HelloFlags::default(), TAG);
    let counts: Vec<_> = vector().iter().collect();
    let mut chosen = Vec::new();
    write_choice(0x0401, &mut chosen);
    write_choice(0, &mut chosen);
    let mut limits = Vec::new();
    write_limit(1, 7, &mut limits);
    write_limit(2, 300, &mut limits);
    let end_payload = |end: End| one(end.frames(TAG, 2, &mut table()));
    BTreeMap::from([
        ("hello", hello(Base::Empty, &none, plain, &counts)),
        ("hello of an empty replica", hello(Base::Empty, &none, plain, &[])),
        (
            "hello relative to a vector that both have held",
            hello(
                Base::Digest(vector().digest()),
                &vector(),
                HelloFlags {
                    full_keys: true,
                    have: true,
                    audit: true,
                    declines_backlog: true,
                    ..plain
                },
                &[(author(0xbb), 2), (author(0xcc), 1)],
            ),
        ),
        (
            "hello in reply",
            hello(
                Base::Hello(Tag(9)),
                &vector(),
                HelloFlags { nothing: true, ..plain },
                &[(author(0xaa), 0)],
            ),
        ),
        (
            "have",
            Frame::Have {
                tag,
                more: true,
                lost: false,
                leaves: &leaf_bytes(),
            }
            .encode(),
        ),
        (
            "lost",
            Frame::Have {
                tag,
                more: false,
                lost: true,
                leaves: &leaf_bytes(),
            }
            .encode(),
        ),
        (
            "events",
            Frame::Events {
                tag,
                sequence: 0,
                remaining: 12,
                events: &written(),
            }
            .encode(),
        ),
        (
            "want",
            Frame::Want {
                tag,
                index: 3,
                offset: 65_500,
            }
            .encode(),
        ),
        (
            "body",
            Frame::Body {
                tag,
                sequence: 200,
                index: 3,
                bytes: b"bytes",
            }
            .encode(),
        ),
        (
            "leaves",
            Frame::Leaves {
                tag,
                sequence: 1,
                leaves: &leaf_bytes(),
            }
            .encode(),
        ),
        (
            "ask",
            Frame::Ask {
                tag,
                store: StoreId::from_name("vectors"),
                salt: 0x0102_0304_0506_0708,
            }
            .encode(),
        ),
        (
            "choose",
            Frame::Choose {
                tag,
                more: false,
                choices: &chosen,
            }
            .encode(),
        ),
        (
            "vector",
            Frame::Vector {
                tag,
                more: true,
                nodes: &vector_nodes(),
            }
            .encode(),
        ),
        (
            "judge",
            Frame::Judge {
                tag,
                sequence: 3,
                salt: 0x0102_0304_0506_0708,
                sample_rate: SampleRate(2),
                limits: &limits,
            }
            .encode(),
        ),
        (
            "nodes",
            Frame::Nodes {
                tag,
                sequence: 4,
                more: false,
                nodes: &leaf_nodes(),
            }
            .encode(),
        ),
        (
            "expand",
            Frame::Expand {
                tag,
                more: false,
                choices: &chosen,
            }
            .encode(),
        ),
        ("end", end_payload(end())),
        ("end of an answer that says nothing", end_payload(End::default())),
        ("nothing", Frame::Nothing(TAG).encode()),
        ("equal", Frame::Equal(TAG).encode()),
        (
            "backlog",
            Frame::Backlog {
                tag: TAG,
                events: 300,
                goal: &[0],
            }
            .encode(),
        ),
        ("enough", Frame::Enough(TAG).encode()),
        ("credit", Frame::Credit(TAG).encode()),
        (
            "end whose frontier is the last event",
            end_payload(End {
                last: Some(TxnHash([0xdd; 16])),
                ..End::default()
            }),
        ),
        (
            "end that tells forks",
            end_payload(End {
                forks: forks(),
                ..End::default()
            }),
        ),
        ("ack", Frame::Ack(TAG).encode()),
        ("digest", Frame::Digest(vector().digest(), 8).encode()),
        ("transaction", Gossip::encode(&txn(), 1_000)),
        ("announcement", Gossip::encode(&txn(), 10)),
        ("presence", Gossip::encode_presences(presences(), 10_000).remove(0)),
        ("present", Frame::present(PresenceHost(9), presences()).remove(0)),
        ("present with nobody", Frame::present(PresenceHost(9), []).remove(0)),
        ("hash of the transaction", TxnHasher::of(&txn()).0.to_vec()),
    ])
}
