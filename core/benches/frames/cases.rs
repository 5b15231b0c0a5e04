//! The cases: the most expensive input for each kind of frame.

use gossipstore_core::{
    causality::{Dots, Event, Kind, Op, Value, VersionVector, counter},
    id::{Dot, PresenceHost, PresenceId, StoreId},
    replica::Key,
    time::Hlc,
    wire::{
        AuthorTable, End, EventWriter, Frame, Gossip, HelloFlags, LeafWriter, LiveBlock, Presence, SampleRate,
        TIMESTAMP_ORIGIN,
    },
};

use crate::{
    support::node::Step,
    victim::{FRAME_BYTES, Victim, entry, hostile, live, tips, txn, unknown, value_of},
};

/// A kind of frame, the reason why it is expensive, and the function that sends it.
pub(crate) struct Case {
    pub(crate) frame: &'static str,
    pub(crate) description: &'static str,
    pub(crate) run: fn(&mut Victim),
}

pub(crate) const CASES: &[Case] = &[
    Case {
        frame: "HELLO",
        description: "names authors that nobody knows",
        run: |victim| victim.hello(&unknown(3_300), HelloFlags::default()),
    },
    Case {
        frame: "HELLO",
        description: "holds nothing: all is sent",
        run: |victim| victim.hello(&VersionVector::new(), HelloFlags::default()),
    },
    Case {
        frame: "HELLO",
        description: "holds the same and has it compared",
        run: |victim| {
            let vector = victim.vector.clone();
            let audit = HelloFlags {
                audit: true,
                ..HelloFlags::default()
            };
            victim.hello(&vector, audit);
        },
    },
    Case {
        frame: "HAVE",
        description: "has lost values, each in a block of its own",
        run: |victim| victim.have(true, |at| (at as u64 * 2, [1, 0, 0, 0])),
    },
    Case {
        frame: "HAVE",
        description: "has staged all events that there can be",
        run: |victim| victim.have(false, |at| (at as u64, [u64::MAX; 4])),
    },
    Case {
        frame: "EVENTS",
        description: "deletes of nothing",
        run: |victim| {
            victim.answer(|writer, out| {
                for n in 1.. {
                    if out.len() > FRAME_BYTES {
                        break;
                    }
                    writer.dead(Dot::new(hostile(1), n), &[], out);
                }
            });
        },
    },
    Case {
        frame: "EVENTS",
        description: "deletes that remove 1,024 dots each",
        run: |victim| {
            let dots: Dots = victim
                .vector
                .iter()
                .take(900)
                .map(|(author, _)| Dot::new(author, 1))
                .collect();
            victim.answer(|writer, out| {
                for n in 1.. {
                    if out.len() > FRAME_BYTES {
                        break;
                    }
                    writer.dead(Dot::new(hostile(1), n), &dots, out);
                }
            });
        },
    },
    Case {
        frame: "EVENTS",
        description: "short values under keys of 1 KiB",
        run: |victim| {
            let long = "k".repeat(1_000);
            victim.answer(|writer, out| live(writer, out, |n| format!("{long}{n:08}")));
        },
    },
    Case {
        frame: "EVENTS",
        description: "values under one key",
        run: |victim| {
            victim.answer(|writer, out| live(writer, out, |_| "key".into()));
        },
    },
    Case {
        frame: "LEAVES",
        description: "one dot a block, and all else dead",
        run: |victim| {
            let tag = victim.hello_tag();
            let mut writer = EventWriter::new(AuthorTable::new(&victim.vector), TIMESTAMP_ORIGIN);
            let mut leaves = LeafWriter::default();
            let author = hostile(1);
            for block in 0..15_000 {
                let live = [1, 0, 0, 0];
                leaves.push(
                    &LiveBlock {
                        author,
                        block: 2 * block,
                        live,
                    },
                    writer.authors(),
                );
            }
            let leaves = leaves.finish(writer.authors());
            let frame = Frame::Leaves {
                tag,
                sequence: 0,
                leaves: &leaves[0],
            };
            victim.receive(frame.encode());
            let end = End {
                judged: true,
                named: true,
                vector: vec![(author, 1 << 40)],
                ..End::default()
            };
            victim.end(tag, 1, end, writer.authors());
        },
    },
    Case {
        frame: "END",
        description: "1,000 new authors and as many tips",
        run: |victim| {
            let tag = victim.hello_tag();
            let vector: Vec<_> = unknown(1_000).iter().collect();
            let end = End {
                judged: true,
                frontier: tips(&vector),
                vector,
                ..End::default()
            };
            victim.end(tag, 0, end, &mut AuthorTable::new(&victim.vector.clone()));
        },
    },
    Case {
        frame: "END",
        description: "90,000 new authors",
        run: |victim| victim.flood_authors(),
    },
    Case {
        frame: "TXN",
        description: "one more, where there are 90,000 authors",
        run: |victim| {
            victim.flood_authors();
            victim.start_timing();
            for n in 1..10 {
                victim.gossip(txn(1 << 40, n, vec![value_of(n, "one more")]));
            }
        },
    },
    Case {
        frame: "HELLO",
        description: "holds nothing, where there are 90,000 authors",
        run: |victim| {
            victim.flood_authors();
            victim.start_timing();
            victim.hello(&VersionVector::new(), HelloFlags::default());
        },
    },
    Case {
        frame: "HELLO",
        description: "holds the same and has it compared, where 50,000 blocks have one entry",
        run: |victim| {
            victim.flood_blocks();
            victim.start_timing();
            let vector = victim.node.replica.vector().clone();
            let audit = HelloFlags {
                audit: true,
                ..HelloFlags::default()
            };
            victim.hello(&vector, audit);
        },
    },
    Case {
        frame: "DIGEST",
        description: "another one each time",
        run: |victim| victim.receive(Frame::Digest(unknown(1).digest(), 1).encode()),
    },
    Case {
        frame: "ASK",
        description: "a vector of 1,000 authors",
        run: |victim| {
            let tag = victim.hello_tag();
            let store = StoreId::from_name("bench");
            victim.receive(Frame::Ask { tag, store, salt: 1 }.encode());
        },
    },
    Case {
        frame: "JUDGE, NODES",
        description: "another print of each part of the store",
        run: |victim| {
            let tag = victim.hello_tag();
            let judge = Frame::Judge {
                tag,
                sequence: 0,
                salt: 1,
                sample_rate: SampleRate(1),
                limits: &[],
            };
            victim.receive(judge.encode());
            // An inner node at the root with 16 children.
            let mut nodes = vec![1, 0xff, 0xff];
            nodes.extend([7; 16 * 8]);
            let frame = Frame::Nodes {
                tag,
                sequence: 1,
                more: false,
                nodes: &nodes,
            };
            victim.receive(frame.encode());
        },
    },
    Case {
        frame: "TXN",
        description: "thousands of deletes",
        run: |victim| {
            let events = (0..12_000).map(|_| Event {
                op: Op::Delete,
                removes: Dots::default(),
            });
            victim.gossip(txn(1, 1, events.collect()));
        },
    },
    Case {
        frame: "TXN",
        description: "deletes that remove 900 dots each",
        run: |victim| {
            let dots: Dots = victim
                .vector
                .iter()
                .take(900)
                .map(|(author, _)| Dot::new(author, 1))
                .collect();
            let event = |_| Event {
                op: Op::Delete,
                removes: dots.clone(),
            };
            victim.gossip(txn(1, 1, (0..10).map(event).collect()));
        },
    },
    Case {
        frame: "TXN",
        description: "early, where 4,096 wait",
        run: |victim| {
            for author in 0..5_000 {
                victim.gossip(txn(author, 2, vec![value_of(1, "early")]));
            }
        },
    },
    Case {
        frame: "TXN",
        description: "one more value under a key that has 15,000",
        run: |victim| {
            victim.flood_key();
            victim.start_timing();
            for n in 15_001..15_100 {
                victim.gossip(txn(1, n, vec![value_of(n, "crowded")]));
            }
        },
    },
    Case {
        frame: "TXN",
        description: "one more transaction that is concurrent to 1,000",
        run: |victim| {
            for author in 0..1_010 {
                victim.gossip(txn(author, 1, vec![value_of(1, "tip")]));
            }
        },
    },
    Case {
        frame: "TXN",
        description: "a counter that 10,000 others count under, too",
        run: |victim| {
            let count = |author| {
                let op = Op::Put {
                    key: Key::from("counter"),
                    value: counter::encode(1),
                    kind: Kind::Counter,
                    expires: None,
                    hlc: Hlc::default(),
                };
                let removes = Dots::default();
                txn(author, 1, vec![Event { op, removes }])
            };
            victim.node.steps = None;
            (0..10_000).for_each(|author| victim.gossip(count(author)));
            victim.start_timing();
            (10_000..10_010).for_each(|author| victim.gossip(count(author)));
        },
    },
    Case {
        frame: "ANNOUNCE",
        description: "of what nobody has",
        run: |victim| {
            let txn = txn(1, 1 << 40, vec![value_of(1, "announced")]);
            victim.receive_gossip(Gossip::encode(&txn, 0));
        },
    },
    Case {
        frame: "PRESENCE",
        description: "thousands of tabs",
        run: |victim| {
            let presences = (0..3_000).map(|id| Presence {
                id: PresenceId(id),
                by: Default::default(),
                host: PresenceHost(id),
                clock: 1_700_000_000_000,
                age: 0,
                value: Some(Value::from([])),
            });
            let messages = Gossip::encode_presences(presences, FRAME_BYTES);
            messages.into_iter().for_each(|message| victim.receive_gossip(message));
        },
    },
    Case {
        frame: "BODY",
        description: "the last part of a value of 16 MiB",
        run: |victim| {
            let value = Value::from(vec![7; 16 * 1024 * 1024]);
            let tag = victim.answer(|writer, out| {
                writer.live(&entry(1, "large", Value::clone(&value)).as_ref(), false, out);
            });
            for (sequence, bytes) in (1..).zip(value.chunks(FRAME_BYTES)) {
                let frame = Frame::Body {
                    tag,
                    sequence,
                    index: 0,
                    bytes,
                };
                victim.receive(frame.encode());
            }
        },
    },
    Case {
        frame: "any",
        description: "none that is right, after a million events that were",
        run: |victim| {
            victim.node.steps = None;
            victim.stage(1_000_000);
            victim.start_timing();
            victim.receive(vec![0]);
        },
    },
    Case {
        frame: "END",
        description: "of a million events",
        run: |victim| {
            victim.node.steps = None;
            let (tag, sequence, mut writer) = victim.stage(1_000_000);
            victim.start_timing();
            let end = End {
                judged: true,
                ..End::default()
            };
            victim.end(tag, sequence, end, writer.authors());
        },
    },
    Case {
        frame: "read",
        description: "a key that has 15,000 values, by its own page",
        run: |victim| {
            victim.flood_key();
            let start = cpu_time::ThreadTime::now();
            let siblings = victim.node.replica.siblings("crowded");
            let time = start.elapsed();
            assert_eq!(siblings.values.len(), 15_000);
            victim.node.steps = Some(vec![Step { input: "read", time }]);
        },
    },
];
