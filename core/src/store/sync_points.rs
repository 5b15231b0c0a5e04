//! Sync points: past states (consistent cuts) that the store can still send (PROTOCOL.md, "Sync
//! points").
//!
//! A long transfer goes from sync point to sync point, and the receiver shows each. A past state is
//! lost with the first of its entries that is removed, and so are all later ones. Therefore the
//! sync points are a stack.
//!
//! ```text
//! record = to the end: counts, count, count x tip, size, number of entries
//! ```

use alloc::{sync::Arc, vec::Vec};

use super::{ENTRY_BYTES, Store};
use crate::{
    causality::{Frontier, VersionVector},
    id::Dot,
    limits::FRONTIER_MAX,
    wire::{
        AuthorTable, WireError,
        bytes::{Reader, Writer as _},
    },
};

/// No sync point is made beyond this many intervals: 64 MiB. Each step may rewrite all pages of the
/// receiver's disk, so a larger store is better sent as keys first, and values in their order.
const INTERVALS_MAX: u64 = 128;

/// With more new entries in one step, the receiver would build its indexes anew.
const SESSION_ENTRIES_MAX: u64 = 16_000;

/// Divides the frontier limit for sync points. That leaves headroom, because the writer of a pack
/// does not know the tips of its readers.
const FRONTIER_PARTS: usize = 4;

/// A past state of a store.
#[derive(Clone, Debug)]
pub struct SyncPoint {
    /// Its version vector.
    pub vector: Arc<VersionVector>,
    /// Its frontier.
    pub frontier: Frontier,
    number: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct SyncPoints {
    /// By how many bytes the store grows from one sync point to the next. With 0, there are none.
    interval: u64,
    /// The most tips that a sync point may leave in the frontier of its receiver.
    tips_max: usize,
    /// Oldest first.
    steps: Vec<Step>,
    /// The vector of the last sync point.
    vector: VersionVector,
    /// The size of the store when a sync point was last made or lost.
    base_size: u64,
    next_number: u64,
}

#[derive(Clone, Debug)]
struct Step {
    /// Identifies the sync point within one opening.
    number: u64,
    /// The counts beyond the previous sync point.
    counts: VersionVector,
    frontier: Frontier,
    size: u64,
    entries: u64,
}

impl Store {
    /// Makes a sync point whenever the store has grown by `interval` bytes. `tips_max` is the
    /// longest frontier that replicas accept.
    #[must_use]
    pub fn with_sync_points(mut self, interval: usize, tips_max: usize) -> Self {
        self.sync_points.tips_max = tips_max / FRONTIER_PARTS;
        self.sync_points.interval = interval as u64;
        self
    }

    /// Returns the sync point to send to a replica with this vector, unless the present state is
    /// near. It is up to `intervals_max` ahead, but at most doubles the store of that replica, so
    /// that the first rows are shown early.
    pub fn next_sync_point(&self, since: &VersionVector, intervals_max: u64) -> Option<SyncPoint> {
        let SyncPoints { steps, interval, .. } = &self.sync_points;
        let first = steps.iter().position(|step| !since.dominates(&step.counts))?;
        let (known_size, known_entries) = steps[..first].last().map_or((0, 0), |step| (step.size, step.entries));
        let size_max = known_size + known_size.min(intervals_max * interval);
        let fits = |step: &&Step| step.size <= size_max && step.entries <= known_entries + SESSION_ENTRIES_MAX;
        let last = first + steps[first + 1..].iter().take_while(fits).count();
        let sync_point = (steps[last].size + interval / 2 <= self.size()).then(|| SyncPoint {
            vector: vector_of(&steps[..=last]).into(),
            frontier: steps[last].frontier.clone(),
            number: steps[last].number,
        })?;
        // No join event can shorten a past frontier, so a receiver would refuse the sync point for
        // ever.
        let tips = sync_point.frontier.tips().len() + since.beyond(&sync_point.vector).count();
        (tips <= self.sync_points.tips_max).then_some(sync_point)
    }

    /// Returns whether the store still has all entries of a sync point.
    pub fn has_sync_point(&self, sync_point: &SyncPoint) -> bool {
        self.sync_points
            .steps
            .iter()
            .any(|step| step.number == sync_point.number)
    }

    /// Takes the stored sync points that still have all their entries.
    pub fn restore_sync_points(&mut self, record: &[u8]) {
        let mut reader = Reader::new(record);
        let mut authors = AuthorTable::default();
        let mut entries = 0;
        while !reader.is_empty() {
            let is_intact = |step: &Step| {
                for (author, n) in step.counts.iter() {
                    let live = self
                        .authors
                        .number(&author)
                        .and_then(|at| self.pages.live_dots().get(at as usize));
                    entries += live.map_or(0, |live| {
                        live.range(self.sync_points.vector.get(&author), n).count() as u64
                    });
                }
                entries == step.entries && step.size <= self.size() && self.vector.dominates(&step.counts)
            };
            match Step::read(self.sync_points.next_number, &mut reader, &mut authors)
                .ok()
                .filter(is_intact)
            {
                Some(step) => self.sync_points.push(step),
                None => return self.sync_points.base_size = self.size(),
            }
        }
    }

    /// Makes a sync point of the step that was just published, if one is due. Returns whether it
    /// was.
    pub(super) fn make_sync_point(&mut self) -> bool {
        let removed = self.step.batch.removed.iter();
        let removed = removed.map(|entry| ENTRY_BYTES + (entry.key.len() + entry.bytes) as u64);
        let size = self.size().saturating_sub(removed.sum());
        let sync_points = &mut self.sync_points;
        sync_points.base_size = sync_points.base_size.min(size);
        let is_due =
            (sync_points.base_size + sync_points.interval..INTERVALS_MAX * sync_points.interval).contains(&size);
        if !is_due || self.step.batch.vector.is_empty() {
            return false;
        }
        sync_points.push(Step {
            number: sync_points.next_number,
            counts: self.vector.beyond(&sync_points.vector).collect(),
            frontier: self.frontier.clone(),
            size,
            entries: (self.pages.len() - self.step.batch.removed.len()) as u64,
        });
        true
    }

    /// Returns the argument for [`Self::restore_sync_points`].
    pub(super) fn sync_point_record(&self) -> Vec<u8> {
        let mut record = Vec::new();
        let mut authors = AuthorTable::default();
        for step in &self.sync_points.steps {
            step.write(&mut authors, &mut record);
        }
        record
    }

    /// Drops the sync points that have an entry which is being removed or made hollow. Returns
    /// whether there were any.
    pub(super) fn drop_sync_points_with(&mut self, dot: &Dot) -> bool {
        let is_covered = self.sync_points.vector.covers(dot);
        if is_covered {
            self.sync_points.base_size = self.size();
            let steps = &mut self.sync_points.steps;
            steps.truncate(steps.iter().take_while(|step| !step.counts.covers(dot)).count());
            self.sync_points.vector = vector_of(steps);
        }
        is_covered
    }
}

impl SyncPoints {
    fn push(&mut self, step: Step) {
        self.vector.merge(&step.counts);
        self.base_size = step.size;
        self.next_number += 1;
        self.steps.push(step);
    }
}

impl Step {
    fn write(&self, authors: &mut AuthorTable, out: &mut Vec<u8>) {
        authors.write_counts(&self.counts, out);
        out.varint(self.frontier.tips().len() as u64);
        self.frontier.tips().iter().for_each(|tip| authors.write_tip(*tip, out));
        out.varint(self.size);
        out.varint(self.entries);
    }

    fn read(number: u64, reader: &mut Reader<'_>, authors: &mut AuthorTable) -> Result<Self, WireError> {
        let counts = authors.read_counts(reader)?;
        let tips = (0..reader.length("tips", FRONTIER_MAX)?).map(|_| authors.read_tip(reader));
        Ok(Self {
            number,
            counts,
            frontier: Frontier::new(tips.collect::<Result<Vec<_>, _>>()?),
            size: reader.varint()?,
            entries: reader.varint()?,
        })
    }
}

fn vector_of(steps: &[Step]) -> VersionVector {
    let mut vector = VersionVector::new();
    steps.iter().for_each(|step| vector.merge(&step.counts));
    vector
}
