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
    replica::{Input, Replay, Replica, ValueState},
    wire::{
        BUNDLE_BYTES_MAX, Bundle, BundleContents,
        bytes::{Reader, Writer as _},
    },
};

use super::{SharedReplica, State};
use crate::runtime::signal::Signal;
use crate::{error::StoreError, runtime::yield_now::YieldNow, storage::Pending};

/// Tells this note from those of other files.
const KIND: u8 = 1;

/// The disk catches up after so many replayed bundles, and their files make room.
const BUNDLES_PER_FLUSH: u64 = 32;

const _: () = assert!(BUNDLE_BYTES_MAX <= CHUNK_BYTES, "a bundle is one part of a file");

#[derive(Default)]
pub(super) struct StoredStage {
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
    /// Takes the result of [`State::save_bundle`] for a bundle of a session.
    pub(super) fn track_bundle(&mut self, written: Option<Pending<Result<(), StoreError>>>) {
        self.writes.push_back(written.into());
    }

    /// Returns the input for the oldest of these writes, if it has ended.
    pub(super) fn pop_saved_bundle(&mut self) -> Option<Input> {
        self.writes.front_mut()?.now_or_never()?;
        self.writes.pop_front().map(|_| Input::BundleSaved)
    }

    /// Wakes the task, because events or values have become visible.
    pub(super) fn on_applied(&mut self) {
        if !self.bundles.is_empty() {
            self.is_due = true;
            self.changed.notify();
        }
    }
}

impl State {
    /// Stores a bundle that the replica has taken. If that fails, it is only transferred again.
    pub(super) fn save_bundle(
        &mut self,
        bytes: Vec<u8>,
        contents: BundleContents,
    ) -> Option<Pending<Result<(), StoreError>>> {
        if !self.disk.has_storage() {
            return None;
        }
        let stage = &mut self.files.stage;
        let number = stage.next_number;
        stage.next_number += 1;
        let hash = ContentHash::of(&bytes);
        let file = Reference {
            // Members cannot guess it, so they cannot ask for the file.
            key: FileKey(
                blake3::keyed_hash(
                    &self.replica.config().seed,
                    &[&hash.0[..], &number.to_le_bytes()].concat(),
                )
                .into(),
            ),
            hash,
            size: bytes.len() as u64,
        };
        let mut note = vec![KIND];
        note.varint(stage.writer_removals);
        note.varint(number);
        note.put(&file.encode("", "", 0));
        let state = BundleState::new(contents, &self.replica);
        stage.bundles.insert(number, StoredBundle { file, state });
        Some(self.update_files(vec![
            (Update::Add(file, 0), bytes),
            (Update::Note(file.id(), note), Vec::new()),
        ]))
    }

    /// Deletes the bundles whose events are not visible.
    pub(super) fn on_stage_discarded(&mut self) {
        self.files.stage.writer_removals = self.roster.writer_removals();
        self.remove_bundles(|state, bundle| match bundle {
            BundleState::Unread => true,
            BundleState::Staged(contents) => !contents.is_covered_by(state.replica.vector()),
            BundleState::Applied(_) => false,
        });
    }

    fn remove_bundles(&mut self, is_removed: fn(&Self, &BundleState) -> bool) {
        let mut removals = Vec::new();
        for (number, bundle) in mem::take(&mut self.files.stage.bundles) {
            match is_removed(self, &bundle.state) {
                true => removals.push((Update::Remove(bundle.file.id()), Vec::new())),
                false => drop(self.files.stage.bundles.insert(number, bundle)),
            }
        }
        if !removals.is_empty() {
            drop(self.update_files(removals));
        }
    }

    /// Returns the next bundle from this number on that the replica has to get.
    fn next_bundle(&mut self, from: u64) -> Option<(u64, Reference)> {
        let mut bundles = self
            .files
            .stage
            .bundles
            .iter_mut()
            .skip_while(|(number, _)| **number < from);
        bundles.find_map(|(number, StoredBundle { file, state })| {
            let is_needed = match state {
                BundleState::Unread => true,
                BundleState::Staged(contents) if contents.is_covered_by(self.replica.vector()) => {
                    let is_needed = self.replica.store().missing_count() > 0 && self.replica.needs(contents);
                    *state = BundleState::Applied(mem::take(contents));
                    is_needed
                }
                _ => false,
            };
            is_needed.then_some((*number, *file))
        })
    }
}

impl SharedReplica {
    /// Finds the bundles of earlier openings in the catalog.
    pub(crate) fn find_stored_stage(&self) {
        let state = &mut *self.lock();
        let writer_removals = state.roster.writer_removals();
        let stage = &mut state.files.stage;
        let mut void = Vec::new();
        for (removals, number, file) in state.files.catalog.notes().filter_map(read_note) {
            stage.next_number = stage.next_number.max(number.saturating_add(1));
            let state = BundleState::Unread;
            match removals == writer_removals {
                true => drop(stage.bundles.insert(number, StoredBundle { file, state })),
                false => void.push((Update::Remove(file.id()), Vec::new())),
            }
        }
        stage.writer_removals = writer_removals;
        stage.on_applied();
        if !void.is_empty() {
            drop(state.update_files(void));
        }
    }

    /// Like [`State::save_bundle`]. Resolves when the bundle is durable, or cannot be stored.
    pub(crate) fn save_bundle(
        &self,
        bytes: Vec<u8>,
        contents: BundleContents,
    ) -> Option<Pending<Result<(), StoreError>>> {
        let written = self.lock().save_bundle(bytes, contents);
        self.node.wake();
        written
    }

    /// Resolves when the replica has all that it can use of the stored bundles.
    pub(crate) async fn stored_stage_settled(&self) {
        loop {
            let changed = match &mut self.lock().files.stage {
                stage if stage.is_due || stage.is_busy => stage.changed.wait(),
                _ => return,
            };
            changed.await;
        }
    }

    /// Replays and deletes the stored bundles. It never ends.
    pub(crate) async fn maintain_stored_stage(&self) {
        loop {
            let idle = {
                let stage = &mut self.lock().files.stage;
                stage.is_busy = mem::take(&mut stage.is_due);
                stage.changed.notify();
                (!stage.is_busy).then(|| stage.changed.wait())
            };
            match idle {
                Some(changed) => changed.await,
                None => self.replay_stored_stage().await,
            }
        }
    }

    async fn replay_stored_stage(&self) {
        let lease = self.lease();
        let mut yield_now = YieldNow::default();
        let mut from = 0;
        self.set_replaying(true);
        loop {
            let Some((number, file)) = self.lock().next_bundle(from) else {
                break;
            };
            from = number + 1;
            lease.renew();
            self.replay_bundle(number, file).await;
            yield_now.wait().await;
            if number % BUNDLES_PER_FLUSH == 0 {
                self.delete_applied_bundles().await;
            }
        }
        self.set_replaying(false);
        self.delete_applied_bundles().await;
    }

    async fn replay_bundle(&self, number: u64, file: Reference) {
        let bytes = self.load_part(file.id(), 0).await.ok().flatten();
        let bytes = bytes.filter(|bytes| file.verifies(0, bytes, &[]));
        // A damaged bundle counts as empty. Its events are transferred again.
        let bundle = bytes.and_then(|bytes| Bundle::decode(&bytes).ok()).unwrap_or_default();
        {
            let state = &mut *self.lock();
            let is_void = state.files.stage.writer_removals != state.roster.writer_removals();
            match state
                .files
                .stage
                .bundles
                .get_mut(&number)
                .map(|stored| &mut stored.state)
            {
                Some(unread @ BundleState::Unread) if !is_void => {
                    *unread = BundleState::new(bundle.contents.clone(), &state.replica)
                }
                Some(BundleState::Applied(_)) => {}
                _ => return,
            }
        }
        // The replica discards the stage if it refuses the bundle.
        let _ = self.replay(Replay::Bundle(bundle), None).await;
    }

    async fn delete_applied_bundles(&self) {
        self.wait_for_disk().await;
        self.lock().remove_bundles(|state, bundle| match bundle {
            BundleState::Applied(contents) => contents
                .unfinished
                .is_none_or(|(dot, _)| !state.replica.value_state(&dot).is_some_and(ValueState::is_missing)),
            _ => false,
        });
        self.node.wake();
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
