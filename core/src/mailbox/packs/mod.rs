//! The packs in a mailbox, as a member sees them: decides which to read, and what to upload.
//!
//! A pack is a recorded session: the answer to a HELLO that announced the vector of its *parent*,
//! or the empty vector for a snapshot. So a replica can read a pack as soon as it has all events of
//! the parent.
//!
//! A pack may be the only copy of its events. So it is replaced only by a pack that covers its
//! vector, or if it is certain to hold nothing.

mod planning;
mod spooled;

use alloc::{sync::Arc, vec::Vec};
use core::mem;

use zeroize::Zeroizing;

pub use self::spooled::Spooled;
use super::{ListDigest, PackId, PackReader, Recorder, SUMMARY_BYTES_MAX, cipher::PackCipher, read_list};
use crate::{
    causality::VersionVector,
    files::FileId,
    id::AuthorId,
    mutation::Mutation,
    ordered::OrderedSet,
    store::Store,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The version of the summary and of the recorded session.
const VERSION: u8 = 1;

/// The packs that a mailbox lists.
#[derive(Clone, Debug)]
pub struct Packs {
    key: Zeroizing<[u8; 32]>,
    /// The packs whose vectors are known, oldest first.
    packs: Vec<Pack>,
    /// The packs that nobody can use: they or their parents have no valid summary, or hold nothing.
    void: Vec<PackId>,
    /// The packs of a newer version and those that build on them, each with its parent.
    newer: Vec<(PackId, Option<PackId>)>,
    /// The union of the vectors of the sound packs.
    vector: VersionVector,
}

/// A pack in a mailbox.
#[derive(Clone, Debug)]
pub struct Pack {
    /// The pack's id.
    pub id: PackId,
    /// The vector that a replica needs to read the pack.
    pub since: Arc<VersionVector>,
    /// The vector that a replica has at least after it has read the pack.
    pub vector: Arc<VersionVector>,
    /// The pack itself, if it came with the list.
    pub bytes: Option<Vec<u8>>,
    /// The length of the pack in bytes.
    pub length: u64,
    parent: Option<PackId>,
    health: Health,
}

/// What is known about the bytes of a pack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Health {
    /// No member has found a fault.
    Sound,
    /// The summary of another pack says that it is damaged. It may have been repaired since.
    Reported,
    /// It cannot be read here, and no summary says so yet.
    Damaged,
    /// It cannot be read here, and a summary says so.
    DamagedAndReported,
}

/// The reason why a mailbox needs attention.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Defect {
    /// A pack cannot be read, and its events are missing here.
    Damaged,
    /// A newer version has written packs that cannot be read here.
    NewerVersion,
}

/// A new pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Upload {
    /// The pack's id.
    pub id: PackId,
    /// The pack that it builds on. `None` for a snapshot.
    pub parent: Option<PackId>,
    /// The packs that it replaces.
    pub replaces: Vec<PackId>,
    since: Arc<VersionVector>,
    /// The damaged packs that stay.
    reports: Vec<PackId>,
}

impl Packs {
    /// Reads the answer to [`Action::List`](super::Action::List).
    ///
    /// # Errors
    /// If the answer is not a valid list. Packs that cannot be read are not an error.
    pub fn read(key: Zeroizing<[u8; 32]>, answer: &[u8]) -> Result<Self, WireError> {
        let mut packs = Self {
            key,
            packs: Vec::new(),
            void: Vec::new(),
            newer: Vec::new(),
            vector: VersionVector::new(),
        };
        let mut reports = OrderedSet::new();
        for listed in read_list(answer)? {
            let since = match listed.parent {
                None => Some(Arc::default()),
                Some(parent) => packs.find(parent).map(|parent| Arc::clone(&parent.vector)),
            };
            let summary = packs.cipher(listed.id, listed.parent).open_summary(listed.summary);
            let has_newer_parent = packs.newer.iter().any(|(id, _)| Some(*id) == listed.parent);
            match (since, summary.map(|summary| read_summary(&summary))) {
                (_, Some(Err(WireError::Version(_)))) => packs.newer.push((listed.id, listed.parent)),
                _ if has_newer_parent => packs.newer.push((listed.id, listed.parent)),
                (Some(since), Some(Ok(mut counts))) => {
                    let damaged = counts.extract_if(.., |(_, n)| *n == 0);
                    reports.extend(damaged.map(|(id, _)| PackId(id.0)));
                    let mut vector = VersionVector::clone(&since);
                    vector.advance_all(&counts);
                    packs.packs.push(Pack {
                        id: listed.id,
                        parent: listed.parent,
                        since,
                        vector: Arc::new(vector),
                        bytes: listed.pack.map(Into::into),
                        length: listed.length,
                        health: Health::Sound,
                    });
                }
                _ => packs.void.push(listed.id),
            }
        }
        reports.iter().for_each(|id| packs.mark_reported(*id));
        packs.update_vector();
        Ok(packs)
    }

    /// Returns the vector of all events that the mailbox holds.
    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// Returns the digest of the list.
    pub fn digest(&self) -> ListDigest {
        let others = self.void.iter().chain(self.newer.iter().map(|(id, _)| id));
        self.ids().chain(others.copied()).collect()
    }

    /// Returns all files that the mailbox has to keep, if the store can tell: if it holds exactly
    /// the events of the mailbox, with their values.
    pub fn all_files(&self, store: &Store) -> Option<Vec<FileId>> {
        let is_level = *store.vector() == self.vector || store.mutated().is(Mutation::GarbageNamedWhileBehind);
        let is_known =
            self.newer.is_empty() && self.void.is_empty() && self.packs.iter().all(|pack| self.is_sound(pack));
        (is_level && is_known && store.deferred_count() == 0).then(|| {
            let mut ids: Vec<_> = store.files().map(|entry| entry.id).collect();
            ids.dedup();
            ids
        })
    }

    /// Iterates over the readable packs that have values which the store lacks.
    pub fn with_deferred_values<'a>(&'a self, store: &'a Store) -> impl Iterator<Item = &'a Pack> {
        let is_applied = |pack: &&Pack| !pack.is_damaged() && store.vector().dominates(&pack.vector);
        let has_values = |pack: &&Pack| store.deferred_between(&pack.since, &pack.vector).next().is_some();
        self.packs.iter().filter(is_applied).filter(has_values)
    }

    /// Returns why a replica with this vector may lack events that were uploaded.
    pub fn defect(&self, vector: &VersionVector) -> Option<Defect> {
        let is_missing = |pack: &Pack| pack.is_damaged() && !vector.dominates(&pack.vector);
        if !self.newer.is_empty() {
            Some(Defect::NewerVersion)
        } else if self.packs.iter().any(is_missing) || !self.void.is_empty() && vector.is_empty() {
            Some(Defect::Damaged)
        } else {
            None
        }
    }

    /// Returns whether a new pack would add entries whose values have yet to arrive in the store.
    /// The mailbox would then seem to hold them, and nobody would upload the values.
    pub fn would_lack_values(&self, store: &Store) -> bool {
        store.deferred_between(&self.vector, store.vector()).next().is_some()
    }

    /// Notes that a pack cannot be read. Its events count as missing, and so do those of the packs
    /// that build on it. The next upload reports it to the members that can replace it.
    pub fn mark_damaged(&mut self, id: PackId) {
        for pack in self.packs.iter_mut().filter(|pack| pack.id == id) {
            pack.health = match pack.health {
                Health::Sound | Health::Damaged => Health::Damaged,
                Health::Reported | Health::DamagedAndReported => Health::DamagedAndReported,
            };
        }
        self.update_vector();
    }

    /// Iterates over the packs that [`Self::mark_damaged`] was called for.
    pub fn damaged(&self) -> impl Iterator<Item = PackId> + '_ {
        self.packs.iter().filter(|pack| pack.is_damaged()).map(|pack| pack.id)
    }

    /// Notes that a pack was read completely, and did not bring the events of its summary. No
    /// honest member makes such a pack or builds on it, so the next upload replaces it.
    pub fn mark_void(&mut self, id: PackId) {
        for pack in mem::take(&mut self.packs) {
            if pack.id == id || pack.parent.is_some_and(|parent| self.void.contains(&parent)) {
                self.void.push(pack.id);
            } else {
                self.packs.push(pack);
            }
        }
        self.update_vector();
    }

    /// Returns the next pack that a replica with this vector has to read.
    pub fn next_to_read(&self, vector: &VersionVector) -> Option<&Pack> {
        let is_next =
            |pack: &&Pack| !pack.is_damaged() && !vector.dominates(&pack.vector) && vector.dominates(&pack.since);
        self.packs.iter().find(is_next)
    }

    /// Drops the bytes of packs that came with the list.
    pub fn drop_bytes(&mut self) {
        self.packs.iter_mut().for_each(|pack| pack.bytes = None);
    }

    /// Iterates over the ids of the packs whose vectors are known, oldest first.
    pub fn ids(&self) -> impl Iterator<Item = PackId> + '_ {
        self.packs.iter().map(|pack| pack.id)
    }

    /// Returns a reader for the bytes of a pack.
    pub fn reader(&self, pack: &Pack) -> PackReader {
        PackReader::new(self.cipher(pack.id, pack.parent))
    }

    /// Starts to record the new pack from a store.
    pub fn record(&self, upload: &Upload, store: &Store) -> Recorder {
        Recorder::new(self.cipher(upload.id, upload.parent), Arc::clone(&upload.since), store)
    }

    /// Returns the summary of a pack after which a replica has this vector. `None` if it would be
    /// too long for a mailbox.
    pub fn summary(&self, upload: &Upload, vector: &VersionVector) -> Option<Vec<u8>> {
        let mut summary = Vec::from([VERSION]);
        for (author, n) in vector.beyond(&upload.since) {
            summary.put(&author.0);
            summary.varint(n);
        }
        for damaged in &upload.reports {
            summary.put(&damaged.0);
            summary.varint(0);
        }
        let sealed = self.cipher(upload.id, upload.parent).seal_summary(&summary);
        Some(sealed).filter(|sealed| sealed.len() <= SUMMARY_BYTES_MAX)
    }

    /// Notes that the mailbox has accepted the new pack, which has `length` bytes.
    pub fn on_uploaded(&mut self, upload: Upload, vector: VersionVector, length: u64) {
        let is_replaced = |id: &PackId| upload.replaces.contains(id);
        self.packs.retain(|pack| !is_replaced(&pack.id));
        self.void.retain(|id| !is_replaced(id));
        self.packs.push(Pack {
            id: upload.id,
            parent: upload.parent,
            since: upload.since,
            vector: Arc::new(vector),
            bytes: None,
            length,
            health: Health::Sound,
        });
        upload.reports.iter().for_each(|id| self.mark_reported(*id));
        self.update_vector();
    }

    fn mark_reported(&mut self, id: PackId) {
        for pack in self.packs.iter_mut().filter(|pack| pack.id == id) {
            pack.health = match pack.is_damaged() {
                true => Health::DamagedAndReported,
                false => Health::Reported,
            };
        }
    }

    fn update_vector(&mut self) {
        let mut vector = VersionVector::new();
        for pack in self.packs.iter().filter(|pack| self.is_sound(pack)) {
            vector.merge(&pack.vector);
        }
        self.vector = vector;
    }

    /// Whether no fault is known in a pack and in those that it builds on.
    fn is_sound(&self, pack: &Pack) -> bool {
        self.lineage(Some(pack.id)).all(|pack| pack.health == Health::Sound)
    }

    /// Iterates over a pack, its parent, and so on. It ends, because a parent is an older pack.
    fn lineage(&self, mut id: Option<PackId>) -> impl Iterator<Item = &Pack> {
        self.packs.iter().rev().filter(move |pack| {
            let is_next = id == Some(pack.id);
            id = if is_next { pack.parent } else { id };
            is_next
        })
    }

    fn find(&self, id: PackId) -> Option<&Pack> {
        self.packs.iter().find(|pack| pack.id == id)
    }

    fn cipher(&self, id: PackId, parent: Option<PackId>) -> PackCipher {
        PackCipher::new(&self.key, id, parent)
    }
}

impl Pack {
    fn is_damaged(&self) -> bool {
        matches!(self.health, Health::Damaged | Health::DamagedAndReported)
    }
}

fn read_summary(summary: &[u8]) -> Result<Vec<(AuthorId, u64)>, WireError> {
    let mut reader = Reader::new(summary);
    match reader.byte()? {
        VERSION => {}
        other => return Err(WireError::Version(other)),
    }
    let mut counts = Vec::new();
    while !reader.is_empty() {
        counts.push((AuthorId(reader.array()?), reader.varint()?));
    }
    Ok(counts)
}
