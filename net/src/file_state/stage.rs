//! The stage on the disk: the bundles of a long transfer whose events are not visible yet.
//!
//! The next opening stages them again. They also keep the values that the stage in memory has
//! deferred. Each is a file of the catalog, so it never stands in the way of a write.
//!
//! ```text
//! note = 1, removed writers, number, reference
//! ```

use std::{collections::VecDeque, mem};

use futures::{FutureExt as _, future::OptionFuture};
use gossipstore_core::{
    files::{CHUNK_BYTES, FileKey, Reference, Update},
    id::ContentHash,
    ordered::OrderedMap,
    replica::{Input, Replica, ValueState},
    time::Timestamp,
    wire::{
        BUNDLE_BYTES_MAX, BundleContents,
        bytes::{Reader, Writer as _},
    },
};

use super::FileState;
use crate::{error::StoreError, runtime::signal::Signal, storage::Pending};

/// Tells this note from those of other files.
const KIND: u8 = 1;

const _: () = assert!(BUNDLE_BYTES_MAX <= CHUNK_BYTES, "a bundle is one part of a file");

#[derive(Default)]
pub(crate) struct StoredStage {
    /// By their numbers, which are in the order of arrival.
    bundles: OrderedMap<u64, StoredBundle>,
    next_number: u64,
    /// The writes of the bundles that sessions have staged, oldest first.
    writes: VecDeque<OptionFuture<Pending<Result<(), StoreError>>>>,
    /// The `Roster::writer_removals` that the replica has dealt with. A removal voids the stage,
    /// also if the process ends before the files are deleted.
    writer_removals: u64,
    /// Whether the task has to look at the bundles, and whether it is doing so.
    is_due: bool,
    is_busy: bool,
    changed: Signal,
}

#[derive(Debug)]
struct StoredBundle {
    file: Reference,
    state: BundleState,
}

#[derive(Debug)]
enum BundleState {
    /// An earlier opening has stored it.
    Unread,
    Staged(BundleContents),
    /// The replica has got it while its events were visible. It stays while a value is unfinished.
    Applied(BundleContents),
}

impl BundleState {
    /// Returns the state of a bundle that the replica is getting.
    fn new(contents: BundleContents, replica: &Replica) -> Self {
        match contents.is_covered_by(replica.vector()) {
            true => Self::Applied(contents),
            false => Self::Staged(contents),
        }
    }
}

impl StoredStage {
    /// Takes the result of [`FileState::save_bundle`] for a bundle of a session.
    pub(crate) fn track_bundle(&mut self, written: Option<Pending<Result<(), StoreError>>>) {
        self.writes.push_back(written.into());
    }

    /// Returns the input for the oldest of these writes, if it has ended.
    pub(crate) fn pop_saved_bundle(&mut self) -> Option<Input> {
        self.writes.front_mut()?.now_or_never()?;
        self.writes.pop_front().map(|_| Input::BundleSaved)
    }

    /// Wakes the task, because events or values have become visible.
    pub(crate) fn on_applied(&mut self) {
        if !self.bundles.is_empty() {
            self.is_due = true;
            self.changed.notify();
        }
    }

    /// Returns a future for the next change, unless the replica has all that it can use.
    pub(crate) fn unsettled(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        (self.is_due || self.is_busy).then(|| self.changed.wait())
    }

    /// Ends a pass of the task over the bundles, and begins the next one if that is due. Otherwise
    /// it returns a future for the next change.
    pub(crate) fn begin_pass(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        self.is_busy = mem::take(&mut self.is_due);
        self.changed.notify();
        (!self.is_busy).then(|| self.changed.wait())
    }

    /// Returns the next bundle from this number on that the replica has to get.
    pub(crate) fn next_bundle(&mut self, from: u64, replica: &Replica) -> Option<(u64, Reference)> {
        let mut bundles = self.bundles.iter_mut().skip_while(|(number, _)| **number < from);
        bundles.find_map(|(number, StoredBundle { file, state })| {
            let is_needed = match state {
                BundleState::Unread => true,
                BundleState::Staged(contents) if contents.is_covered_by(replica.vector()) => {
                    let is_needed = replica.store().missing_count() > 0 && replica.needs(contents);
                    *state = BundleState::Applied(mem::take(contents));
                    is_needed
                }
                _ => false,
            };
            is_needed.then_some((*number, *file))
        })
    }

    /// Takes the contents of a bundle that was read. Returns whether the replica has to get it.
    pub(crate) fn on_read(
        &mut self,
        number: u64,
        contents: &BundleContents,
        replica: &Replica,
        writer_removals: u64,
    ) -> bool {
        match self.bundles.get_mut(&number).map(|stored| &mut stored.state) {
            Some(unread @ BundleState::Unread) if self.writer_removals == writer_removals => {
                *unread = BundleState::new(contents.clone(), replica);
                true
            }
            Some(BundleState::Applied(_)) => true,
            _ => false,
        }
    }
}

impl FileState {
    /// Finds the bundles of earlier openings in the catalog.
    pub(crate) fn find_bundles(&mut self, writer_removals: u64, now: Timestamp) {
        let stage = &mut self.stage;
        let mut void = Vec::new();
        for (removals, number, file) in self.catalog.notes().filter_map(read_note) {
            stage.next_number = stage.next_number.max(number.saturating_add(1));
            let state = BundleState::Unread;
            match removals == writer_removals {
                true => drop(stage.bundles.insert(number, StoredBundle { file, state })),
                false => void.push(file.id()),
            }
        }
        stage.writer_removals = writer_removals;
        stage.on_applied();
        self.remove(void, now);
    }

    /// Stores a bundle that the replica has taken. If that fails, it is only transferred again.
    /// The future resolves when the bundle is durable, or cannot be stored.
    pub(crate) fn save_bundle(
        &mut self,
        bytes: Vec<u8>,
        contents: BundleContents,
        replica: &Replica,
        now: Timestamp,
    ) -> Option<Pending<Result<(), StoreError>>> {
        self.reader.as_ref()?;
        let stage = &mut self.stage;
        let number = stage.next_number;
        stage.next_number += 1;
        let hash = ContentHash::of(&bytes);
        let file = Reference {
            // Members cannot guess it, so they cannot ask for the file.
            key: FileKey(
                blake3::keyed_hash(&replica.config().seed, &[&hash.0[..], &number.to_le_bytes()].concat()).into(),
            ),
            hash,
            size: bytes.len() as u64,
        };
        let mut note = vec![KIND];
        note.varint(stage.writer_removals);
        note.varint(number);
        note.put(&file.encode("", "", 0));
        let state = BundleState::new(contents, replica);
        stage.bundles.insert(number, StoredBundle { file, state });
        Some(self.update(
            vec![
                (Update::Add(file, 0), bytes),
                (Update::Note(file.id(), note), Vec::new()),
            ],
            now,
        ))
    }

    /// Deletes the bundles whose events are not visible.
    pub(crate) fn on_stage_discarded(&mut self, replica: &Replica, writer_removals: u64, now: Timestamp) {
        self.stage.writer_removals = writer_removals;
        self.remove_bundles(now, &|bundle| match bundle {
            BundleState::Unread => true,
            BundleState::Staged(contents) => !contents.is_covered_by(replica.vector()),
            BundleState::Applied(_) => false,
        });
    }

    /// Deletes the bundles that the replica has got. Their events must be durable.
    pub(crate) fn remove_applied_bundles(&mut self, replica: &Replica, now: Timestamp) {
        self.remove_bundles(now, &|bundle| match bundle {
            BundleState::Applied(contents) => contents
                .unfinished
                .is_none_or(|(dot, _)| !replica.value_state(&dot).is_some_and(ValueState::is_missing)),
            _ => false,
        });
    }

    fn remove_bundles(&mut self, now: Timestamp, is_removed: &dyn Fn(&BundleState) -> bool) {
        let mut removed = Vec::new();
        for (number, bundle) in mem::take(&mut self.stage.bundles) {
            match is_removed(&bundle.state) {
                true => removed.push(bundle.file.id()),
                false => drop(self.stage.bundles.insert(number, bundle)),
            }
        }
        self.remove(removed, now);
    }
}

/// Returns the number of removed writers, the bundle's number, and its file.
fn read_note(note: &[u8]) -> Option<(u64, u64, Reference)> {
    let mut reader = Reader::new(note.strip_prefix(&[KIND])?);
    Some((
        reader.varint().ok()?,
        reader.varint().ok()?,
        Reference::parse(reader.rest())?,
    ))
}
