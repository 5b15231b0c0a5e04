//! The packs in a mailbox, as a member sees them: decides which to read, and what to upload.
//!
//! A pack is a recorded session: the answer to a HELLO that announced the vector of its *parent*,
//! or the empty vector for a snapshot. So a replica can read a pack as soon as it has all events of
//! the parent.

use alloc::{sync::Arc, vec::Vec};

use zeroize::Zeroizing;

use super::{PackId, PackReader, Recorder, SUMMARY_BYTES_MAX, cipher::PackCipher, read_list};
use crate::{
    causality::VersionVector,
    id::AuthorId,
    store::Store,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The version of the summary and of the recorded session.
const VERSION: u8 = 1;

/// The estimated size of an event in a pack, in bytes. Only the decision which packs to merge
/// depends on it.
const EVENT_BYTES: u64 = 128;

/// The number of packs above which a member merges them although it has nothing to add. Closing
/// pages add packs without merging.
const PACKS_UNMERGED_MAX: usize = 32;

/// The packs that a mailbox lists.
#[derive(Clone, Debug)]
pub struct Packs {
    key: Zeroizing<[u8; 32]>,
    /// The readable packs, oldest first.
    packs: Vec<Pack>,
    /// Packs that nobody can read, because they or their parents are damaged.
    damaged: Vec<PackId>,
    /// Whether a newer version has written some packs. They may build on those that are readable
    /// here, so none may be replaced.
    has_newer_version: bool,
    /// The union of the vectors of all readable packs.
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
            damaged: Vec::new(),
            has_newer_version: false,
            vector: VersionVector::new(),
        };
        for listed in read_list(answer)? {
            let parent = listed.parent.map(|parent| packs.find(parent));
            let since = match parent {
                None => Some(Arc::default()),
                Some(parent) => parent.map(|parent| Arc::clone(&parent.vector)),
            };
            let summary = packs.cipher(listed.id, listed.parent).open_summary(listed.summary);
            let counts = summary.map(|summary| read_summary(&summary));
            match (since, counts) {
                (_, Some(Err(WireError::Version(_)))) => packs.has_newer_version = true,
                (Some(since), Some(Ok(counts))) => {
                    let mut vector = VersionVector::clone(&since);
                    vector.advance_all(&counts);
                    packs.push(Pack {
                        id: listed.id,
                        parent: listed.parent,
                        since,
                        vector: Arc::new(vector),
                        bytes: listed.pack.map(Into::into),
                        length: listed.length,
                    });
                }
                _ => packs.damaged.push(listed.id),
            }
        }
        Ok(packs)
    }

    /// Returns the vector of all events that the mailbox holds.
    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// Returns whether a newer version has written packs that cannot be read here.
    pub fn has_newer_version(&self) -> bool {
        self.has_newer_version
    }

    /// Returns whether a new pack would add entries whose values have yet to arrive in the store.
    /// The mailbox would then seem to hold them, and nobody would upload the values.
    pub fn would_lack_values(&self, store: &Store) -> bool {
        let has_deferred = |(author, n)| {
            store
                .live(author, self.vector.get(&author), n)
                .any(|entry| store.is_deferred(&entry.dot))
        };
        store.deferred_count() > 0 && store.vector().beyond(&self.vector).any(has_deferred)
    }

    /// Notes that the bytes of a pack cannot be decrypted. Its events count as missing, and so do
    /// those of the packs that build on it.
    pub fn mark_damaged(&mut self, id: PackId) {
        self.vector = VersionVector::new();
        for pack in core::mem::take(&mut self.packs) {
            if pack.id == id || pack.parent.is_some_and(|parent| self.damaged.contains(&parent)) {
                self.damaged.push(pack.id);
            } else {
                self.push(pack);
            }
        }
    }

    /// Returns the next pack that a replica with this vector has to read.
    pub fn next_to_read(&self, vector: &VersionVector) -> Option<&Pack> {
        let is_next = |pack: &&Pack| !vector.dominates(&pack.vector) && vector.dominates(&pack.since);
        self.packs.iter().find(is_next)
    }

    /// Drops the bytes of packs that came with the list.
    pub fn drop_bytes(&mut self) {
        self.packs.iter_mut().for_each(|pack| pack.bytes = None);
    }

    /// Iterates over the ids of the readable packs, oldest first.
    pub fn ids(&self) -> impl Iterator<Item = PackId> + '_ {
        self.packs.iter().map(|pack| pack.id)
    }

    /// Returns a reader for the bytes of a pack.
    pub fn reader(&self, pack: &Pack) -> PackReader {
        PackReader::new(self.cipher(pack.id, pack.parent))
    }

    /// Plans the next pack, with a random id. Returns `None` if the mailbox holds all events of
    /// `vector` and needs no repair. `has_all_values` tells whether the replica has all values: if
    /// not, the new pack replaces none, because they may have values that are missing here.
    ///
    /// Afterwards each pack is larger than all newer ones together; the new pack replaces those
    /// that are not. So the number of packs, and of uploads of each event, grows with the logarithm
    /// of the size (tiered compaction, as in log-structured merge trees).
    pub fn plan(&self, id: PackId, vector: &VersionVector, has_all_values: bool) -> Option<Upload> {
        let missing = vector.events_beyond(&self.vector);
        let may_replace = has_all_values && !self.has_newer_version;
        let needs_repair = !self.damaged.is_empty() || self.packs.len() > PACKS_UNMERGED_MAX;
        if missing == 0 && !(may_replace && needs_repair) {
            return None;
        }
        let mut newer = missing.saturating_mul(EVENT_BYTES);
        let mut merged = 0;
        for (at, pack) in self.packs.iter().rev().enumerate() {
            if !may_replace || !vector.dominates(&pack.vector) {
                break;
            }
            if pack.length <= newer {
                merged = at + 1;
            }
            newer = newer.saturating_add(pack.length);
        }
        let (kept, merged) = self.packs.split_at(self.packs.len() - merged);
        let mut replaces: Vec<_> = merged.iter().map(|pack| pack.id).collect();
        if may_replace {
            replaces.extend(&self.damaged);
        }
        Some(Upload::after(kept, id, vector, replaces))
    }

    /// Plans a pack that gets only one attempt. It replaces none, and repeats up to `repeated_max`
    /// bytes of the newest packs instead of building on them: another upload may have merged those.
    pub fn plan_last(&self, id: PackId, vector: &VersionVector, repeated_max: u64) -> Upload {
        let mut bytes = 0_u64;
        let repeated = self.packs.iter().rev().take_while(|pack| {
            bytes = bytes.saturating_add(pack.length);
            bytes <= repeated_max
        });
        let older = &self.packs[..self.packs.len() - repeated.count()];
        Upload::after(older, id, vector, Vec::new())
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
        let sealed = self.cipher(upload.id, upload.parent).seal_summary(&summary);
        Some(sealed).filter(|sealed| sealed.len() <= SUMMARY_BYTES_MAX)
    }

    /// Notes that the mailbox has accepted the new pack, which has `length` bytes.
    pub fn on_uploaded(&mut self, upload: Upload, vector: VersionVector, length: u64) {
        let is_replaced = |id: &PackId| upload.replaces.contains(id);
        self.packs.retain(|pack| !is_replaced(&pack.id));
        self.damaged.retain(|id| !is_replaced(id));
        self.push(Pack {
            id: upload.id,
            parent: upload.parent,
            since: upload.since,
            vector: Arc::new(vector),
            bytes: None,
            length,
        });
    }

    fn push(&mut self, pack: Pack) {
        self.vector.merge(&pack.vector);
        self.packs.push(pack);
    }

    fn find(&self, id: PackId) -> Option<&Pack> {
        self.packs.iter().find(|pack| pack.id == id)
    }

    fn cipher(&self, id: PackId, parent: Option<PackId>) -> PackCipher {
        PackCipher::new(&self.key, id, parent)
    }
}

impl Upload {
    /// Returns a pack that builds on the newest of `packs` that `vector` covers.
    fn after(packs: &[Pack], id: PackId, vector: &VersionVector, replaces: Vec<PackId>) -> Self {
        let parent = packs.iter().rev().find(|pack| vector.dominates(&pack.vector));
        Self {
            id,
            parent: parent.map(|pack| pack.id),
            replaces,
            since: parent.map(|pack| Arc::clone(&pack.vector)).unwrap_or_default(),
        }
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
