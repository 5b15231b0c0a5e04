//! A store written by many authors, as it looks after years in which tabs were opened and closed.

use gossipstore_core::{
    causality::{Dots, Event, Kind, Op, Tip, Tips, Txn, TxnHasher},
    id::AuthorId,
    replica::Input,
    time::{Hlc, Timestamp},
    wire::Gossip,
};

use super::{
    node::{Node, config},
    workload::{key, value},
};

/// The numbers of authors measured: up to a few devices with years of openings.
pub const COUNTS: [usize; 3] = [10, 1_000, super::scaled(100_000)];

/// The maximum number of keys written in one transaction.
const TXN_WRITES: usize = 100;

/// Returns the gossip of `authors` that wrote the first `keys` keys one after the other. Each
/// transaction depends on the one before it.
pub fn gossip(authors: usize, keys: usize) -> Vec<Vec<u8>> {
    let per_author = keys / authors;
    let mut deps = Tips::default();
    let mut messages = Vec::new();
    for author in 0..authors {
        for start in (0..per_author).step_by(TXN_WRITES) {
            let indexes = (start..per_author.min(start + TXN_WRITES)).map(|at| author * per_author + at);
            let events = indexes.map(|at| Event {
                op: Op::Put {
                    key: key(at),
                    value: value(at),
                    kind: Kind::Value,
                    expires: None,
                    hlc: Hlc::at(Timestamp(1_700_000_000_000 + messages.len() as u64)),
                },
                removes: Dots::default(),
            });
            let txn = Txn {
                author: id(author),
                first: start as u64 + 1,
                hlc: Hlc::at(Timestamp(1_700_000_000_000 + messages.len() as u64)),
                deps,
                events: events.collect(),
            };
            messages.push(Gossip::encode(&txn, config(0).gossip_bytes_max));
            let (dot, hash) = (txn.last(), TxnHasher::of(&txn));
            deps = [Tip { dot, hash }].into();
        }
    }
    messages
}

/// Feeds gossip to a replica.
pub fn feed_gossip(node: &mut Node, messages: &[Vec<u8>]) {
    for message in messages {
        node.feed(Input::Gossiped {
            peer: None,
            message: Gossip::decode(message).expect("a valid message"),
        });
    }
}

fn id(author: usize) -> AuthorId {
    let mut id = [0; 16];
    id.copy_from_slice(&value(author)[..16]);
    AuthorId(id)
}
