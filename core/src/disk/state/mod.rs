//! The state record: version vector, frontier and other facts about the whole replica, as of the
//! last truncation of the journal.
//!
//! ```text
//! state       = format (1 byte), version of the rows (1 byte), store (16 bytes),
//!               varint number of the first commit that still counts,
//!               varint number of the commit after the last one that is included here,
//!               vector, frontier, calls, totals, hashes, forks, own authors
//! vector      = varint count, then per author 16 bytes and varint n
//! frontier    = varint count, then per dot 16 bytes and varint n
//! calls       = varint count, then per client, the one with the latest request last:
//!               id (8 bytes), varint number of the last request that was executed,
//!               8 bytes in which bit 2^(k-1) is set if the request k numbers before was executed,
//!               varint count, then per request with refusals: varint number, and its refusals
//! totals      = varint count of keys that have a value, varint count of those in rows,
//!               varint bytes of these keys and of the values that they show
//! hashes      = of each transaction of the frontier, in order (16 bytes)
//! forks       = varint count, then per equivocation 16 bytes and varint n of its dot, then
//!               0 and two hashes of transactions (16 bytes each), or
//!               1 and two fingerprints of events (8 bytes each)
//! own authors = varint count, then per author under which this replica has written 16 bytes and
//!               varints for its sent and its confirmed events: 0 for all, else 1 + how many. An
//!               author whose id has left the device counts as sent with all its events
//! ```

mod released;

use alloc::vec::Vec;

use super::{
    DiskError, FORMAT, OLDEST_FORMAT,
    record::{FIRST_COMMIT, Key},
};
use crate::{
    causality::{Equivocation, Frontier, Tip, VersionVector},
    id::{AuthorId, Dot, StoreId, TxnHash},
    limits::FORKS_MAX,
    rows,
    store::{
        CLIENTS_MAX, ClientId, ClientWindow, Delivery, IdempotencyLog, OwnAuthors, REQUEST_WINDOW, Totals,
        read_refusals, write_refusals,
    },
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
        read_evidence, write_evidence,
    },
};

/// The first bytes of a state record that this version writes.
pub(super) const VERSIONS: [u8; 2] = [FORMAT, rows::VERSION];

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct State {
    pub(super) store: StoreId,
    /// The first commit that is not in the pages yet.
    pub(super) first_commit: u64,
    /// The first commit that is not in the version vector and the frontier yet.
    pub(super) next_commit: u64,
    pub(super) vector: VersionVector,
    pub(super) frontier: Frontier,
    pub(super) forks: Vec<Equivocation>,
    pub(super) own_authors: OwnAuthors,
    pub(super) idempotency_log: IdempotencyLog,
    pub(super) totals: Totals,
}

/// Whether each client is followed by its refusals. See [`released`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    WithRefusals,
    WithoutRefusals,
}

impl State {
    /// Returns the state of an empty disk.
    pub(super) fn empty(store: StoreId) -> Self {
        Self {
            store,
            first_commit: FIRST_COMMIT,
            next_commit: FIRST_COMMIT,
            vector: VersionVector::new(),
            frontier: Frontier::default(),
            forks: Vec::new(),
            own_authors: OwnAuthors::default(),
            idempotency_log: IdempotencyLog::default(),
            totals: Totals::default(),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::from(VERSIONS);
        out.extend(self.store.0);
        out.varint(self.first_commit);
        out.varint(self.next_commit);
        out.varint(self.vector.len() as u64);
        for (author, n) in self.vector.iter() {
            write_dot(Dot::new(author, n), &mut out);
        }
        write_dots(&self.frontier, &mut out);
        out.varint(self.idempotency_log.clients().len() as u64);
        for ClientWindow {
            client,
            last,
            earlier,
            refused,
        } in self.idempotency_log.clients()
        {
            out.extend(client.0.to_le_bytes());
            out.varint(*last);
            out.extend(earlier.to_le_bytes());
            out.varint(refused.len() as u64);
            for (n, refusals) in refused {
                out.varint(*n);
                write_refusals(refusals, &mut out);
            }
        }
        write_totals(self.totals, &mut out);
        write_hashes(&self.frontier, &mut out);
        write_forks(&self.forks, &mut out);
        write_own_authors(self.own_authors.iter(), &mut out);
        out
    }

    /// Splits a state record into its format and the fields from the store on. Fails if this
    /// version does not know the format, or the version of the rows.
    pub(super) fn split_format(payload: &[u8]) -> Result<(u8, &[u8]), DiskError> {
        match *payload {
            [FORMAT, rows, ref rest @ ..] if rows <= rows::VERSION => Ok((FORMAT, rest)),
            [FORMAT, rows, ..] => Err(DiskError::RowVersion(rows)),
            [OLDEST_FORMAT, ref rest @ ..] => Ok((OLDEST_FORMAT, rest)),
            [] | [FORMAT] => Err(Key::State.damaged(WireError::Truncated)),
            [other, ..] => Err(DiskError::Format(other)),
        }
    }

    pub(super) fn decode(payload: &[u8]) -> Result<Self, DiskError> {
        let state = match Self::split_format(payload)? {
            (FORMAT, rest) => Self::read(rest, Layout::WithRefusals),
            (_, rest) => released::read_state(rest),
        };
        state.map_err(|error| Key::State.damaged(error))
    }

    fn read(bytes: &[u8], layout: Layout) -> Result<Self, WireError> {
        let reader = &mut Reader::new(bytes);
        let store = StoreId(reader.array()?);
        let (first_commit, next_commit) = (reader.varint()?, reader.varint()?);
        let mut vector = VersionVector::new();
        // Collect the items one by one instead of reserving memory for the count: each takes bytes,
        // so the end of the record limits them.
        for _ in 0..reader.length("authors", usize::MAX)? {
            let dot = read_dot(reader)?;
            vector.advance(dot.author, dot.n);
        }
        let tips = read_dots(reader)?;
        let mut idempotency_log = IdempotencyLog::default();
        for _ in 0..reader.length("callers", CLIENTS_MAX)? {
            let mut window = ClientWindow {
                client: ClientId(u64::from_le_bytes(reader.array()?)),
                last: reader.varint()?,
                earlier: u64::from_le_bytes(reader.array()?),
                refused: Vec::new(),
            };
            if layout == Layout::WithRefusals {
                for _ in 0..reader.length("refused requests", REQUEST_WINDOW as usize + 1)? {
                    window.refused.push((reader.varint()?, read_refusals(reader)?));
                }
            }
            idempotency_log.push(window);
        }
        let totals = read_totals(reader)?;
        let frontier = read_hashes(tips, reader)?;
        let forks = read_forks(reader)?;
        let own_authors = read_own_authors(reader)?;
        reader.clone().finish()?;
        Ok(Self {
            store,
            first_commit,
            next_commit,
            vector,
            frontier,
            forks,
            own_authors: own_authors.into_iter().collect(),
            idempotency_log,
            totals,
        })
    }
}

pub(super) fn write_totals(totals: Totals, out: &mut Vec<u8>) {
    out.varint(totals.keys as u64);
    out.varint(totals.row_keys as u64);
    out.varint(totals.bytes);
}

pub(super) fn read_totals(reader: &mut Reader<'_>) -> Result<Totals, WireError> {
    Ok(Totals {
        keys: reader.length("keys", usize::MAX)?,
        row_keys: reader.length("keys of rows", usize::MAX)?,
        bytes: reader.varint()?,
    })
}

pub(super) fn write_dot(dot: Dot, out: &mut Vec<u8>) {
    out.extend(dot.author.0);
    out.varint(dot.n);
}

pub(super) fn read_dot(reader: &mut Reader<'_>) -> Result<Dot, WireError> {
    Ok(Dot::new(AuthorId(reader.array()?), reader.varint()?))
}

/// Writes the dots of a frontier. [`write_hashes`] writes their hashes.
pub(super) fn write_dots(frontier: &Frontier, out: &mut Vec<u8>) {
    out.varint(frontier.tips().len() as u64);
    for dot in frontier.dots() {
        write_dot(dot, out);
    }
}

/// Reads the dots written by [`write_dots`].
pub(super) fn read_dots(reader: &mut Reader<'_>) -> Result<Vec<Dot>, WireError> {
    let count = reader.length("frontier", usize::MAX)?;
    // Collect the items one by one instead of reserving memory for the count: each takes bytes, so
    // the end of the record limits them.
    (0..count).map(|_| read_dot(reader)).collect()
}

pub(super) fn write_hashes(frontier: &Frontier, out: &mut Vec<u8>) {
    frontier.tips().iter().for_each(|tip| out.extend(tip.hash.0));
}

/// Reads the hashes written by [`write_hashes`], and returns the frontier with these dots.
pub(super) fn read_hashes(dots: Vec<Dot>, reader: &mut Reader<'_>) -> Result<Frontier, WireError> {
    let mut tip = |dot| {
        let hash = TxnHash(reader.array()?);
        Ok(Tip { dot, hash })
    };
    let tips: Result<Vec<Tip>, WireError> = dots.into_iter().map(&mut tip).collect();
    Ok(Frontier::new(tips?))
}

pub(super) fn write_forks(forks: &[Equivocation], out: &mut Vec<u8>) {
    out.varint(forks.len() as u64);
    for fork in forks {
        write_dot(fork.dot, out);
        write_evidence(fork.evidence, out);
    }
}

/// Reads the equivocations written by [`write_forks`].
pub(super) fn read_forks(reader: &mut Reader<'_>) -> Result<Vec<Equivocation>, WireError> {
    let count = reader.length("forks", FORKS_MAX)?;
    let mut fork = || {
        let dot = read_dot(reader)?;
        read_evidence(dot, reader)
    };
    (0..count).map(|_| fork()).collect()
}

pub(super) fn write_own_authors(authors: impl Iterator<Item = (AuthorId, Delivery)> + Clone, out: &mut Vec<u8>) {
    out.varint(authors.clone().count() as u64);
    for (author, delivery) in authors {
        out.extend(author.0);
        // The format has a count of sent events, but only two values are written: 0 for all
        // events, and 1 for none.
        out.varint((!delivery.is_sent).into());
        // `Delivery::ALL` is the greatest number, so it wraps around to 0.
        out.varint(delivery.confirmed.wrapping_add(1));
    }
}

/// Reads the authors written by [`write_own_authors`].
pub(super) fn read_own_authors(reader: &mut Reader<'_>) -> Result<Vec<(AuthorId, Delivery)>, WireError> {
    let count = reader.length("own authors", usize::MAX)?;
    let mut author = || {
        let author = AuthorId(reader.array()?);
        let sent = reader.varint()?.wrapping_sub(1);
        let delivery = Delivery {
            is_sent: sent > 0,
            confirmed: reader.varint()?.wrapping_sub(1).min(sent),
        };
        Ok((author, delivery))
    };
    (0..count).map(|_| author()).collect()
}
