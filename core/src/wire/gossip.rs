//! Gossip messages: new transactions, announcements of transactions that are too long for gossip,
//! and presences.
//!
//! ```text
//! transaction  = kind 16, version, varint epoch, author (16), varint first, varint timestamp,
//!                varint count, count x tip, events (see the `events` module; one run of dead
//!                events and live ones with inline values)
//! tip          = author reference, varint number, hash (16)
//! announcement = kind 17, version, varint epoch, author (16), varint last
//! presence     = kind 20, version, presences (see the `presence` module) to the end
//! ```
//!
//! `first` and `last` are the numbers of the transaction's first and last event. The tips are its
//! dependencies. The epoch is reserved for later versions, and is always [`EPOCH`].

use alloc::vec::Vec;

use super::{
    AuthorTable, EPOCH, EventReader, EventRecord, EventWriter, INLINE_VALUE_BYTES_MAX, Presence, VERSION, WireError,
    bytes::{Reader, Writer},
    checked_dot,
    kind::{ANNOUNCE, PRESENCE, TXN},
};
use crate::{
    causality::{Dots, Entry, Event, Op, StoredValue, Tip, Txn},
    id::{AuthorId, Dot},
    limits::{FRONTIER_MAX, TXN_EVENTS_MAX},
    time::Hlc,
};

/// A gossip message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Gossip {
    /// A new transaction.
    Txn(Txn),
    /// The last dot of a new transaction that is too long for gossip. Members fetch it by a
    /// session.
    Announce(Dot),
    /// Presences of open tabs.
    Present(Vec<Presence>),
}

impl Gossip {
    /// Encodes the message for a new transaction; see [`TxnWriter::finish`].
    pub fn encode(txn: &Txn, bytes_max: usize) -> Vec<u8> {
        let mut writer = TxnWriter::default();
        writer.begin(Dot::new(txn.author, txn.first), txn.hlc, &txn.deps, bytes_max);
        for (dot, Event { op, removes }) in txn.events_with_dots() {
            match op {
                Op::Put {
                    key,
                    value,
                    kind,
                    expires,
                    hlc,
                } => writer.put(&Entry {
                    dot,
                    key: key.clone(),
                    value: value.clone().into(),
                    kind: *kind,
                    expires: *expires,
                    hlc: *hlc,
                    removes: removes.clone(),
                    deferred: false,
                }),
                Op::Delete => writer.delete(removes),
            }
        }
        writer.finish()
    }

    /// Encodes presences as messages of up to about `bytes_max` bytes.
    pub fn encode_presences(presences: impl IntoIterator<Item = Presence>, bytes_max: usize) -> Vec<Vec<u8>> {
        let payloads = super::presence::payloads(presences, bytes_max).into_iter();
        payloads
            .map(|payload| [&[PRESENCE, VERSION], &payload[..]].concat())
            .collect()
    }

    /// Whether the message contains presences. Looks only at its kind.
    pub fn is_presence(message: &[u8]) -> bool {
        message.first() == Some(&PRESENCE)
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// If the bytes are not a valid message.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let kind = reader.byte()?;
        if !matches!(kind, TXN | ANNOUNCE | PRESENCE) {
            return Err(WireError::UnknownFrame(kind));
        }
        match reader.byte()? {
            VERSION => {}
            other => return Err(WireError::Version(other)),
        }
        if kind == PRESENCE {
            return super::presence::read_all(reader.rest()).map(Self::Present);
        }
        match reader.varint()? {
            EPOCH => {}
            other => return Err(WireError::Epoch(other)),
        }
        let author = AuthorId(reader.array()?);
        let n = reader.varint()?;
        let dot = checked_dot(author, n)?;
        if kind == ANNOUNCE {
            reader.finish()?;
            return Ok(Self::Announce(dot));
        }
        decode_txn(dot, reader).map(Self::Txn)
    }

    /// Returns the size of the message in memory, in bytes. It can be much greater than that of its
    /// encoding: a key that shares a prefix with the previous one can take ten bytes on the wire
    /// and a kilobyte in memory.
    pub fn memory_bytes(&self) -> usize {
        match self {
            Self::Txn(txn) => txn.memory_bytes(),
            Self::Announce(dot) => size_of_val(dot),
            Self::Present(presences) => {
                let presences = presences.iter().map(|presence| {
                    let value = presence.value.as_ref().map_or(0, |value| value.len());
                    size_of_val(presence) + value
                });
                presences.sum()
            }
        }
    }
}

/// Encodes the message for a new transaction, event by event. Reusing a writer for the next
/// transaction saves allocations.
#[derive(Clone, Debug, Default)]
pub struct TxnWriter {
    out: Vec<u8>,
    events: EventWriter,
    /// The dot of the next event.
    next: Dot,
    bytes_max: usize,
    /// Whether the transaction does not fit a message, so that writing further events is useless.
    too_long: bool,
}

impl TxnWriter {
    /// Begins the message of a transaction with the dot of its first event. The message may take up
    /// to `bytes_max` bytes.
    pub fn begin(&mut self, first: Dot, hlc: Hlc, deps: &[Tip], bytes_max: usize) {
        (self.next, self.bytes_max, self.too_long) = (first, bytes_max, false);
        self.events.restart(hlc);
        let out = &mut self.out;
        out.clear();
        out.put(&[TXN, VERSION]);
        out.varint(EPOCH);
        out.put(&first.author.0);
        out.varint(first.n);
        out.varint(hlc.0);
        out.varint(deps.len() as u64);
        for dep in deps {
            self.events.authors().write_tip(*dep, out);
        }
    }

    /// Adds an event that puts a value.
    pub fn put(&mut self, entry: &Entry) {
        let length = entry.value.len();
        self.too_long |= length > INLINE_VALUE_BYTES_MAX || self.out.len() + length > self.bytes_max;
        if !self.too_long {
            // `false`: always send the key. A receiver may lack the entry that this one replaces.
            self.events.live(&entry.as_ref(), false, &mut self.out);
        }
        self.next.n += 1;
    }

    /// Adds an event that deletes.
    pub fn delete(&mut self, removes: &Dots) {
        self.too_long |= self.out.len() > self.bytes_max;
        if !self.too_long {
            self.events.dead(self.next, removes, &mut self.out);
        }
        self.next.n += 1;
    }

    /// Whether the message contains the transaction itself, and not only an announcement.
    pub fn fits(&self) -> bool {
        !self.too_long && self.out.len() <= self.bytes_max
    }

    /// Returns the message. It is an announcement if the transaction would take more than
    /// `bytes_max` bytes or has a value that is too long to be sent inside its event.
    pub fn finish(&mut self) -> Vec<u8> {
        if !self.fits() {
            self.out.clear();
            self.out.put(&[ANNOUNCE, VERSION]);
            self.out.varint(EPOCH);
            self.out.put(&self.next.author.0);
            self.out.varint(self.next.n - 1);
        }
        self.out.as_slice().into()
    }
}

fn decode_txn(first: Dot, mut reader: Reader<'_>) -> Result<Txn, WireError> {
    let hlc = Hlc(reader.varint()?);
    let count = reader.length("dependencies", FRONTIER_MAX)?;
    let mut authors = AuthorTable::default();
    let deps = (0..count)
        .map(|_| authors.read_tip(&mut reader))
        .collect::<Result<_, _>>()?;
    let mut events = Vec::new();
    EventReader::new(authors, hlc).read(
        reader.rest(),
        // Gossip always contains its keys, so there is no key to look up by a dot.
        |_| None,
        |described| {
            let at = first.n + events.len() as u64;
            if described.dot() != Dot::new(first.author, at) || events.len() >= TXN_EVENTS_MAX {
                return Err(WireError::OutOfRange("dot within a transaction"));
            }
            events.push(match described {
                EventRecord::Live(Entry {
                    key,
                    value: StoredValue::Loaded(value),
                    kind,
                    expires,
                    hlc,
                    removes,
                    ..
                }) => {
                    let op = Op::Put {
                        key,
                        value,
                        kind,
                        expires,
                        hlc,
                    };
                    Event { op, removes }
                }
                EventRecord::Dead { removes, .. } => Event {
                    op: Op::Delete,
                    removes,
                },
                // Only a session may give a value by its hash, or omit the removed dots.
                EventRecord::Live(_) | EventRecord::Forgotten { .. } => {
                    return Err(WireError::OutOfRange("mark in a transaction"));
                }
            });
            Ok(())
        },
    )?;
    if events.is_empty() {
        return Err(WireError::OutOfRange("number of events"));
    }
    Ok(Txn {
        author: first.author,
        first: first.n,
        hlc,
        deps,
        events,
    })
}
