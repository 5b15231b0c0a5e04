//! Writes the named inputs in `corpus`, with which fuzzing begins. They are made from the golden
//! vectors of the wire format, from the messages between two replicas, and from scripts that reach
//! each part of a target once.
//!
//! `npm run fuzz -- --corpus` runs this example, and adds the inputs that fuzzing found beyond
//! these.

use std::{collections::BTreeMap, fs, mem::take, path::Path};

use data_encoding::BASE64URL_NOPAD;
use gossipstore_core::{
    id::{Dot, Peer, StoreId},
    membership::{Membership, Names, Secret},
    replica::{Config, Context, Input, Key},
    roster::Roster,
    testing::{self, Driver},
    wire::{Message, PartKind, kind},
};
use gossipstore_fuzz::{
    checks::{delete, key, put},
    membership::with_checksum,
    rows,
    session::step,
    tape::write_bytes,
};

/// The inputs, by target and name.
type Seeds = BTreeMap<(&'static str, String), Vec<u8>>;

fn main() {
    let mut seeds = Seeds::new();
    frames(&mut seeds);
    sessions(&mut seeds);
    batches(&mut seeds);
    caches(&mut seeds);
    memberships(&mut seeds);
    packs(&mut seeds);
    rows(&mut seeds);
    for ((target, name), bytes) in seeds {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
        fs::create_dir_all(&folder).expect("the corpus is writable");
        fs::write(folder.join(name), bytes).expect("the corpus is writable");
    }
}

/// Returns the golden vectors by name.
fn vectors() -> BTreeMap<String, Vec<u8>> {
    let text = include_str!("../../../core/tests/vectors/wire-1.json");
    let vectors: BTreeMap<String, String> = serde_json::from_str(text).expect("the vectors are valid JSON");
    let bytes = |hex: &str| {
        let digits = hex
            .as_bytes()
            .chunks(2)
            .map(|pair| std::str::from_utf8(pair).expect("ASCII"));
        digits.map(|pair| u8::from_str_radix(pair, 16).expect("hex")).collect()
    };
    vectors
        .iter()
        .map(|(name, hex)| (name.replace(' ', "-"), bytes(hex)))
        .collect()
}

fn packs(seeds: &mut Seeds) {
    for (name, bundle_bytes, value_bytes) in [
        ("session", 9_000, 5),
        ("compressed", 9_000, 3_000),
        ("bundles", 40, 5),
        ("pieces", 20_000, 33_000),
    ] {
        let mut driver = Driver::with(Config {
            bundle_bytes,
            ..testing::config(9)
        });
        (0..12).for_each(|number| put(&mut driver, key(number % 8), &[number; 5], None));
        put(&mut driver, key(1), &vec![7; value_bytes], None);
        delete(&mut driver, key(2), None);
        seeds.insert(("pack", name.into()), testing::record_plain_pack(&driver.replica));
    }
}

fn memberships(seeds: &mut Seeds) {
    let (owner, now) = (
        Membership {
            relays: ["/dns4/relay.example.org".into()].into(),
            ..Membership::of_owner(Secret::new([0; 32]), "list")
        },
        Default::default(),
    );
    let mut roster = Roster::open(owner, &[], None, now).expect("no record");
    let ticket = roster.invite_by_default([0; 16], now).expect("the owner is an admin");
    let invitation = roster.invitation_for("fuzz", ticket);
    let mut frames = Vec::new();
    for frame in [roster.greeting()]
        .into_iter()
        .chain(PartKind::Push.frames(&roster.log().encode(&[], Names::Included)))
    {
        write_bytes(&frame, &mut frames);
    }
    seeds.insert(("membership", "frames".into()), frames);
    // The owner invites an admin, who joins.
    let script = [
        &[0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, 0, 8, 1, 0][..],
        &[1, 0, 1, 0, 0, 0],
    ]
    .concat();
    seeds.insert(("membership", "operations".into()), script);
    let text = invitation.encode().expect("the invitation is valid");
    let decoded = BASE64URL_NOPAD
        .decode(text.as_bytes())
        .expect("an invitation is base64url");
    // The content without version, length and checksum.
    let content = decoded[2..decoded.len() - 4].to_vec();
    assert_eq!(with_checksum(&content), text, "the length fits into one byte");
    for (name, bytes) in [("invitation", text.into_bytes()), ("content", content)] {
        seeds.insert(("membership", name.into()), bytes);
    }
}

fn frames(seeds: &mut Seeds) {
    for (name, bytes) in vectors() {
        seeds.insert(("frame", name), bytes);
    }
    for (at, bytes) in recorded().into_iter().enumerate() {
        seeds.insert(("frame", format!("recorded-{at}")), bytes);
    }
    // Zeros are valid contents of the frames that belong to no session.
    for (kind, length) in [
        (kind::MEMBERS, 2),
        (kind::IDENTITY, 112),
        (kind::FETCH, 17),
        (kind::PIECE, 20),
        (kind::MISSING, 17),
        (kind::HELD, 16),
        (kind::LOG, 35),
        (kind::IDS, 2),
        (kind::OPERATIONS, 2),
    ] {
        let frame = [vec![kind], vec![0; length]].concat();
        Message::parse(&frame).expect("a valid frame");
        seeds.insert(("frame", kind::name(&frame).expect("a kind").to_lowercase()), frame);
    }
    let dots = [Dot::new(Default::default(), 1), Dot::new(Default::default(), u64::MAX)];
    seeds.insert(("frame", "context".into()), Context::new(dots).encode());
}

/// Returns the frames of a session between two replicas, and some of their gossip.
fn recorded() -> Vec<Vec<u8>> {
    let driver = |seed| {
        let config = Config {
            // Few events per frame, and some events without a record.
            event_bytes_max: 64,
            ring_records: 2,
            ..Config::new(StoreId::from_name("fuzz"), [seed; 32])
        };
        Driver::with(config)
    };
    let (mut a, mut b) = (driver(1), driver(2));
    let peer = Peer(0);
    for number in 0..12 {
        put(&mut a, key(number), &[number; 3], None);
        put(&mut b, key(number % 3), b"b", None);
    }
    delete(&mut a, key(1), None);
    put(&mut a, Key::from("large"), &[7; 33 * 1024], None);
    let mut messages: Vec<_> = a
        .gossip
        .iter()
        .skip(10)
        .chain(b.gossip.iter().take(1))
        .cloned()
        .collect();
    for driver in [&mut a, &mut b] {
        driver.feed(Input::writer_up(peer));
    }
    loop {
        let frames = [&mut a, &mut b].map(|driver| take(&mut driver.sent));
        if frames.iter().all(|frames| frames.is_empty()) {
            return messages;
        }
        for (driver, frames) in [&mut b, &mut a].into_iter().zip(frames) {
            for (_, frame) in frames {
                // The pieces of a large value would add nothing to the coverage.
                if frame.len() < 1_000 {
                    messages.push(frame.clone());
                }
                driver.feed(Input::Received { peer, frame });
            }
            driver.feed(Input::Drained { peer });
        }
    }
}

/// The bytes that select a usual configuration.
const USUAL: [u8; 6] = [0; 6];

/// The bytes that select the smallest value of every setting.
const SMALL: [u8; 6] = [3, 2, 2, 2, 1, 1];

fn sessions(seeds: &mut Seeds) {
    use step::*;
    let mut add = |name: &str, config: [u8; 6], steps: &[&[u8]]| {
        let script = [&config[..], &config[..], &steps.concat()].concat();
        seeds.insert(("session", name.into()), script);
    };
    let position = |position: u8, bits| [position, 0, bits];
    let mut forged = vec![UP, 0];
    for (name, bytes) in vectors() {
        let gossip = ["transaction", "announcement"].contains(&&*name);
        forged.extend([if gossip { MESSAGE } else { FRAME }, 0]);
        write_bytes(&bytes, &mut forged);
    }
    for config in [USUAL, SMALL] {
        let of = |name: &str| format!("{name}{}", if config == USUAL { "" } else { "-small" });
        add(&of("whole"), config, &[&[UP, 0, EXCHANGE, 0, PASS, 50, 0, DOWN, 0]]);
        let asked: &[u8] = &[UP, 0, ASK, 0, ASK, 0];
        add(
            &of("delivered"),
            config,
            &[asked, &[DELIVER, 0, DELIVER, 0, DELIVER, 0, DRAINED, 0, DELIVER, 0]],
        );
        add(
            &of("lost"),
            config,
            &[asked, &[DELIVER, 0, LOSE, 0, DELIVER, 0, DELIVER, 0, PASS, 0, 8]],
        );
        add(
            &of("altered"),
            config,
            &[
                asked,
                &[DELIVER, 0, ALTER, 0],
                &position(12, 1),
                &[DELIVER, 0, DELIVER, 0],
            ],
        );
        add(&of("cut"), config, &[asked, &[CUT, 0, 20, 0, CUT, 0, 9, 0, DELIVER, 0]]);
        let splice: &[u8] = &[SPLICE, 0, 8, 0, 2, 3, 1, 2, 3];
        add(&of("spliced"), config, &[asked, &[DELIVER, 0], splice, splice]);
        add(
            &of("repeated"),
            config,
            &[asked, &[DELIVER, 0, DELIVER, 0, REPEAT, 0, 1, REPEAT, 0, 0]],
        );
        add(&of("made-up"), config, &[&forged]);
        let gossip: &[u8] = &[GOSSIP, 0, 5, GOSSIP, 1, 4, GOSSIP_ALTER, 0, 3, 30, 0, 1];
        let spliced: &[u8] = &[GOSSIP_SPLICE, 0, 2, 40, 0, 1, 2, 1, 1, GOSSIP_REPEAT, 0, 0];
        let after: &[u8] = &[PASS, 0, 2, EXCHANGE, 0];
        add(&of("gossiped"), config, &[&[UP, 0, UP, 1], gossip, spliced, after]);
        let superseding: &[u8] = &[WRITE_HONEST, 0, 0, 1, 0, 7, WRITE_HONEST, 0, 4, 1, 0, 8];
        let gossiped: &[u8] = &[GOSSIP_ALTER, 0, 1, 50, 0, 1, GOSSIP, 0, 0];
        let again: &[u8] = &[UP, 0, ASK, 0, DELIVER, 0, ALTER, 0, 30, 0, 1, DELIVER, 0];
        let synced: &[u8] = &[UP, 0, EXCHANGE, 0, DOWN, 0];
        add(&of("superseded"), config, &[synced, superseding, gossiped, again]);
        let write: &[u8] = &[
            WRITE,
            4,
            1,
            WRITE,
            0,
            1,
            1,
            0,
            7,
            WRITE_HONEST,
            0,
            1,
            1,
            0,
            8,
            WRITE,
            1,
            1,
            1,
            0,
            9,
        ];
        add(
            &of("written"),
            config,
            &[
                &[UP, 0, EXCHANGE, 0],
                write,
                &[EXCHANGE, 0, WRITE, 5, 0, WRITE, 6, 2, 3],
            ],
        );
        let sending: &[u8] = &[
            WRITE, 7, 1, 1, 1, 1, 1, 0, 1, 2, 1, 1, 0, 2, DRAINED, 0, DRAINED, 0, WRITE, 2, 1,
        ];
        add(
            &of("written-while-sending"),
            config,
            &[&[UP, 0, DELIVER, 0], sending, &[EXCHANGE, 0]],
        );
        let turns: &[u8] = &[TURNS, 1, DELIVER, 0, DELIVER, 0, WRITE, 2, 1, TURNS, 0];
        add(&of("in-turns"), config, &[asked, turns]);
        add(
            &of("crashed"),
            config,
            &[&[STORE, 1, WRITE, 0, 1, 1, 0, 7, CRASH, UP, 2, EXCHANGE, 2, STORE, 0]],
        );
        add(
            &of("refused"),
            config,
            &[&[STORE, 1, WRITE, 0, 1, 1, 0, 7, REFUSE, WRITE, 0, 1, 0, 0]],
        );
    }
}

fn batches(seeds: &mut Seeds) {
    // Six steps: three writes at the first replica, one at the second, a session, and a delete.
    // Then the moment to open, and the number of damages.
    let history = [6, 0, 0, 1, 0, 1, 2, 0, 0, 3, 2, 1, 4, 5, 0, 3, 1];
    for (name, config) in [("whole", USUAL), ("whole-small", SMALL)] {
        seeds.insert(("batch", name.into()), [&config[..], &history, &[3, 0]].concat());
    }
    for kind in 0..14 {
        // The batch, the kind of damage, and bytes for its parameters.
        let damage = [4, 1, 1, kind, 0, 3, 5, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, 0, b'k'];
        let script = [&USUAL[..], &history, &damage].concat();
        seeds.insert(("batch", format!("damage-{kind}")), script);
    }
}

/// For each place: a row, two concurrent entries there, and each kind of write with its undo.
fn rows(seeds: &mut Seeds) {
    let set: &[u8] = &[0xd9, 1, 2, 0x82, 1, 0x61, b'x'];
    let object: &[u8] = &[0xa1, 0x61, b'x', 0xc2, 0x41, 1];
    let with_bytes = |start: &[u8], parts: &[&[u8]]| {
        let mut step = start.to_vec();
        parts.iter().for_each(|part| write_bytes(part, &mut step));
        step
    };
    let undo = with_bytes(&[rows::step::UNDO, 0], &[&[]]);
    let values: [(&[u8], &[u8]); 9] = [
        (b"", object),
        (b"", &[0xf7]),
        (b"", set),
        (b"", &[0xc1, 0xf9, 0x3e, 0]),
        (b"", &[5]),
        (b"x", &[0x61, b'y']),
        (b"x", &[0xf7]),
        (b"01", &[0xf5]),
        (b"x", &[0x82, 1, 2]),
    ];
    for (place, (name, value)) in (0..).zip(values) {
        let initial = [object, set, &[1]][usize::from(place + 1) % 3];
        let mut script = with_bytes(&[rows::step::INSERT, 0], &[&[&[0xa1, 0x61, b'f'], initial].concat()]);
        for author in [1, 2] {
            script.extend(with_bytes(&[rows::step::FORGE, 0, place], &[name, value]));
            script.push(author);
        }
        for (kind, argument) in [(0, initial), (2, object), (3, &set[3..]), (4, &set[3..]), (5, &[1; 7])] {
            script.extend(with_bytes(&[rows::step::CHANGE, 0, 0, kind], &[argument, &[], &[]]));
            script.extend(&undo);
        }
        script.extend([rows::step::DELETE, 0].iter().chain(&undo));
        seeds.insert(("rows", format!("place-{place}")), script);
    }
}

fn caches(seeds: &mut Seeds) {
    // For each call: its kind, the key, and for an insertion the value and its size.
    let operations = [
        1, 1, 9, 5, 1, 2, 8, 5, 3, 1, 4, 2, 2, 3, 7, 200, 5, 1, 6, 0, 1, 2, 6, 1, 7, 0, 0, 1, 5, 64, 255,
    ];
    for (name, limits) in [
        ("items", vec![0, 1]),
        ("bytes", [1, 4, 15, 0, 0, 0, 0, 0, 0, 0].to_vec()),
        ("both", vec![2, 1, 15]),
        ("default", vec![3]),
    ] {
        for (hasher, suffix) in [(0, ""), (1, "-colliding")] {
            let script = [&limits[..], &[hasher], &operations].concat();
            seeds.insert(("cache", format!("{name}{suffix}")), script);
        }
    }
}
