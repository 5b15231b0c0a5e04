//! Decodes arbitrary bytes as each message that others hand in: any frame of a channel, a
//! gossip message, and the context of a write.
//!
//! Decoding must end without a panic. Decoded values are encoded again. Where a value has a single
//! encoding, this must give the same bytes. Streams of events, vectors and leaves have several
//! encodings. For them, the new bytes must decode to the same value.

use gossipstore_core::{
    causality::{Context, Event, Key, Op, Txn},
    files::{Catalog, Reference, Update},
    id::{Dot, StoreId},
    mailbox::Spooled,
    time::{Hlc, Timestamp},
    wire::{
        AuthorTable, Base, End, EventReader, EventRecord, EventWriter, Frame, Gossip, Hello, HelloFlags, Item,
        LiveDots, LiveItem, LogFrame, Message, Node, NodeReader, Prefix, Tag, WireError, choices, read_leaves,
        read_limits, write_choice, write_inner,
    },
};

/// Decodes the bytes in every way.
pub fn run(bytes: &[u8]) {
    message(bytes);
    gossip(bytes);
    files(bytes);
    if let Some(context) = Context::decode(bytes) {
        assert_eq!(context.encode(), bytes);
    }
}

/// Returns whether the bytes are a valid frame of a session.
pub fn is_frame(bytes: &[u8]) -> bool {
    Frame::parse(bytes).is_ok()
}

/// Returns whether the bytes are a valid gossip message.
pub fn is_gossip(bytes: &[u8]) -> bool {
    Gossip::decode(bytes).is_ok()
}

fn message(bytes: &[u8]) {
    let message = Message::parse(bytes).inspect_err(check_message);
    match &message {
        Ok(Message::Sync(frame) | Message::Present(frame)) => return session(frame),
        // Unknown roles are read as none.
        Ok(log @ Message::Log(LogFrame::Log(_))) => assert_eq!(Message::parse(&log.encode()), message),
        Ok(other) => assert_eq!(other.encode(), bytes),
        Err(_) => {}
    }
    // A pack hands any bytes to the replica.
    check_message(&Frame::parse(bytes).expect_err("each frame of a session is a message"));
}

/// Reads the bytes as a reference, and as the records that list files.
fn files(bytes: &[u8]) {
    if let Some(file) = Reference::from_fields(bytes) {
        assert_eq!(Reference::parse(&file.encode("", "", 0)), Some(file));
        assert!(file.sealed_len() > file.size && !file.verifies(0, bytes, bytes));
    }
    let mut catalog = Catalog::default();
    if catalog.load(bytes).is_ok() {
        let (removed, _) = catalog.tidy(Some(&|_| false), true, 0, Timestamp(1 << 47));
        removed
            .into_iter()
            .for_each(|id| catalog.apply(&Update::Remove(id), Timestamp(0)));
    }
    drop(Spooled::decode(bytes));
}

fn session(bytes: &[u8]) {
    let frame = match Frame::parse(bytes) {
        Ok(frame) => frame,
        Err(error) => return check_message(&error),
    };
    assert_eq!(frame.encode(), bytes);
    match frame {
        Frame::Hello(hello) => self::hello(&hello),
        Frame::Events { events, .. } => self::events(events),
        Frame::Have { leaves, .. } | Frame::Leaves { leaves, .. } => self::leaves(leaves),
        Frame::End { tag, sequence, end } => self::end(tag, sequence, end),
        Frame::Judge { limits, .. } => drop(read_limits(limits).inspect_err(check_message)),
        Frame::Vector { nodes, .. } => self::nodes::<u64>(nodes),
        Frame::Nodes { nodes, .. } => self::nodes::<LiveItem>(nodes),
        Frame::Choose { choices: bytes, .. } | Frame::Expand { choices: bytes, .. } => {
            let mut written = Vec::new();
            choices(bytes).for_each(|choice| write_choice(choice, &mut written));
            assert_eq!(written, bytes);
        }
        Frame::Present { host, presences } => {
            let read = match Frame::presences(presences) {
                Ok(read) => read,
                Err(error) => return check_message(&error),
            };
            assert_eq!(Frame::present(host, read).concat(), bytes);
        }
        Frame::Want { .. }
        | Frame::Body { .. }
        | Frame::Ask { .. }
        | Frame::Nothing(_)
        | Frame::Equal(_)
        | Frame::Ack(_)
        | Frame::Enough(_)
        | Frame::Credit(_)
        | Frame::Backlog { .. }
        | Frame::Digest(..) => {}
    }
}

fn hello(hello: &Hello<'_>) {
    let counts = match hello.counts(&mut AuthorTable::default()) {
        Ok(counts) => counts,
        Err(error) => return check_message(&error),
    };
    let (store, table) = (StoreId([0; 16]), AuthorTable::default());
    // This flag is valid in a reply only.
    let flags = HelloFlags {
        nothing: false,
        ..hello.flags
    };
    let written = Hello::frames(
        store,
        hello.tag,
        flags,
        (Base::Empty, hello.content_digest),
        table,
        counts.iter().copied(),
    );
    let mut table = AuthorTable::default();
    let mut read = Vec::new();
    for frame in &written {
        let Ok(Frame::Hello(hello)) = Frame::parse(frame) else {
            panic!("not HELLO: {frame:?}")
        };
        read.extend(hello.counts(&mut table).expect("just written"));
    }
    assert_eq!(read, counts);
}

/// Reads nodes as the answers to a chain of choices that always selects the first child.
fn nodes<I: Item>(bytes: &[u8]) {
    let mut reader = NodeReader::new(bytes);
    let mut requested = Prefix::default();
    while !reader.is_empty() {
        match reader.node::<I>(&requested) {
            Ok(Node::Leaf(items)) => {
                assert!(items.is_sorted_by(|a, b| a.0 < b.0));
                assert!(items.iter().all(|(key, _)| requested.keys().contains(key)));
            }
            Ok(Node::Inner { prefix, children }) => {
                assert!(requested.contains(&prefix));
                let mut written = Vec::new();
                write_inner(&requested, &prefix, &children, &mut written);
                let read = NodeReader::new(&written).node::<u64>(&requested);
                assert_eq!(read, Ok(Node::Inner { prefix, children }));
                let first = children.iter().position(Option::is_some);
                requested = first.and_then(|child| prefix.child(child)).unwrap_or_default();
            }
            Err(error) => return check_message(&error),
        }
    }
}

fn events(bytes: &[u8]) {
    let Some(events) = read_events(bytes) else { return };
    let mut writer = EventWriter::new(AuthorTable::default(), Hlc::default());
    let mut written = Vec::new();
    for event in &events {
        match event {
            EventRecord::Dead { dot, removes } => writer.dead(*dot, removes, &mut written),
            EventRecord::Forgotten { dot } => writer.forgotten(*dot, &mut written),
            EventRecord::Live(entry) => {
                let follows = writer.live(&entry.as_ref(), *entry.key == *KNOWN, &mut written);
                assert_eq!(follows, entry.value.loaded().is_none() && !entry.deferred);
            }
        }
    }
    assert_eq!(read_events(&written), Some(events));
}

/// The key of every removed event, as if the receiver knew them all.
const KNOWN: &str = "known";

fn read_events(bytes: &[u8]) -> Option<Vec<EventRecord>> {
    let mut events = Vec::new();
    let read = EventReader::new(AuthorTable::default(), Hlc::default()).read(
        bytes,
        |_| Some(Key::from(KNOWN)),
        |event| {
            events.push(event);
            Ok::<_, WireError>(())
        },
    );
    read.inspect_err(check_message).ok()?;
    Some(events)
}

fn leaves(bytes: &[u8]) {
    let (mut leaves, mut authors, mut left) = (LiveDots::default(), AuthorTable::default(), bytes.len());
    let read = read_leaves(bytes, &mut authors, &mut leaves, || {
        // The size of the result is bounded by the size of the input, however long the encoded runs
        // are.
        left = left.checked_sub(2).ok_or(WireError::Truncated)?;
        Ok(())
    });
    assert!(2 * leaves.len() <= bytes.len());
    if let Err(error) = read {
        check_message(&error);
    }
}

fn end(tag: Tag, sequence: u64, bytes: &[u8]) {
    let end = match End::decode(bytes, &mut AuthorTable::default()) {
        Ok(end) => End { more: false, ..end },
        Err(error) => return check_message(&error),
    };
    let sequence = sequence.min(u64::from(u32::MAX));
    if let [frame] = &*end.clone().frames(tag, sequence, &mut AuthorTable::default()) {
        let Ok(Frame::End { end: bytes, .. }) = Frame::parse(frame) else {
            panic!("not END: {frame:?}")
        };
        assert_eq!(End::decode(bytes, &mut AuthorTable::default()), Ok(end));
    }
}

fn gossip(bytes: &[u8]) {
    match Gossip::decode(bytes) {
        Ok(Gossip::Txn(txn)) => {
            let written = Gossip::encode(&txn, usize::MAX);
            assert_eq!(Gossip::decode(&written), Ok(Gossip::Txn(txn)));
        }
        Ok(Gossip::Present(presences)) if presences.is_empty() => {}
        Ok(Gossip::Present(presences)) => assert_eq!(Gossip::encode_presences(presences, usize::MAX).concat(), bytes),
        Ok(Gossip::Announce(last)) => assert_eq!(Gossip::encode(&one_delete(last), 0), bytes),
        Err(error) => check_message(&error),
    }
}

/// Returns a transaction that ends with this dot.
fn one_delete(last: Dot) -> Txn {
    Txn {
        author: last.author,
        first: last.n,
        hlc: Hlc::default(),
        deps: Default::default(),
        events: vec![Event {
            op: Op::Delete,
            removes: Default::default(),
        }],
    }
}

/// Checks that an error has a message, because errors are shown to users.
fn check_message(error: &WireError) {
    assert!(!error.to_string().is_empty());
}
