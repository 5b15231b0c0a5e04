//! The hashes of transactions and events.
//!
//! The hash of a transaction covers its events and the hashes of the transactions that it depends
//! on, and thereby its entire past. Of two transactions under one dot, at most one can be in the
//! past of any other transaction.
//!
//! ```text
//! event       = BLAKE3, keyed with "gossipstore 1 event" and zeros up to 32 bytes, of:
//!               timestamp (8), 0 delete | 1 put of a value | 2 put of a counter |
//!                              3 put of a value that expires, and then its expiry (8),
//!               for a put: length of the key (2), key, length of the value (4),
//!                          BLAKE3 of the value (32)
//!               for each dot that it removes: author (16), n (8)
//! transaction = the first half of BLAKE3, keyed with "gossipstore 1 transaction" and zeros
//!               up to 32 bytes, of:
//!               author (16), n of the first event (8), count of tips (4),
//!               for each tip in order: author (16), n (8), hash (16);
//!               for each event: its hash (32)
//! ```
//!
//! Numbers are little-endian. A delete has the timestamp of its transaction.
//!
//! Each event has a hash of its own, so that a replica can compare a
//! live entry, and in a later version verify its signature, without the other events of its
//! transaction. Each value has a hash of its own, so that neither of the other two needs the value.

use alloc::{boxed::Box, vec::Vec};

use super::{ContentId, Dots, Entry, EntryRef, Event, Kind, Op, Tip, Txn};
use crate::{
    id::{Dot, TxnHash},
    time::{Hlc, Timestamp},
};

const EVENT_KEY: [u8; 32] = *b"gossipstore 1 event\0\0\0\0\0\0\0\0\0\0\0\0\0";
const TRANSACTION_KEY: [u8; 32] = *b"gossipstore 1 transaction\0\0\0\0\0\0\0";

/// How many bytes are collected before they are hashed. BLAKE3 is fastest with many bytes at once.
const BUFFER_BYTES: usize = 4 * 1024;

/// Hashes transactions incrementally, event by event. Reusable for one transaction after another.
#[derive(Clone, Debug, Default)]
pub struct TxnHasher {
    /// The bytes of the transaction that are not hashed yet.
    buffer: Vec<u8>,
    /// Only used for a transaction that is longer than [`BUFFER_BYTES`].
    hasher: Option<Box<blake3::Hasher>>,
    /// A buffer for the bytes of one event.
    event: Vec<u8>,
    hlc: Hlc,
}

impl TxnHasher {
    /// Returns the hash of a whole transaction.
    pub fn of(txn: &Txn) -> TxnHash {
        let mut hasher = Self::default();
        hasher.begin(Dot::new(txn.author, txn.first), txn.hlc, &txn.deps);
        for Event { op, removes } in &txn.events {
            match op {
                Op::Put {
                    key,
                    value,
                    kind,
                    expires,
                    hlc,
                } => {
                    let hash = put_hash(
                        &mut hasher.event,
                        *hlc,
                        key,
                        ContentId::of(value),
                        (*kind, *expires),
                        removes,
                    );
                    hasher.push(&hash);
                }
                Op::Delete => hasher.delete(removes),
            }
        }
        hasher.finish()
    }

    /// Begins a transaction with the dot of its first event.
    pub fn begin(&mut self, first: Dot, hlc: Hlc, deps: &[Tip]) {
        self.hasher = None;
        self.hlc = hlc;
        self.buffer.clear();
        write_dot(first, &mut self.buffer);
        // A frontier has at most 4,096 tips.
        self.buffer.extend_from_slice(&(deps.len() as u32).to_le_bytes());
        for Tip { dot, hash } in deps {
            write_dot(*dot, &mut self.buffer);
            self.buffer.extend_from_slice(&hash.0);
        }
    }

    /// Adds an event that puts a value.
    pub fn put(&mut self, entry: &Entry) {
        let hash = put_hash(
            &mut self.event,
            entry.hlc,
            &entry.key,
            entry.value.content_id(),
            (entry.kind, entry.expires),
            &entry.removes,
        );
        self.push(&hash);
    }

    /// Adds an event that deletes.
    pub fn delete(&mut self, removes: &Dots) {
        self.event.clear();
        self.event.extend_from_slice(&self.hlc.0.to_le_bytes());
        self.event.push(0);
        write_dots(removes, &mut self.event);
        let hash = *blake3::keyed_hash(&EVENT_KEY, &self.event).as_bytes();
        self.push(&hash);
    }

    /// Returns the hash of the transaction.
    pub fn finish(&mut self) -> TxnHash {
        TxnHash::of(&match &mut self.hasher {
            Some(hasher) => hasher.update(&self.buffer).finalize(),
            None => blake3::keyed_hash(&TRANSACTION_KEY, &self.buffer),
        })
    }

    fn push(&mut self, hash: &[u8; 32]) {
        if self.buffer.len() >= BUFFER_BYTES {
            let begin = || Box::new(blake3::Hasher::new_keyed(&TRANSACTION_KEY));
            self.hasher.get_or_insert_with(begin).update(&self.buffer);
            self.buffer.clear();
        }
        self.buffer.extend_from_slice(hash);
    }
}

/// Returns the fingerprint (`print` in PROTOCOL.md) of a live event. By comparing fingerprints, two
/// replicas see whether they hold the same event under a dot.
///
/// The salt is drawn for each comparison, and the event's hash is hashed again with it. Without a
/// salt, an attacker could prepare two events with equal fingerprints within minutes, since a
/// fingerprint has only 8 bytes.
///
/// That of a hollow entry is 0 and is not compared: the other replica may still have its value.
pub fn event_fingerprint(salt: u64, entry: &EntryRef<'_>) -> u64 {
    if entry.value.is_hollow() {
        return 0;
    }
    let hash = put_hash(
        &mut Vec::new(),
        entry.hlc,
        entry.key,
        entry.value.content_id(),
        (entry.kind, entry.expires),
        &entry.removes,
    );
    let mut bytes = [0; 40];
    bytes[..8].copy_from_slice(&salt.to_le_bytes());
    bytes[8..].copy_from_slice(&hash);
    let hash = blake3::hash(&bytes);
    hash.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes)
}

/// Returns the hash of an event that puts a value. Uses `bytes` as a buffer and overwrites it.
fn put_hash(
    bytes: &mut Vec<u8>,
    hlc: Hlc,
    key: &str,
    content_id: ContentId,
    (kind, expires): (Kind, Option<Timestamp>),
    removes: &Dots,
) -> [u8; 32] {
    bytes.clear();
    bytes.extend_from_slice(&hlc.0.to_le_bytes());
    bytes.push(match kind {
        Kind::Value if expires.is_some() => 3,
        Kind::Value => 1,
        Kind::Counter => 2,
    });
    if let Some(at) = expires {
        bytes.extend_from_slice(&at.0.to_le_bytes());
    }
    // Keys have at most 1,024 bytes.
    bytes.extend_from_slice(&(key.len() as u16).to_le_bytes());
    bytes.extend_from_slice(key.as_bytes());
    bytes.extend_from_slice(&content_id.length.to_le_bytes());
    bytes.extend_from_slice(&content_id.hash.0);
    write_dots(removes, bytes);
    *blake3::keyed_hash(&EVENT_KEY, bytes).as_bytes()
}

fn write_dots(dots: &[Dot], out: &mut Vec<u8>) {
    for dot in dots {
        write_dot(*dot, out);
    }
}

fn write_dot(dot: Dot, out: &mut Vec<u8>) {
    out.extend_from_slice(&dot.author.0);
    out.extend_from_slice(&dot.n.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causality::Value;

    #[test]
    fn fingerprints_depend_on_the_salt() {
        let fingerprint = |salt, value: &[u8]| {
            let entry = Entry {
                dot: Dot::default(),
                key: "key".into(),
                value: Value::from(value).into(),
                kind: Kind::Value,
                expires: None,
                hlc: Hlc::default(),
                removes: Dots::default(),
                deferred: false,
            };
            event_fingerprint(salt, &entry.as_ref())
        };
        assert_eq!(fingerprint(1, b"a"), fingerprint(1, b"a"));
        assert_ne!(fingerprint(1, b"a"), fingerprint(1, b"b"));
        // Otherwise two events could be prepared whose fingerprints are equal under every salt.
        assert_ne!(
            fingerprint(1, b"a") ^ fingerprint(1, b"b"),
            fingerprint(2, b"a") ^ fingerprint(2, b"b")
        );
        assert_ne!(fingerprint(1, b"a"), fingerprint(2, b"a"));
    }
}
