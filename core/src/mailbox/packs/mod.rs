//! The packs in a mailbox, as a member sees them: chooses the packs to read and to upload.
//!
//! A pack has the events beyond the vector of its *parent*, or all for a snapshot. So a replica
//! can read a pack as soon as it has all events of the parent.
//!
//! A pack may be the only copy of its events. So it is replaced only by a pack that covers its
//! vector, or if it is certain to hold nothing.

mod late;
mod listing;
mod planning;
mod retirement;
mod rotation;
mod spooled;
mod upload;

use alloc::{sync::Arc, vec::Vec};
use core::mem;

use self::{late::LatePack, rotation::ListedKeys};
pub use self::{
    retirement::Retirement,
    rotation::Rotation,
    spooled::Spooled,
    upload::{Sealed, Upload},
};
use super::{KeyId, ListDigest, PackId, header, key_pack::PackKey};
use crate::{
    causality::VersionVector,
    files::FileId,
    membership::{Identity, Log, LogDigest, PackHash},
    pack::{PackCipher, PackReader, PackRoot},
    replica::{Replica, ValueState},
    store::Store,
    wire::WireError,
};

/// The packs that a mailbox lists.
#[derive(Clone, Debug, Default)]
pub struct Packs {
    /// The digest of the rights by which the list was evaluated.
    log: LogDigest,
    /// The keys that this device has, the most recent first.
    keys: Vec<(KeyId, PackKey)>,
    /// The keys of the valid and the stranded packs.
    used_keys: Vec<KeyId>,
    /// The key for new packs, and when it expires, in seconds since 1970.
    current: Option<(PackKey, u64)>,
    retirement: Retirement,
    /// Oldest first.
    key_packs: Vec<ListedKeys>,
    /// The packs with known vectors, oldest first.
    packs: Vec<Pack>,
    /// The packs that nobody can use: they or their parents are invalid, or hold nothing.
    void: Vec<PackId>,
    /// The packs of any kind of which the relay has lost bytes.
    lost: Vec<PackId>,
    /// While the relay awaits a restore: each listed pack with its parent.
    awaited: Option<Vec<(PackId, Option<PackId>)>>,
    /// Whether the relay keeps packs that it does not list, and that may have other events.
    has_recallable: bool,
    /// The unusable packs of former writers. They do not count as damage. Oldest first.
    late: Vec<LatePack>,
    /// The valid packs that only others can read, each with its parent: those of a newer version,
    /// those whose keys this device lacks, and those that build on them.
    unread: Vec<(PackId, Option<PackId>)>,
    unread_hashes: Vec<PackHash>,
    needs_newer_version: bool,
    /// The defect of the last pack of a present writer whose summary this version cannot read.
    unknown_format: Option<Defect>,
    /// The valid packs that no present writer has signed or built on.
    of_ended_keys: Vec<PackId>,
    /// See [`Self::give_up_stranded`].
    given_up: Vec<PackId>,
    /// Whether a present writer has the key of an unread pack.
    awaits_key: bool,
    /// The [`Store::recovery_count`] of the last [`Self::mark_lacking`].
    marked_at: u64,
    /// The other writers that are *under notice*: an admin has announced their removal to the
    /// relay. Their packs may become void with the removal, unless a valid pack builds on them.
    others_under_notice: Vec<Identity>,
    /// This member, if it is under notice itself.
    self_under_notice: Option<Identity>,
    /// The union of the vectors of the sound packs, without those of `others_under_notice`.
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
    root: PackRoot,
    /// Its length before compression, in bytes.
    text_length: u64,
    /// How many of its entries it has without their values.
    lost_values: u64,
    parent: Option<PackId>,
    signer: Identity,
    health: Health,
    /// The hash of its header.
    hash: PackHash,
    key: PackKey,
}

/// The known condition of the bytes of a pack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Health {
    /// No member has found a fault.
    Sound,
    /// It lacks values that this member may have. So it is no copy of this member's data.
    LacksValues,
    /// The summary of another pack says that it is damaged. It may have been repaired since.
    Reported,
    /// It cannot be read here, and no summary says so yet.
    Damaged,
    /// It cannot be read here, and a summary says so.
    DamagedAndReported,
    /// The relay has lost some of its bytes, and tells all members for as long as that lasts.
    Lost,
}

/// The reason why a mailbox needs attention.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Defect {
    /// A pack cannot be read, and its events are missing here.
    Damaged,
    /// The keys of some packs were not given to this member yet.
    Locked,
    /// A present writer has signed a pack with this unknown version, or with a summary of an
    /// unknown layout.
    UnknownFormat(Option<u8>),
}

impl Packs {
    /// Returns the vector of all events that the mailbox holds.
    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// Returns whether the list was evaluated by this log. If not, it has to be read again.
    pub fn is_of(&self, log: &Log) -> bool {
        self.log == log.rights_digest()
    }

    /// Sets the writers under notice (PROTOCOL.md, "Notices"). `me` is this member.
    pub fn set_notices(&mut self, mut writers: Vec<Identity>, me: Identity) {
        self.self_under_notice = writers.contains(&me).then_some(me);
        writers.retain(|writer| *writer != me);
        if mem::replace(&mut self.others_under_notice, writers) != self.others_under_notice {
            self.update_vector();
        }
    }

    /// Returns the digest of the list.
    pub fn digest(&self) -> ListDigest {
        self.all_ids().collect()
    }

    /// Returns the state of the mailbox in hints.
    pub fn state(&self) -> u64 {
        self.digest().state(self.lost_digest())
    }

    /// Returns all files that the mailbox has to keep, if the store can tell: if it holds exactly
    /// the events of the mailbox, and awaits no value. A lost value is no reference to a file,
    /// because these always stay with their keys.
    pub fn all_files(&self, replica: &Replica) -> Option<Vec<FileId>> {
        let store = replica.store();
        let is_level = *store.vector() == self.vector;
        // The relay deletes the files that are not in the result. A pack of a writer under notice
        // may become void or stay valid, and no needed file may be missing in either case:
        // - It may delete a reference, which is live again if the pack becomes void. `self.vector`
        //   leaves out such packs of others, so `is_level` is false after one was read, until
        //   another writer builds on it. Own packs are not left out, so an own notice gives `None`.
        // - It may add a reference. So it must have been read.
        let is_read =
            |pack: &Pack| !self.others_under_notice.contains(&pack.signer) || store.vector().dominates(&pack.vector);
        let is_final = self.self_under_notice.is_none() && self.packs.iter().all(is_read);
        (is_level && is_final && self.is_fully_known() && !replica.awaits_values()).then(|| {
            let mut ids: Vec<_> = store.files().map(|entry| entry.id).collect();
            ids.dedup();
            ids
        })
    }

    /// Returns the first readable pack that may have values which the store misses, and is not
    /// among the `searched` ones.
    pub fn next_to_search(&self, store: &Store, searched: &[PackId]) -> Option<&Pack> {
        self.packs
            .iter()
            .find(|pack| pack.is_applied(store) && !searched.contains(&pack.id) && pack.missing_in(store) > 0)
    }

    /// Marks the packs that lack values which the store may have. Their events then count as
    /// missing, and the next upload replaces them.
    ///
    /// Once a pack is `searched`, the store has all its values. So the store has more than the pack
    /// if it misses fewer. Before that it cannot tell.
    pub fn mark_lacking(&mut self, store: &Store, searched: &[PackId]) {
        for pack in self.packs.iter_mut().filter(|pack| pack.lost_values > 0) {
            let is_lacking =
                pack.is_applied(store) && (pack.missing_in(store) < pack.lost_values || !searched.contains(&pack.id));
            if matches!(pack.health, Health::Sound | Health::LacksValues) {
                pack.health = if is_lacking { Health::LacksValues } else { Health::Sound };
            }
        }
        self.marked_at = store.recovery_count();
        self.update_vector();
    }

    /// Returns the [`Store::recovery_count`] for which [`Self::vector`] holds. With a further
    /// value, the store may have more than a pack. `None` if no pack that counts lacks a value.
    pub fn valid_at_recovery(&self) -> Option<u64> {
        let may_lack = |pack: &Pack| pack.lost_values > 0 && pack.health == Health::Sound;
        self.packs.iter().any(may_lack).then_some(self.marked_at)
    }

    /// Returns whether the packs say that they lack as many values as the store misses, all of
    /// which belong to their events.
    pub fn lack_missing_values(&self, store: &Store) -> bool {
        let lost = self
            .packs
            .iter()
            .fold(0, |sum, pack| pack.lost_values.saturating_add(sum));
        (1..=lost).contains(&(store.missing_count() as u64))
            && store.missing_between(&self.vector, store.vector()).is_empty()
    }

    /// Returns why a replica with this vector may lack events that were uploaded.
    ///
    /// A void pack that is not late counts as damage while the relay awaits a restore. Otherwise it
    /// does only for an empty replica: a writer that has data replaces it with its next upload.
    pub fn defect(&self, vector: &VersionVector) -> Option<Defect> {
        let is_missing = |pack: &Pack| pack.is_lost(vector) && !self.of_ended_keys.contains(&pack.id);
        let has_unusable = self.void.len() > self.late.len() || !self.unread.is_empty();
        if self.unknown_format.is_some() {
            self.unknown_format
        } else if self.has_recallable || self.awaited.is_some() && has_unusable {
            Some(Defect::Damaged)
        } else if !self.unread.is_empty() && !self.has_abandoned_packs() {
            Some(Defect::Locked)
        } else if self.packs.iter().any(is_missing) || self.void.len() > self.late.len() && vector.is_empty() {
            Some(Defect::Damaged)
        } else {
            None
        }
    }

    /// Returns the state of the missing values that a new pack would add. `None` if there are none.
    pub fn missing_values(&self, replica: &Replica) -> Option<ValueState> {
        let missing = replica.store().missing_between(&self.vector, replica.vector());
        let is_awaited = |dot| replica.value_state(dot) == Some(ValueState::Awaited);
        (!missing.is_empty()).then(|| match missing.iter().any(is_awaited) {
            true => ValueState::Awaited,
            false => ValueState::Lost,
        })
    }

    /// Notes that a pack cannot be read. Its events count as missing, and so do those of the packs
    /// that build on it. The next upload reports it to the members that can replace it.
    pub fn mark_damaged(&mut self, id: PackId) {
        for pack in self.packs.iter_mut().filter(|pack| pack.id == id) {
            pack.health = match pack.health {
                Health::Sound | Health::LacksValues | Health::Damaged => Health::Damaged,
                Health::Reported | Health::DamagedAndReported => Health::DamagedAndReported,
                Health::Lost => Health::Lost,
            };
        }
        self.update_vector();
    }

    /// Iterates over the packs that [`Self::mark_damaged`] was called for, unless the relay has
    /// confirmed their damage. It then also tells when that ends.
    pub fn damaged(&self) -> impl Iterator<Item = PackId> + '_ {
        let is_unconfirmed = |pack: &&Pack| pack.is_damaged() && pack.health != Health::Lost;
        self.packs.iter().filter(is_unconfirmed).map(|pack| pack.id)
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
        self.drop_late_orphans();
        self.update_vector();
    }

    /// Returns the next pack that a replica with this vector has to read.
    pub fn next_to_read(&self, vector: &VersionVector) -> Option<&Pack> {
        let is_next =
            |pack: &&Pack| !pack.is_damaged() && !vector.dominates(&pack.vector) && vector.dominates(&pack.since);
        self.packs.iter().find(is_next)
    }

    /// Returns the lengths before compression of all packs that such a replica has to read.
    pub fn unread_lengths(&self, vector: &VersionVector) -> Vec<u64> {
        let unread = self
            .packs
            .iter()
            .filter(|pack| !pack.is_damaged() && !vector.dominates(&pack.vector));
        unread.map(|pack| pack.text_length).collect()
    }

    /// Returns whether the relay may have damaged the header of a pack, or a key pack. Its operator
    /// can repair that, so such an item is asked for again. A loss that it knows is no suspicion.
    pub fn is_suspect(&self, id: PackId) -> bool {
        let is_invalid = self.void.contains(&id) && self.late.iter().all(|late| late.id != id)
            || self.key_packs.iter().any(|pack| pack.id == id && !pack.is_valid);
        is_invalid && !self.lost.contains(&id)
    }

    /// Drops the bytes of packs that came with the list.
    pub fn drop_bytes(&mut self) {
        self.packs.iter_mut().for_each(|pack| pack.bytes = None);
    }

    /// Iterates over the ids of the packs with known vectors, oldest first.
    pub fn ids(&self) -> impl Iterator<Item = PackId> + '_ {
        self.packs.iter().map(|pack| pack.id)
    }

    /// Returns the hashes of all valid packs, which a removal has to list.
    pub fn hashes(&self) -> impl DoubleEndedIterator<Item = PackHash> + '_ {
        let unread = self.unread_hashes.iter();
        self.packs.iter().map(|pack| pack.hash).chain(unread.copied())
    }

    /// Returns whether the mailbox has nothing that is invalid, damaged or locked, and its key is
    /// current. Only then does it show all events of the writers.
    pub fn is_complete(&self) -> bool {
        self.is_fully_known() && (self.current.is_some() || self.packs.is_empty())
    }

    /// Returns a reader for the bytes of a pack.
    ///
    /// # Errors
    /// If the lengths in its header are impossible.
    pub fn reader(&self, pack: &Pack) -> Result<PackReader, WireError> {
        let cipher = PackCipher::new(&pack.key.0, &pack.id.0);
        PackReader::new(Some(cipher), pack.root, Arc::clone(&pack.since), &pack.vector)
    }

    /// Notes that the mailbox has accepted a new pack.
    pub fn on_uploaded(&mut self, upload: Upload, sealed: Sealed) {
        let is_replaced = |id: &PackId| upload.replaces.contains(id);
        self.packs.retain(|pack| !is_replaced(&pack.id));
        self.void.retain(|id| !is_replaced(id));
        self.late.retain(|pack| !is_replaced(&pack.id));
        self.mark_used(upload.key.id());
        self.packs.push(Pack {
            id: upload.id,
            parent: upload.parent,
            since: upload.since,
            vector: Arc::new(sealed.vector),
            bytes: None,
            root: sealed.root,
            text_length: sealed.text_length,
            lost_values: upload.lost_values,
            health: Health::Sound,
            signer: sealed.signer,
            hash: header::hash(upload.id, upload.parent, &sealed.header),
            key: upload.key,
        });
        upload.reports.iter().for_each(|id| self.mark_reported(*id));
        self.update_vector();
    }

    fn all_ids(&self) -> impl Iterator<Item = PackId> + '_ {
        let others = self
            .void
            .iter()
            .chain(self.unread.iter().map(|(id, _)| id))
            .chain(self.key_packs.iter().map(|pack| &pack.id));
        self.ids().chain(others.copied())
    }

    fn lost_digest(&self) -> ListDigest {
        self.all_ids().filter(|id| self.lost.contains(id)).collect()
    }

    fn is_fully_known(&self) -> bool {
        self.unread.is_empty() && self.void.is_empty() && self.packs.iter().all(|pack| self.is_sound(pack))
    }

    fn mark_used(&mut self, key: KeyId) {
        if !self.used_keys.contains(&key) {
            self.used_keys.push(key);
        }
    }

    fn mark_reported(&mut self, id: PackId) {
        for pack in self.packs.iter_mut().filter(|pack| pack.id == id) {
            pack.health = match pack.health {
                Health::Sound | Health::LacksValues | Health::Reported => Health::Reported,
                Health::Damaged | Health::DamagedAndReported => Health::DamagedAndReported,
                Health::Lost => Health::Lost,
            };
        }
    }

    fn update_vector(&mut self) {
        let mut vector = VersionVector::new();
        for pack in self
            .packs
            .iter()
            .filter(|pack| self.is_sound(pack) && !self.others_under_notice.contains(&pack.signer))
        {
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

    fn key(&self, id: &KeyId) -> Option<&PackKey> {
        self.keys.iter().find(|(other, _)| other == id).map(|(_, key)| key)
    }
}

impl Pack {
    fn is_applied(&self, store: &Store) -> bool {
        !self.is_damaged() && store.vector().dominates(&self.vector)
    }

    /// Returns how many values of its entries a store misses.
    fn missing_in(&self, store: &Store) -> u64 {
        store.missing_between(&self.since, &self.vector).len() as u64
    }

    fn is_lost(&self, vector: &VersionVector) -> bool {
        self.is_damaged() && !vector.dominates(&self.vector)
    }

    fn is_damaged(&self) -> bool {
        matches!(self.health, Health::Damaged | Health::DamagedAndReported | Health::Lost)
    }
}
