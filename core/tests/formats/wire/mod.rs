//! Tests of the wire format. The bytes that peers exchange do not change, and each frame is decoded
//! to the values that were encoded. The golden vectors in `vectors/wire-1.json` have one entry for
//! each shape of frame, made from the values in `samples`.
//!
//! After a deliberate change of the format, which also needs a change of PROTOCOL.md and a new
//! version, record the vectors again with `GOSSIPSTORE_WRITE_VECTORS=1 cargo test
//! --workspace --test wire`.

mod samples;

use gossipstore_core::{
    causality::{Tip, Value, VersionVector},
    id::{AuthorId, Dot, PresenceHost, PresenceId, StoreId, TxnHash},
    time::Hlc,
    wire::{
        AuthorTable, Base, End, EventReader, FRAME_BYTES_MAX, Frame, Gossip, Hello, HelloFlags, LiveDots, LiveItem,
        Node, NodeReader, PRESENCE_BYTES_MAX, Prefix, Presence, SampleRate, Tag, WireError, choices, kind, read_leaves,
        read_limits,
    },
};
use samples::{TAG, author, dot, end, events, frames, key_of, leaves, live_items, presences, txn, vector, written};

use crate::golden::{Vectors, assert_recorded, hex};

#[test]
fn frames_match_the_golden_vectors() {
    let frames: Vectors = frames()
        .into_iter()
        .map(|(name, bytes)| (name.to_owned(), hex(&bytes)))
        .collect();
    assert_recorded(&format!("wire-{}", gossipstore_core::wire::VERSION), &frames);
}

#[test]
fn session_frames_round_trip() {
    for (name, bytes) in frames() {
        if matches!(
            name,
            "transaction" | "announcement" | "presence" | "hash of the transaction"
        ) {
            continue;
        }
        let frame = Frame::parse(&bytes).expect(name);
        assert_eq!(frame.encode(), bytes, "{name}");
        for length in 0..bytes.len().min(8) {
            let parsed = Frame::parse(&bytes[..length]);
            assert!(parsed.is_err() || parsed != Ok(frame.clone()), "{name} cut to {length}");
        }
    }
}

#[test]
fn a_hello_round_trips() {
    let frames = frames();
    let read = |name: &str| match Frame::parse(&frames[name]) {
        Ok(Frame::Hello(hello)) => hello,
        other => panic!("{other:?}"),
    };
    let plain = read("hello");
    assert_eq!(
        (plain.store, plain.tag, plain.base),
        (Some(StoreId::from_name("vectors")), TAG, Base::Empty)
    );
    assert_eq!(plain.counts(&mut AuthorTable::default()), Ok(vector().iter().collect()));
    assert!(!plain.more && plain.flags == HelloFlags::default());

    let relative = read("hello relative to a vector that both have held");
    assert_eq!(relative.base, Base::Digest(vector().digest()));
    assert!(relative.flags.full_keys && relative.flags.have && relative.flags.audit && !relative.flags.nothing);
    let counts = relative.counts(&mut AuthorTable::new(&vector()));
    assert_eq!(counts, Ok(vec![(author(0xbb), 2), (author(0xcc), 1)]));

    let reply = read("hello in reply");
    assert_eq!((reply.store, reply.base), (None, Base::Hello(Tag(9))));
    assert!(reply.flags.nothing);
    assert_eq!(
        reply.counts(&mut AuthorTable::new(&vector())),
        Ok(vec![(author(0xaa), 0)])
    );
}

#[test]
fn trie_nodes_round_trip() {
    let frames = frames();
    let Ok(Frame::Vector { nodes, .. }) = Frame::parse(&frames["vector"]) else {
        panic!("not VECTOR")
    };
    let mut nodes = NodeReader::new(nodes);
    let root = Prefix::default();
    let Ok(Node::Inner { prefix, children }) = nodes.node::<u64>(&root) else {
        panic!("not an inner node")
    };
    assert_eq!((prefix, children[0xa], children[0xb]), (root, Some(1), None));
    let leaf = nodes.node::<u64>(&root.child(0xa).expect("a child"));
    assert_eq!(leaf, Ok(Node::Leaf(vec![(u128::from_be_bytes([0xaa; 16]), 300)])));
    assert!(nodes.is_empty());

    let Ok(Frame::Nodes { nodes, .. }) = Frame::parse(&frames["nodes"]) else {
        panic!("not NODES")
    };
    let mut nodes = NodeReader::new(nodes);
    let Ok(Node::Inner { prefix, .. }) = nodes.node::<LiveItem>(&root) else {
        panic!("not an inner node")
    };
    assert_eq!(prefix, Prefix::common(0x100, 0x11f));
    let leaf = nodes.node(&prefix.child(0).expect("a child"));
    assert_eq!(leaf, Ok(Node::Leaf(live_items())));

    let Ok(Frame::Judge {
        limits, sample_rate, ..
    }) = Frame::parse(&frames["judge"])
    else {
        panic!("not JUDGE")
    };
    assert_eq!(sample_rate, SampleRate(2));
    assert_eq!(read_limits(limits), Ok(vec![(1, 7), (2, 300)]));

    let Ok(Frame::Expand { choices: bytes, .. }) = Frame::parse(&frames["expand"]) else {
        panic!("not EXPAND")
    };
    assert_eq!(choices(bytes).collect::<Vec<_>>(), [0x0401, 0]);
}

#[test]
fn events_round_trip() {
    let bytes = written();
    let mut read = Vec::new();
    let mut reader = EventReader::new(AuthorTable::new(&vector()), Hlc::default());
    reader
        .read(&bytes, key_of, |event| {
            read.push(event);
            Ok::<_, WireError>(())
        })
        .expect("well formed");
    assert_eq!(read, events());
}

#[test]
fn reports_an_omitted_key_that_the_receiver_does_not_know() {
    let mut reader = EventReader::new(AuthorTable::new(&vector()), Hlc::default());
    let read = reader.read(&written(), |_| None, |_| Ok::<_, WireError>(()));
    assert_eq!(read, Err(WireError::UnknownKey(dot(0xbb, 1))));
}

#[test]
fn leaves_and_end_round_trip() {
    let frames = frames();
    let Ok(Frame::Leaves { leaves: bytes, .. }) = Frame::parse(&frames["leaves"]) else {
        panic!("not LEAVES")
    };
    let mut read = LiveDots::default();
    read_leaves(bytes, &mut AuthorTable::new(&vector()), &mut read, || {
        Ok::<_, WireError>(())
    })
    .expect("well formed");
    for leaf in leaves() {
        assert_eq!(read.get(&leaf.author, leaf.block), Some(leaf.live));
    }
    assert_eq!(read.get(&author(0xaa), 2), None);
    let Ok(Frame::End {
        end: bytes,
        sequence: 2,
        ..
    }) = Frame::parse(&frames["end"])
    else {
        panic!("not END")
    };
    assert_eq!(End::decode(bytes, &mut AuthorTable::new(&vector())), Ok(end()));
}

#[test]
fn gossip_round_trips() {
    let frames = frames();
    assert_eq!(Gossip::decode(&frames["transaction"]), Ok(Gossip::Txn(txn())));
    assert_eq!(
        Gossip::decode(&frames["announcement"]),
        Ok(Gossip::Announce(dot(0xaa, 13)))
    );
    assert_eq!(
        Gossip::decode(&frames["presence"]),
        Ok(Gossip::Present(presences().into()))
    );
    let Ok(Frame::Present {
        host: PresenceHost(9),
        presences: payload,
    }) = Frame::parse(&frames["present"])
    else {
        panic!("not PRESENT")
    };
    assert_eq!(Frame::presences(payload), Ok(presences().into()));
}

#[test]
fn splits_long_lists_of_presences_into_several_frames_and_messages() {
    let many = (0..40).map(|id| Presence {
        id: PresenceId(id),
        by: Default::default(),
        host: PresenceHost(u64::MAX),
        clock: u64::MAX,
        age: u64::MAX,
        value: Some(Value::from(vec![7; PRESENCE_BYTES_MAX])),
    });
    let many: Vec<_> = many.collect();
    let (mut read, frames) = (Vec::new(), Frame::present(PresenceHost(1), many.clone()));
    assert_eq!(frames.len(), 3);
    for frame in &frames {
        assert!(frame.len() <= FRAME_BYTES_MAX);
        let Ok(Frame::Present { presences, .. }) = Frame::parse(frame) else {
            panic!("not PRESENT")
        };
        read.extend(Frame::presences(presences).expect("well formed"));
    }
    assert_eq!(read, many);
    let messages = Gossip::encode_presences(many.clone(), 48 * 1024);
    assert!(messages.iter().all(|message| message.len() <= 48 * 1024 + 2));
    let read = messages.iter().map(|message| match Gossip::decode(message) {
        Ok(Gossip::Present(presences)) => presences,
        other => panic!("not PRESENCE: {other:?}"),
    });
    assert_eq!(read.flatten().collect::<Vec<_>>(), many);
}

#[test]
fn refuses_a_truncated_or_oversized_presence() {
    let bytes = &frames()["presence"];
    // A message that is cut between two presences is valid, with fewer presences or none.
    for length in 3..bytes.len() {
        let read = Gossip::decode(&bytes[..length]);
        assert!(
            matches!(read, Err(WireError::Truncated) | Ok(Gossip::Present(_))),
            "{length}"
        );
    }
    let mut long = presences();
    long[0].value = Some(Value::from(vec![0; PRESENCE_BYTES_MAX + 1]));
    assert!(matches!(
        Gossip::decode(&Gossip::encode_presences(long, 10_000).remove(0)),
        Err(WireError::TooLong { field: "presence", .. })
    ));
}

#[test]
fn splits_long_vectors_and_frontiers_into_several_frames() {
    let many: VersionVector = (1..10_000_u64)
        .map(|n| (AuthorId(((n as u128) << 64).to_le_bytes()), n))
        .collect();
    let mut read = VersionVector::new();
    let (store, table) = (StoreId([0; 16]), AuthorTable::default());
    let frames = Hello::frames(store, TAG, HelloFlags::default(), (Base::Empty, 7), table, many.iter());
    assert!(frames.len() > 1);
    let mut table = AuthorTable::default();
    for (at, frame) in frames.iter().enumerate() {
        assert!(frame.len() <= FRAME_BYTES_MAX);
        let Ok(Frame::Hello(hello)) = Frame::parse(frame) else {
            panic!("not a HELLO")
        };
        assert_eq!(hello.more, at + 1 < frames.len());
        read.merge(&hello.counts(&mut table).expect("well formed").into_iter().collect());
    }
    assert_eq!(read, many);

    let end = End {
        vector: many.iter().collect(),
        frontier: many
            .iter()
            .map(|(author, n)| Tip {
                dot: Dot::new(author, n),
                hash: TxnHash([7; 16]),
            })
            .collect(),
        ..End::default()
    };
    let (mut vector, mut frontier) = (Vec::new(), Vec::new());
    let mut table = AuthorTable::default();
    let frames = end.clone().frames(TAG, 0, &mut AuthorTable::default());
    for (at, frame) in frames.iter().enumerate() {
        let Ok(Frame::End { end, sequence, .. }) = Frame::parse(frame) else {
            panic!("not END")
        };
        let part = End::decode(end, &mut table).expect("well formed");
        assert_eq!((sequence, part.more), (at as u64, at + 1 < frames.len()));
        vector.extend(part.vector);
        frontier.extend(part.frontier);
    }
    assert_eq!((vector, frontier), (end.vector, end.frontier));
}

#[test]
fn refuses_other_versions_other_epochs_and_unknown_frames() {
    let mut hello = frames()["hello"].clone();
    hello[1] = 9;
    assert_eq!(Frame::parse(&hello), Err(WireError::Version(9)));
    // The flag 256, and the epoch.
    hello[1] = 1;
    hello[4..7].copy_from_slice(&[128, 2, 3]);
    assert_eq!(Frame::parse(&hello), Err(WireError::Epoch(3)));
    let mut message = frames()["transaction"].clone();
    message[1] = 0;
    assert_eq!(Gossip::decode(&message), Err(WireError::Version(0)));
    (message[1], message[2]) = (1, 3);
    assert_eq!(Gossip::decode(&message), Err(WireError::Epoch(3)));
    assert_eq!(Frame::parse(&[99]), Err(WireError::UnknownFrame(99)));
    assert_eq!(Gossip::decode(&[1]), Err(WireError::UnknownFrame(1)));
    assert_eq!(Frame::parse(&[]), Err(WireError::Truncated));
}

#[test]
fn the_specification_lists_every_kind_of_message() {
    let (_, table) = include_str!("../../../PROTOCOL.md")
        .split_once(". Kinds of messages\n")
        .expect("the section");
    let listed = table.lines().filter_map(|line| {
        let mut cells = line.split('|').skip(1).map(str::trim);
        Some((cells.next()?.parse().ok()?, cells.next()?))
    });
    let defined = (0..=u8::MAX).filter_map(|number| Some((number, kind::name(&[number])?)));
    assert_eq!(Vec::from_iter(listed), Vec::from_iter(defined));
}
