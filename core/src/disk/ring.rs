//! Segments of the record ring: the dots that recently dead events had removed, the oldest first.
//!
//! A segment is a stream of dead events.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    commit,
    record::{Key, Transaction},
};
use crate::{
    causality::Dots,
    id::Dot,
    store::Store,
    wire::{EventRecord, WireError},
};

/// The maximum number of segments. Beyond it, all are written anew as one.
const SEGMENTS_MAX: usize = 16;

/// The segments on a disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Segments {
    numbers: VecDeque<u64>,
    /// How many of the records that were ever added to the replica's ring are in these segments.
    written: u64,
}

impl Segments {
    /// Creates the list of the segments that were found on a disk. Their records are the first ones
    /// that the opening adds to the ring.
    pub(super) fn restore(numbers: Vec<u64>, records: usize) -> Self {
        Self {
            numbers: numbers.into(),
            written: records as u64,
        }
    }

    /// Writes the records that were added to the ring since it was last written as a new segment
    /// with this number. If there are too many segments, writes the whole ring as one.
    pub(super) fn write(&mut self, store: &Store, number: u64, transaction: &mut Transaction) {
        let pushed = store.records_pushed();
        if pushed <= self.written {
            return;
        }
        if self.numbers.len() >= SEGMENTS_MAX {
            self.delete_all(transaction);
        }
        transaction.put(Key::Ring(number), encode(store.records_since(self.written)));
        self.numbers.push_back(number);
        self.written = pushed;
    }

    pub(super) fn delete_all(&mut self, transaction: &mut Transaction) {
        for number in self.numbers.drain(..) {
            transaction.delete(Key::Ring(number));
        }
        self.written = 0;
    }
}

pub(super) fn encode(records: impl Iterator<Item = (Dot, Dots)>) -> Vec<u8> {
    let (mut writer, mut out) = (commit::event_writer(), Vec::new());
    for (dot, removes) in records {
        writer.dead(dot, &removes, &mut out);
    }
    out
}

pub(super) fn decode(payload: &[u8], mut on_record: impl FnMut(Dot, Dots)) -> Result<(), WireError> {
    commit::event_reader().read(
        payload,
        |_| None,
        |event| match event {
            EventRecord::Dead { dot, removes } => {
                on_record(dot, removes);
                Ok(())
            }
            EventRecord::Live(_) | EventRecord::Forgotten { .. } => Err(WireError::OutOfRange("live event in a ring")),
        },
    )
}
