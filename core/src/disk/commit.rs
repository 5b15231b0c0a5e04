//! Commits: batches in the order in which they were written.
//!
//! ```text
//! commit = batches
//! batch  = varint count, the counts of the vector that rose: 16 bytes of author and varint n each
//!          frontier
//!          flags (1 byte): 1 a request that may be retried follows, 2 totals follow,
//!          4 hashes follow, 8 forks follow, 16 own authors follow, 32 refusals follow
//!          the request that was executed: its client (8 bytes) and varint number
//!          its refusals (see `store::refusal`)
//!          the totals (the size of the store afterwards), as in the state record
//!          the hashes of the transactions of the frontier, as in the state record
//!          the forks that became known, as in the state record
//!          the own authors that changed, as in the state record
//!          varint count, removed dots that no event of the batch names
//!          varint length, the events: those that became live, and those that were never live here
//! ```
//!
//! An event *names* the dots in its own `removes`. These dots are dead too, so the list of removed
//! dots does not repeat them.
//!
//! A long batch is split into several commits, which are written in one transaction. All but the
//! last contain nothing but events, with an empty frontier and no totals; the frontier and totals
//! of the last one apply. None of the commits contains a live event that another one removes.

use alloc::vec::Vec;

use super::{
    INLINE_BYTES_MAX, is_missing,
    state::{
        read_dot, read_dots, read_forks, read_hashes, read_own_authors, read_totals, write_dot, write_dots,
        write_forks, write_hashes, write_own_authors, write_totals,
    },
};
use crate::{
    causality::{Dots, Entry, Equivocation, Frontier},
    id::{AuthorId, Dot},
    ordered::OrderedSet,
    store::{Batch, ClientId, Delivery, Refusal, RequestId, Totals, read_refusals, write_refusals},
    wire::{
        AuthorTable, EventReader, EventRecord, EventWriter, TIMESTAMP_ORIGIN, WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The flags of a batch.
const REQUEST: u8 = 1;
const TOTALS: u8 = 2;
const HASHES: u8 = 4;
const FORKS: u8 = 8;
const OWN_AUTHORS: u8 = 16;
const REFUSALS: u8 = 32;

/// Returns an encoder for the events of one record. Records are encoded independently of each
/// other.
pub(super) fn event_writer() -> EventWriter {
    EventWriter::new(AuthorTable::default(), TIMESTAMP_ORIGIN).with_inline_max(INLINE_BYTES_MAX)
}

pub(super) fn event_reader() -> EventReader {
    EventReader::new(AuthorTable::default(), TIMESTAMP_ORIGIN).with_inline_max(INLINE_BYTES_MAX)
}

/// The encoded events of a batch, or of a part of one.
#[derive(Clone, Debug)]
pub(super) struct BatchEncoder {
    writer: EventWriter,
    bytes: Vec<u8>,
}

impl Default for BatchEncoder {
    fn default() -> Self {
        Self {
            writer: event_writer(),
            bytes: Vec::new(),
        }
    }
}

impl BatchEncoder {
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn push_live(&mut self, entry: &Entry) {
        self.writer.live(&entry.as_ref(), false, &mut self.bytes);
    }

    pub(super) fn push_dead(&mut self, dot: Dot, removes: &[Dot]) {
        self.writer.dead(dot, removes, &mut self.bytes);
    }

    /// Appends a batch with nothing but these events: a part of a batch that is split into several
    /// commits.
    pub(super) fn finish_part(self, out: &mut Vec<u8>) {
        out.varint(0);
        write_dots(&Frontier::default(), out);
        out.push(0);
        out.varint(0);
        self.append_to(out);
    }

    /// Appends a batch that ends with these events. `unnamed` are the removed dots that no event of
    /// the batch names.
    pub(super) fn finish(self, batch: &Batch, unnamed: &[Dot], out: &mut Vec<u8>) {
        out.varint(batch.vector.len() as u64);
        for (author, n) in &batch.vector {
            write_dot(Dot::new(*author, *n), out);
        }
        write_dots(&batch.frontier, out);
        let request = if batch.request.is_some() { REQUEST } else { 0 };
        let forks = if batch.forks.is_empty() { 0 } else { FORKS };
        let own_authors = if batch.own_authors.is_empty() { 0 } else { OWN_AUTHORS };
        let refusals = if batch.refusals.is_empty() { 0 } else { REFUSALS };
        out.push(request | TOTALS | HASHES | forks | own_authors | refusals);
        if let Some(RequestId { client, n }) = batch.request {
            out.extend(client.0.to_le_bytes());
            out.varint(n);
        }
        if !batch.refusals.is_empty() {
            write_refusals(&batch.refusals, out);
        }
        write_totals(batch.totals, out);
        write_hashes(&batch.frontier, out);
        if !batch.forks.is_empty() {
            write_forks(&batch.forks, out);
        }
        if !batch.own_authors.is_empty() {
            write_own_authors(batch.own_authors.iter().copied(), out);
        }
        out.varint(unnamed.len() as u64);
        for dot in unnamed {
            write_dot(*dot, out);
        }
        self.append_to(out);
    }

    fn append_to(self, out: &mut Vec<u8>) {
        out.varint(self.bytes.len() as u64);
        out.extend(self.bytes);
    }
}

/// A batch as it was read.
#[derive(Debug, Default)]
pub(super) struct DecodedBatch {
    pub(super) vector: Vec<(AuthorId, u64)>,
    pub(super) frontier: Frontier,
    pub(super) forks: Vec<Equivocation>,
    pub(super) own_authors: Vec<(AuthorId, Delivery)>,
    pub(super) request: Option<RequestId>,
    pub(super) refusals: Vec<Refusal>,
    /// `None` in all but the last part of a batch that is split into several commits.
    pub(super) totals: Option<Totals>,
    /// All dots that the batch removed, whether an event names them or not.
    pub(super) removed: OrderedSet<Dot>,
    /// The entries that the batch added, and those whose missing values arrived with it.
    pub(super) entries: Vec<Entry>,
    /// The dead events of the batch, and the dots that they had removed.
    pub(super) records: Vec<(Dot, Dots)>,
}

/// Decodes a commit and passes each of its batches to `on_batch`.
pub(super) fn decode(payload: &[u8], mut on_batch: impl FnMut(DecodedBatch)) -> Result<(), WireError> {
    let mut reader = Reader::new(payload);
    while !reader.is_empty() {
        let mut batch = DecodedBatch::default();
        for _ in 0..reader.length("authors", usize::MAX)? {
            let Dot { author, n } = read_dot(&mut reader)?;
            batch.vector.push((author, n));
        }
        let tips = read_dots(&mut reader)?;
        let flags = reader.byte()?;
        if flags & !(REQUEST | TOTALS | HASHES | FORKS | OWN_AUTHORS | REFUSALS) != 0 {
            return Err(WireError::OutOfRange("flags of a commit"));
        }
        if flags & REQUEST != 0 {
            let client = ClientId(u64::from_le_bytes(reader.array()?));
            let n = reader.varint()?;
            batch.request = Some(RequestId { client, n });
        }
        if flags & REFUSALS != 0 {
            batch.refusals = read_refusals(&mut reader)?;
        }
        if flags & TOTALS != 0 {
            batch.totals = Some(read_totals(&mut reader)?);
        }
        if flags & HASHES != 0 {
            batch.frontier = read_hashes(tips, &mut reader)?;
        } else if !tips.is_empty() {
            return Err(WireError::OutOfRange("frontier without hashes"));
        }
        if flags & FORKS != 0 {
            batch.forks = read_forks(&mut reader)?;
        }
        if flags & OWN_AUTHORS != 0 {
            batch.own_authors = read_own_authors(&mut reader)?;
        }
        // Collect the items one by one instead of reserving memory for the count: each takes bytes,
        // so the end of the record limits them.
        for _ in 0..reader.length("removed dots", usize::MAX)? {
            batch.removed.insert(read_dot(&mut reader)?);
        }
        let events = reader.length("events", usize::MAX)?;
        event_reader().read(
            reader.take(events)?,
            |_| None,
            |event| {
                match event {
                    EventRecord::Live(mut entry) => {
                        entry.deferred |= is_missing(&entry.value);
                        batch.removed.extend(entry.removes.iter().copied());
                        batch.entries.push(entry);
                    }
                    EventRecord::Dead { dot, removes } => {
                        batch.removed.extend(removes.iter().copied());
                        batch.records.push((dot, removes));
                    }
                    EventRecord::Forgotten { .. } => return Err(WireError::OutOfRange("forgotten event in a commit")),
                }
                Ok(())
            },
        )?;
        on_batch(batch);
    }
    Ok(())
}
