//! Chooses the parent of a new pack, and the packs that it replaces.
//!
//! New events go first, in a pack of their own. Merging is another upload, which nothing waits for.
//! All lengths are those before compression.

use alloc::{sync::Arc, vec::Vec};
use core::ops::RangeInclusive;

use gossipstore_relay_protocol::mailbox::PACKS_KEPT_UNDER_NOTICE;

use super::{Health, Pack, PackId, Packs, Upload};
use crate::{causality::VersionVector, membership::Identity, ordered::OrderedSet, store::Store};

/// The most bytes of the newest packs that the pack of new events repeats and replaces. That saves
/// a request for each few writes.
const REPEATED_BYTES_MAX: u64 = 768;

/// A pack is merged with all newer ones when these are this many times as long (tiered compaction,
/// as in log-structured merge trees). So each event is uploaded once for each power of four.
const TIER_FACTOR: u64 = 3;

/// The least length that a pack is taken to have in the comparison with `TIER_FACTOR`. The higher
/// value delays short merges just after packs were added: other members may not have read these
/// packs yet, and would have to download the whole merged pack for a few writes.
const TIER_BYTES_MIN: u64 = 1024;
const BUSY_TIER_BYTES_MIN: u64 = 16 * 1024;

/// A pack is *final* if it is at least an eighth as long as all older packs together, with that
/// threshold clamped to this range. Tiered compaction leaves it alone, unless the list is too long.
/// A newcomer can show data after each pack that it has read. A merged pack could lose these
/// intermediate states, because the store may have no sync points for them.
const FINAL_BYTES: RangeInclusive<u64> = 512 * 1024..=8 * 1024 * 1024;

/// The most recent counts in a summary. They have to fit an abridged header.
const RECENT_COUNTS_MAX: usize = 16;

/// Above this number, the packs beyond half of it are merged regardless of their lengths.
const PACKS_UNMERGED_MAX: usize = 128;

/// Fewer dead or superseded bytes are not worth an upload.
const WASTE_BYTES_MIN: u64 = 64 * 1024;

/// The most events by which a pack may be behind and still take the place of others.
const CATCH_UP_EVENTS_MAX: u64 = 65_536;

impl Packs {
    /// Plans the pack of the events that the mailbox lacks, with a random id. Returns `None` if it
    /// holds all events of `vector` and needs no repair. `has_all_values` tells whether the replica
    /// has all values of the packs. If not, the new pack replaces none.
    pub fn plan(&self, id: PackId, vector: &VersionVector, has_all_values: bool, signer: Identity) -> Option<Upload> {
        let pinned = self.pinned(vector);
        let is_replaceable = |pack: &Pack| has_all_values && !pinned.contains(&pack.id);
        // A member without data leaves the void packs, so that the loss stays visible.
        let is_void_replaceable = |id: &&PackId| {
            has_all_values
                && self.awaited.is_none()
                && self.self_under_notice.is_none()
                && !vector.is_empty()
                && !pinned.contains(*id)
                && self.unread.iter().all(|(_, parent)| *parent != Some(**id))
        };
        let mut replaces: Vec<_> = self.void.iter().filter(is_void_replaceable).copied().collect();
        let (sound, faulty): (Vec<_>, Vec<_>) = self.packs.iter().partition(|pack| self.is_sound(pack));
        replaces.extend(faulty.iter().filter(|pack| is_replaceable(pack)).map(|pack| pack.id));
        let has_unreported = faulty.iter().any(|pack| pack.health == Health::Damaged);
        if self.vector.dominates(vector) && replaces.is_empty() && !has_unreported {
            return None;
        }
        // The signer may be removed already without knowing it. The new pack is void then, so it
        // must not become the only copy of another member's writes.
        let is_own = |pack: &Pack| pack.signer == signer;
        let repeated =
            newest_within(&sound, REPEATED_BYTES_MAX).take_while(|pack| is_own(pack) && is_replaceable(pack));
        let (kept, repeated) = sound.split_at(sound.len() - repeated.count());
        replaces.extend(repeated.iter().map(|pack| pack.id));
        self.upload_after(self.nearest(kept, vector), id, replaces)
    }

    /// Plans a pack that gets only one attempt. It replaces none, and repeats up to `repeated_max`
    /// bytes of the newest packs instead of building on them: another upload may have merged those.
    pub fn plan_last(&self, id: PackId, vector: &VersionVector, repeated_max: u64) -> Option<Upload> {
        let all: Vec<_> = self.packs.iter().collect();
        let older = &all[..all.len() - newest_within(&all, repeated_max).count()];
        self.upload_after(self.nearest(older, vector), id, Vec::new())
    }

    /// Plans a pack that takes the place of others, if that is worth its bytes. Call
    /// [`Self::update_replaced`] before it is listed. `is_busy` tells that packs were just added.
    /// The store must have all values of the packs.
    pub fn plan_merge(&self, id: PackId, store: &Store, is_busy: bool) -> Option<Upload> {
        // While packs are being added, the inviter is probably at work on that snapshot.
        let retirement = self.plan_retirement(id, store);
        if retirement.is_some() || self.awaits_receipt() {
            return retirement.filter(|_| !is_busy);
        }
        let pinned = self.pinned(store.vector());
        // A repair goes first. A pack that this member cannot repair must not stop merges for good.
        if !self
            .packs
            .iter()
            .all(|pack| self.is_sound(pack) || pinned.contains(&pack.id))
        {
            return None;
        }
        let is_dead = self.bytes() > 2 * store.snapshot_bytes() + WASTE_BYTES_MIN && self.packs.len() > 1;
        // The new pack replaces all others except its ancestors and the pinned ones, so the parent
        // decides the merge.
        let parent = match self.superseding(store).filter(|_| pinned.is_empty()) {
            Some(pack) => Some(pack),
            // Most bytes are of dead entries, so a snapshot without a parent is the shortest.
            None if is_dead && pinned.is_empty() => None,
            None => {
                let first = self.first_to_merge(&pinned, if is_busy { BUSY_TIER_BYTES_MIN } else { TIER_BYTES_MIN })?;
                self.nearest(&Vec::from_iter(self.packs.iter().take(first)), store.vector())
            }
        };
        self.upload_after(parent, id, Vec::new())
    }

    /// Plans a snapshot for a mailbox that is full, if that would make room. Call
    /// [`Self::update_replaced`] before it is listed. The store must have all values of the packs.
    pub fn plan_shrink(&self, id: PackId, store: &Store) -> Option<Upload> {
        let is_smaller = store.snapshot_bytes() < self.bytes();
        let can_replace = self.pinned(store.vector()).is_empty();
        (is_smaller && can_replace).then(|| self.upload_after(None, id, Vec::new()))?
    }

    /// Lets a merged pack with this vector replace all packs except its ancestors and the pinned
    /// ones. If its summary has many counts, also chooses its recent counts: the difference to the
    /// oldest pack from which it differs in at most `RECENT_COUNTS_MAX` authors.
    pub fn update_replaced(&self, upload: &mut Upload, vector: &VersionVector) {
        let mut kept = self.pinned(vector);
        kept.extend(self.lineage(upload.parent).map(|pack| pack.id));
        upload.replaces = self.ids().filter(|id| !kept.contains(id) && *id != upload.id).collect();
        if vector.beyond(&upload.since).count() > RECENT_COUNTS_MAX {
            let is_recent = |pack: &&Pack| vector.beyond(&pack.vector).nth(RECENT_COUNTS_MAX).is_none();
            let oldest = self.packs.iter().find(is_recent);
            upload.recent = oldest
                .map(|pack| vector.beyond(&pack.vector).collect())
                .unwrap_or_default();
        }
    }

    fn bytes(&self) -> u64 {
        total_length(&self.packs)
    }

    /// Returns a pack on which a short new pack can build, in order to replace many bytes of
    /// others.
    ///
    /// This finishes a merge. If new packs were built on the old ones during the upload of the
    /// merged pack, the old ones had to stay, so the mailbox has their events twice. A child of the
    /// merged pack with only the newer events can replace both the old and the new packs.
    fn superseding(&self, store: &Store) -> Option<&Pack> {
        let neighbours = self.packs.iter().zip(self.packs.iter().skip(1)).rev();
        let mut branches = neighbours.filter_map(|(before, pack)| (pack.parent != Some(before.id)).then_some(pack));
        branches.find(|pack| {
            let waste = self.bytes().saturating_sub(total_length(self.lineage(Some(pack.id))));
            let authors = store.vector().beyond(&pack.vector);
            let entries = authors.flat_map(|(author, n)| store.live(author, pack.vector.get(&author), n));
            waste > WASTE_BYTES_MIN
                && store.vector().events_beyond(&pack.vector) <= CATCH_UP_EVENTS_MAX
                && entries
                    .map(|entry| (entry.key.len() + entry.value.len()) as u64)
                    .sum::<u64>()
                    < waste / 4
        })
    }

    /// Returns the position of the oldest pack that is merged with all newer ones.
    fn first_to_merge(&self, pinned: &OrderedSet<PackId>, bytes_min: u64) -> Option<usize> {
        let is_crowded = self.packs.len() > PACKS_UNMERGED_MAX;
        let (mut newer, mut first) = (0_u64, None);
        for (at, pack) in self
            .packs
            .iter()
            .enumerate()
            .rev()
            .take_while(|(_, pack)| !pinned.contains(&pack.id))
        {
            let is_surplus = is_crowded && at >= PACKS_UNMERGED_MAX / 2;
            let final_bytes = (total_length(&self.packs[..at]) / 8).clamp(*FINAL_BYTES.start(), *FINAL_BYTES.end());
            if pack.text_length >= final_bytes && !is_surplus {
                break;
            }
            if pack.text_length.max(bytes_min).saturating_mul(TIER_FACTOR) <= newer || is_surplus && newer > 0 {
                first = Some(at);
            }
            newer = newer.saturating_add(pack.text_length);
        }
        first
    }

    /// Returns the packs that a member with this vector must keep: those that it cannot cover, and
    /// those that another kept pack builds on.
    pub(super) fn pinned(&self, vector: &VersionVector) -> OrderedSet<PackId> {
        // Under notice, it replaces only its own packs, and only to keep the list short.
        let is_at_risk = |at, pack: &Pack| {
            self.self_under_notice
                .is_some_and(|me| pack.signer != me || at < PACKS_KEPT_UNDER_NOTICE)
        };
        let kept = self
            .packs
            .iter()
            .enumerate()
            .filter(|(at, pack)| !vector.dominates(&pack.vector) || is_at_risk(*at, pack));
        let kept = kept.map(|(_, pack)| Some(pack.id));
        let kept = kept.chain(self.unread.iter().map(|(_, parent)| *parent));
        let awaited = self.awaited.iter().flatten().filter(|(id, _)| self.void.contains(id));
        let kept = kept.chain(awaited.map(|(_, parent)| *parent));
        let stranded = self.stranded(vector);
        let kept = kept.chain(stranded.iter().map(|pack| pack.parent));
        let kept = kept.flat_map(|id| self.lineage(id)).map(|pack| pack.id);
        kept.chain(stranded.iter().map(|pack| pack.id)).collect()
    }

    /// Returns the sound one of `packs` that `vector` covers and exceeds least: the best parent.
    pub(super) fn nearest<'a>(&self, packs: &[&'a Pack], vector: &VersionVector) -> Option<&'a Pack> {
        let parents = packs
            .iter()
            .copied()
            .rev()
            .filter(|pack| vector.dominates(&pack.vector) && self.is_sound(pack));
        parents.min_by_key(|pack| vector.events_beyond(&pack.vector))
    }

    /// Returns `None` if no key is current.
    pub(super) fn upload_after(&self, parent: Option<&Pack>, id: PackId, replaces: Vec<PackId>) -> Option<Upload> {
        let needs_report = |health| !matches!(health, Health::Sound | Health::LacksValues | Health::Lost);
        let stays = |pack: &&Pack| needs_report(pack.health) && !replaces.contains(&pack.id);
        Some(Upload {
            id,
            key: self.current.as_ref()?.0.clone(),
            parent_hash: parent.map(|pack| pack.hash).unwrap_or_default(),
            parent: parent.map(|pack| pack.id),
            since: parent.map(|pack| Arc::clone(&pack.vector)).unwrap_or_default(),
            reports: self.packs.iter().filter(stays).map(|pack| pack.id).collect(),
            recent: Vec::new(),
            lost_values: 0,
            replaces,
        })
    }
}

/// Iterates over the newest packs, as far as they have at most `bytes_max` together.
fn newest_within<'a>(packs: &'a [&'a Pack], bytes_max: u64) -> impl Iterator<Item = &'a &'a Pack> {
    let mut bytes = 0_u64;
    packs.iter().rev().take_while(move |pack| {
        bytes = bytes.saturating_add(pack.text_length);
        bytes <= bytes_max
    })
}

fn total_length<'a>(packs: impl IntoIterator<Item = &'a Pack>) -> u64 {
    packs
        .into_iter()
        .fold(0, |sum, pack| sum.saturating_add(pack.text_length))
}
