//! Bundles: live events that can be decoded without any other bytes. Long packs consist of them,
//! and a disk keeps the stage of a long session in them (PROTOCOL.md, "Bundles").
//!
//! ```text
//! bundle = to the end: length, events, [offset, length, bytes]
//! ```
//!
//! The events form one stream. The bytes are a piece of the last event's value, and follow if that
//! value is given by its hash and is not deferred.

use alloc::vec::Vec;
use core::mem;

use super::{
    AuthorTable, DotSet, EventReader, EventRecord, EventWriter, TIMESTAMP_ORIGIN, WireError,
    bytes::{Reader, Writer as _},
};
use crate::{
    causality::{Entry, EntryRef, VersionVector},
    id::Dot,
};

/// The usual length of a bundle in bytes. Longer ones compress hardly better, and a reader can
/// skip fewer of them.
pub const BUNDLE_BYTES: usize = 128 * 1024;

/// The longest bundle in bytes.
pub const BUNDLE_BYTES_MAX: usize = 512 * 1024;

/// The most events of a bundle. Staging them takes a tab a few milliseconds.
const EVENTS_MAX: usize = 4_096;

/// A decoded bundle.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Bundle {
    /// The events that are complete.
    pub(crate) entries: Vec<Entry>,
    pub(crate) pieces: Vec<Piece>,
    /// The dots of both.
    pub contents: BundleContents,
}

/// Consecutive bytes of a large value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Piece {
    /// The event, with the hash and the length of the value.
    pub(crate) entry: Entry,
    pub(crate) offset: usize,
    pub(crate) bytes: Vec<u8>,
}

/// Tells a reader whether it needs a bundle.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BundleContents {
    /// The events that are complete with this bundle.
    pub dots: DotSet,
    /// The event whose value continues in the next bundle, and how many of its bytes come before.
    pub unfinished: Option<(Dot, usize)>,
}

/// Encodes one bundle after the other.
#[derive(Clone, Debug)]
pub struct BundleWriter {
    bytes_max: usize,
    writer: EventWriter,
    out: Vec<u8>,
    /// The events since the last piece.
    events: Vec<u8>,
    count: usize,
    contents: BundleContents,
}

impl Bundle {
    /// Decodes a bundle.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let mut events = EventReader::new(AuthorTable::default(), TIMESTAMP_ORIGIN);
        let mut bundle = Self::default();
        while !reader.is_empty() {
            let length = reader.length("events", BUNDLE_BYTES_MAX)?;
            let mut large = None;
            let on_event = |event| {
                let has_room = large.is_none() && bundle.entries.len() + bundle.pieces.len() < EVENTS_MAX;
                match event {
                    EventRecord::Live(entry) if has_room && (entry.deferred || entry.value.loaded().is_some()) => {
                        bundle.contents.dots.insert(entry.dot);
                        bundle.entries.push(entry);
                    }
                    EventRecord::Live(entry) if has_room => large = Some(entry),
                    _ => return Err(WireError::OutOfRange("event of a bundle")),
                }
                Ok(())
            };
            events.read(reader.take(length)?, |_| None, on_event)?;
            if let Some(entry) = large {
                let offset = reader.length("offset of a piece", entry.value.len())?;
                let length = reader.length("piece", entry.value.len() - offset)?;
                let bytes = reader.take(length)?.into();
                bundle.contents.add_piece(&entry, offset + length);
                bundle.pieces.push(Piece { entry, offset, bytes });
            }
        }
        Ok(bundle)
    }
}

impl BundleContents {
    /// Iterates over the dots of all events.
    pub fn iter(&self) -> impl Iterator<Item = Dot> {
        self.dots.iter().chain(self.unfinished.map(|(dot, _)| dot))
    }

    /// Returns whether a vector covers all events.
    pub fn is_covered_by(&self, vector: &VersionVector) -> bool {
        self.dots.is_within(vector, &DotSet::default()) && self.unfinished.is_none_or(|(dot, _)| vector.covers(&dot))
    }

    fn add_piece(&mut self, entry: &Entry, end: usize) {
        self.unfinished = (end < entry.value.len()).then_some((entry.dot, end));
        if self.unfinished.is_none() {
            self.dots.insert(entry.dot);
        }
    }
}

impl BundleWriter {
    /// Begins a bundle that is full at this length. Its last event or piece may exceed that.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max: bytes_max.max(1),
            writer: EventWriter::new(AuthorTable::default(), TIMESTAMP_ORIGIN),
            out: Vec::new(),
            events: Vec::new(),
            count: 0,
            contents: BundleContents::default(),
        }
    }

    /// Appends an event whose value is deferred, or has at most
    /// [`INLINE_VALUE_BYTES_MAX`](super::INLINE_VALUE_BYTES_MAX).
    pub fn push(&mut self, entry: &EntryRef<'_>) {
        self.writer.live(entry, false, &mut self.events);
        self.contents.dots.insert(entry.dot);
        self.count += 1;
    }

    /// Appends bytes of a large value. `entry` has its hash and length.
    pub fn push_piece(&mut self, entry: &Entry, offset: usize, bytes: &[u8]) {
        self.writer.live(&entry.as_ref(), false, &mut self.events);
        self.end_events();
        self.out.varint(offset as u64);
        self.out.varint(bytes.len() as u64);
        self.out.put(bytes);
        self.contents.add_piece(entry, offset + bytes.len());
        self.count += 1;
    }

    /// Returns how many more bytes fit. At 0, the bundle has to be taken.
    pub fn room(&self) -> usize {
        match self.count < EVENTS_MAX {
            true => self.bytes_max.saturating_sub(self.out.len() + self.events.len()),
            false => 0,
        }
    }

    /// Takes the bundle unless it is empty, and begins the next.
    pub fn take(&mut self) -> Option<(Vec<u8>, BundleContents)> {
        self.end_events();
        let Self { out, contents, .. } = mem::replace(self, Self::new(self.bytes_max));
        (!out.is_empty()).then_some((out, contents))
    }

    fn end_events(&mut self) {
        if !self.events.is_empty() {
            self.out.varint(self.events.len() as u64);
            self.out.append(&mut self.events);
        }
    }
}
