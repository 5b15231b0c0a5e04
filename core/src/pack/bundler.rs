//! Puts the live events of a segment into bundles. A *segment* is the part of a pack that leads to
//! one sync point (see the parent module).
//!
//! The work is done in slices, and the caller continues it with [`Bundler::fill`]. A value that is
//! too long to be inside its event is split into *pieces*, which may span several bundles.

use alloc::vec::Vec;

use crate::{
    budget::Budget,
    causality::{Entry, EntryRef, StoredValue, Value, ValueRef, VersionVector},
    id::{AuthorId, Dot},
    ordered::OrderedMap,
    sync::{Source, needs_load, values_to_load},
    wire::{BundleWriter, INLINE_VALUE_BYTES_MAX},
};

/// The shortest piece of a large value in bytes, except for its last. Each piece repeats its event,
/// so tiny pieces would waste space. A bundle may exceed its size by this much.
const PIECE_BYTES_MIN: usize = 8 * 1024;

/// One pass over the authors that have new events.
#[derive(Debug)]
pub(super) struct Bundler {
    pub(super) writer: BundleWriter,
    /// The authors that are not done yet, as a stack: the one with the oldest events is on top.
    authors: Vec<AuthorId>,
    /// The value whose pieces are being written. No other event is written until it is complete.
    large: Option<LargeValue>,
    /// The evicted values that the caller must read from the disk before it calls `fill` again.
    pub(super) loads: Vec<ValueRef>,
    /// The values that the caller has read. `None` means that the disk has lost the value.
    pub(super) loaded: OrderedMap<Dot, Option<Value>>,
}

#[derive(Debug)]
struct LargeValue {
    /// Its event, with its hash.
    entry: Entry,
    value: Value,
    offset: usize,
}

impl Bundler {
    pub(super) fn new(source: &impl Source, done: &VersionVector, bundle_bytes: usize) -> Self {
        let mut authors: Vec<_> = source.vector().beyond(done).map(|(author, _)| author).collect();
        source.sort_by_age(&mut authors);
        authors.reverse();
        Self {
            writer: BundleWriter::new(bundle_bytes),
            authors,
            large: None,
            loads: Vec::new(),
            loaded: OrderedMap::new(),
        }
    }

    /// Adds the next events beyond `done` to the bundle, and raises `done`. Returns whether the
    /// pass is complete. If not, the bundle is full, `loads` has values, or the budget is spent.
    pub(super) fn fill(&mut self, source: &impl Source, done: &mut VersionVector, budget: &mut Budget) -> bool {
        while self.writer.room() > 0 && self.loads.is_empty() && !budget.is_spent() {
            if let Some(mut large) = self.large.take() {
                let end = large
                    .value
                    .len()
                    .min(large.offset + self.writer.room().max(PIECE_BYTES_MIN));
                self.writer
                    .push_piece(&large.entry, large.offset, &large.value[large.offset..end]);
                large.offset = end;
                self.large = (end < large.value.len()).then_some(large);
            } else if let Some(author) = self.authors.last().copied() {
                done.advance(author, self.write_author(source, author, done.get(&author), budget));
            } else {
                return true;
            }
        }
        false
    }

    /// Writes the author's live events above the number `after`, until it has to pause. Returns the
    /// number up to which they are done. Removes the author from the stack if all are done.
    fn write_author(&mut self, source: &impl Source, author: AuthorId, after: u64, budget: &mut Budget) -> u64 {
        let upto = source.vector().get(&author);
        for entry in source.live(author, after, upto) {
            let before = entry.dot.n - 1;
            if needs_load(&entry, &self.loaded) {
                self.loads = values_to_load(source.live(author, before, upto), &self.loaded);
            }
            if self.writer.room() == 0 || self.large.is_some() || !self.loads.is_empty() || !budget.spend(1) {
                return before;
            }
            self.write(entry);
        }
        self.authors.pop();
        upto
    }

    fn write(&mut self, entry: EntryRef<'_>) {
        let loaded = self.loaded.remove(&entry.dot).flatten().map(StoredValue::from);
        // The entry may have become hollow during the read.
        let value = loaded
            .as_ref()
            .filter(|_| !entry.value.is_hollow())
            .unwrap_or(entry.value);
        match value.loaded() {
            Some(large) if large.len() > INLINE_VALUE_BYTES_MAX => {
                // `fill` writes the bytes as pieces. The event of each piece has only the hash and
                // the length of the value, and `Evicted` is the variant that holds just these.
                let value = StoredValue::Evicted(entry.value.content_id().into());
                self.large = Some(LargeValue {
                    entry: Entry { value, ..entry.into() },
                    value: Value::clone(large),
                    offset: 0,
                });
            }
            // A short value goes inside its event. If this replica has no bytes, because they are
            // deferred or lost, the event is marked as deferred, and its reader fetches them later.
            bytes => self.writer.push(&EntryRef {
                value,
                deferred: bytes.is_none(),
                ..entry
            }),
        }
    }
}
