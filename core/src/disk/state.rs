//! The state record: version vector, frontier and other facts about the whole replica, as of the
//! last cut of the journal.
//!
//! ```text
//! state       = format (1 byte), store (16 bytes),
//!               varint number of the first commit that still counts,
//!               varint number of the commit after the last one that is included here,
//!               vector, frontier, calls, totals, hashes, forks, own authors
//! vector      = varint count, then per author 16 bytes and varint n
//! frontier    = varint count, then per dot 16 bytes and varint n
//! calls       = varint count, then per client, the one with the latest request last:
//!               id (8 bytes), varint number of the last request that was executed,
//!               8 bytes in which bit 2^(k-1) is set if the request k numbers before was executed
//! totals      = varint count of keys that have a value,
//!               varint bytes of these keys and of the values that they show
//! hashes      = of each transaction of the frontier, in order (16 bytes)
//! forks       = varint count, then per equivocation 16 bytes and varint n of its dot, then
//!               0 and two hashes of transactions (16 bytes each), or
//!               1 and two fingerprints of events (8 bytes each)
//! own authors = varint count, then per author under which this replica has written 16 bytes and
//!               varints for its sent and its acknowledged events: 0 for all, else 1 + how many
//! ```

use alloc::vec::Vec;

use super::{
    DiskError, FORMAT,
    record::{FIRST_COMMIT, Key},
};
use crate::{
    causality::{Equivocation, Frontier, Tip, VersionVector},
    id::{AuthorId, Dot, StoreId, TxnHash},
    limits::FORKS_MAX,
    store::{CALLERS_MAX, Calls, ClientId, ClientWindow, Delivery, OwnAuthors, Totals},
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
        read_found, write_found,
    },
};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct State {
    pub(super) store: StoreId,
    /// The first commit that is not in the pages yet.
    pub(super) first: u64,
    /// The first commit that is not in the version vector and the frontier yet.
    pub(super) known: u64,
    pub(super) vector: VersionVector,
    pub(super) frontier: Frontier,
    pub(super) forks: Vec<Equivocation>,
    pub(super) own_authors: OwnAuthors,
    pub(super) calls: Calls,
    pub(super) totals: Totals,
}

impl State {
    /// Returns the state of an empty disk.
    pub(super) fn nothing(store: StoreId) -> Self {
        Self {
            store,
            first: FIRST_COMMIT,
            known: FIRST_COMMIT,
            vector: VersionVector::new(),
            frontier: Frontier::default(),
            forks: Vec::new(),
            own_authors: OwnAuthors::default(),
            calls: Calls::default(),
            totals: Totals::default(),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::from([FORMAT]);
        out.extend(self.store.0);
        out.varint(self.first);
        out.varint(self.known);
        out.varint(self.vector.len() as u64);
        for (author, n) in self.vector.iter() {
            write_dot(Dot::new(author, n), &mut out);
        }
        write_dots(&self.frontier, &mut out);
        out.varint(self.calls.callers().len() as u64);
        for ClientWindow { caller, last, earlier } in self.calls.callers() {
            out.extend(caller.0.to_le_bytes());
            out.varint(*last);
            out.extend(earlier.to_le_bytes());
        }
        write_totals(self.totals, &mut out);
        write_hashes(&self.frontier, &mut out);
        write_forks(&self.forks, &mut out);
        write_own_authors(self.own_authors.iter(), &mut out);
        out
    }

    /// Returns a state record without its format. Fails if this version does not support the
    /// format.
    pub(super) fn format(payload: &[u8]) -> Result<&[u8], DiskError> {
        match payload.split_first() {
            Some((&FORMAT, rest)) => Ok(rest),
            Some((&other, _)) => Err(DiskError::Format(other)),
            None => Err(Key::State.damaged(WireError::Truncated)),
        }
    }

    pub(super) fn decode(payload: &[u8]) -> Result<Self, DiskError> {
        let rest = Self::format(payload)?;
        Self::read(&mut Reader::new(rest)).map_err(|error| Key::State.damaged(error))
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let store = StoreId(from.array()?);
        let (first, known) = (from.varint()?, from.varint()?);
        let mut vector = VersionVector::new();
        // Collect the items one by one instead of reserving memory for the count: each takes bytes,
        // so the end of the record limits them.
        for _ in 0..from.length("authors", usize::MAX)? {
            let dot = read_dot(from)?;
            vector.advance(dot.author, dot.n);
        }
        let tips = read_dots(from)?;
        let mut calls = Calls::default();
        for _ in 0..from.length("callers", CALLERS_MAX)? {
            calls.push(ClientWindow {
                caller: ClientId(u64::from_le_bytes(from.array()?)),
                last: from.varint()?,
                earlier: u64::from_le_bytes(from.array()?),
            });
        }
        let totals = read_totals(from)?;
        let frontier = read_hashes(tips, from)?;
        let forks = read_forks(from)?;
        let own_authors = read_own_authors(from)?;
        from.clone().finish()?;
        Ok(Self {
            store,
            first,
            known,
            vector,
            frontier,
            forks,
            own_authors: own_authors.into_iter().collect(),
            calls,
            totals,
        })
    }
}

pub(super) fn write_totals(totals: Totals, out: &mut Vec<u8>) {
    out.varint(totals.keys as u64);
    out.varint(totals.bytes);
}

pub(super) fn read_totals(from: &mut Reader<'_>) -> Result<Totals, WireError> {
    Ok(Totals {
        keys: from.length("keys", usize::MAX)?,
        bytes: from.varint()?,
    })
}

pub(super) fn write_dot(dot: Dot, out: &mut Vec<u8>) {
    out.extend(dot.author.0);
    out.varint(dot.n);
}

pub(super) fn read_dot(from: &mut Reader<'_>) -> Result<Dot, WireError> {
    Ok(Dot::new(AuthorId(from.array()?), from.varint()?))
}

/// Writes the dots of a frontier. [`write_hashes`] writes their hashes.
pub(super) fn write_dots(frontier: &Frontier, out: &mut Vec<u8>) {
    out.varint(frontier.tips().len() as u64);
    for dot in frontier.dots() {
        write_dot(dot, out);
    }
}

/// Reads the dots written by [`write_dots`].
pub(super) fn read_dots(from: &mut Reader<'_>) -> Result<Vec<Dot>, WireError> {
    let count = from.length("frontier", usize::MAX)?;
    // Collect the items one by one instead of reserving memory for the count: each takes bytes, so
    // the end of the record limits them.
    (0..count).map(|_| read_dot(from)).collect()
}

pub(super) fn write_hashes(frontier: &Frontier, out: &mut Vec<u8>) {
    frontier.tips().iter().for_each(|tip| out.extend(tip.hash.0));
}

/// Reads the hashes written by [`write_hashes`], and returns the frontier with these dots.
pub(super) fn read_hashes(dots: Vec<Dot>, from: &mut Reader<'_>) -> Result<Frontier, WireError> {
    let mut tip = |dot| {
        let hash = TxnHash(from.array()?);
        Ok(Tip { dot, hash })
    };
    let tips: Result<Vec<Tip>, WireError> = dots.into_iter().map(&mut tip).collect();
    Ok(Frontier::new(tips?))
}

pub(super) fn write_forks(forks: &[Equivocation], out: &mut Vec<u8>) {
    out.varint(forks.len() as u64);
    for fork in forks {
        write_dot(fork.dot, out);
        write_found(fork.found, out);
    }
}

/// Reads the equivocations written by [`write_forks`].
pub(super) fn read_forks(from: &mut Reader<'_>) -> Result<Vec<Equivocation>, WireError> {
    let count = from.length("forks", FORKS_MAX)?;
    let mut fork = || {
        let dot = read_dot(from)?;
        read_found(dot, from)
    };
    (0..count).map(|_| fork()).collect()
}

pub(super) fn write_own_authors(authors: impl Iterator<Item = (AuthorId, Delivery)> + Clone, out: &mut Vec<u8>) {
    out.varint(authors.clone().count() as u64);
    for (author, delivery) in authors {
        out.extend(author.0);
        // `Delivery::ALL` is the greatest number, so it wraps around to 0.
        out.varint(delivery.sent.wrapping_add(1));
        out.varint(delivery.acknowledged.wrapping_add(1));
    }
}

/// Reads the authors written by [`write_own_authors`].
pub(super) fn read_own_authors(from: &mut Reader<'_>) -> Result<Vec<(AuthorId, Delivery)>, WireError> {
    let count = from.length("own authors", usize::MAX)?;
    let mut author = || {
        let author = AuthorId(from.array()?);
        let delivery = Delivery {
            sent: from.varint()?.wrapping_sub(1),
            acknowledged: from.varint()?.wrapping_sub(1),
        };
        Ok((author, delivery))
    };
    (0..count).map(|_| author()).collect()
}
