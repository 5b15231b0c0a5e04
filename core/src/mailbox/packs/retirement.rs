//! Retired keys: those that may have encrypted dead data (PROTOCOL.md, "Dead data"). No later key
//! pack has them, and a snapshot under a new key replaces their packs.
//!
//! A key tells by its last bytes, its *stamp*, when it was made:
//!
//! ```text
//! stamp = hash of the cutoffs in the log (3), day since 1970 (2), deaths in the store (3)
//! ```

use alloc::vec::Vec;

use super::{Pack, PackId, Packs, Upload};
use crate::{
    mailbox::{KeyId, key_pack::PackKey},
    membership::{Log, LoggedInvitation},
    replica::Replica,
    store::Store,
    time::Timestamp,
};

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// For how many days a key may hide dead data from the holder of a lasting link. Each end costs a
/// snapshot.
const KEY_DAYS: u16 = 7;

/// With so many key packs, no further one stays for its retired keys: members read only the newest
/// 16. That takes as many cutoffs without one finished snapshot.
const KEY_PACKS_MAX: usize = 12;

/// The facts by which a writer retires keys. By default it retires none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retirement {
    /// `None` if the log has no cutoff.
    cutoffs: Option<[u8; 3]>,
    day: u16,
    deaths: u64,
    /// Whether an invitation works for longer than a key.
    has_lasting_link: bool,
    /// See [`Replica::is_behind_cutoff`].
    is_behind: bool,
}

impl Retirement {
    /// Takes the facts of a device, at a time in seconds since 1970.
    pub fn of(log: &Log, replica: &Replica, now: u64) -> Self {
        let mut hasher = blake3::Hasher::new();
        for cutoff in log.cutoffs() {
            hasher.update(&cutoff.admin).update(&cutoff.time.to_le_bytes());
        }
        let is_lasting =
            |invitation: &LoggedInvitation| invitation.is_usable(now + u64::from(KEY_DAYS + 1) * DAY_SECONDS);
        Self {
            cutoffs: hasher
                .finalize()
                .as_bytes()
                .first_chunk()
                .copied()
                .filter(|_| hasher.count() > 0),
            day: (now / DAY_SECONDS) as u16,
            deaths: replica.store().deaths(),
            has_lasting_link: log.invitations().iter().any(is_lasting),
            is_behind: replica.is_behind_cutoff(Timestamp(now.saturating_mul(1_000))),
        }
    }

    /// Returns the stamp for a new key, or `None` if nothing could retire it yet.
    pub(super) fn stamp(&self) -> Option<[u8; 8]> {
        let [a, b, c] = self.cutoffs.unwrap_or_default();
        let [d, e] = self.day.to_le_bytes();
        let [f, g, h, ..] = self.deaths.to_le_bytes();
        (self.cutoffs.is_some() || self.has_lasting_link).then_some([a, b, c, d, e, f, g, h])
    }

    /// Returns whether a key is retired. One without a stamp ends with random bytes, and so is as
    /// soon as any can be.
    pub(super) fn retires(&self, key: &PackKey) -> bool {
        let [.., a, b, c, d, e, f, g, h] = *key.0;
        let is_old = self.day.abs_diff(u16::from_le_bytes([d, e])) >= KEY_DAYS;
        let has_deaths = self.deaths > 0 && self.deaths.to_le_bytes()[..3] != [f, g, h];
        self.cutoffs.is_some_and(|cutoffs| cutoffs != [a, b, c]) || self.has_lasting_link && is_old && has_deaths
    }
}

impl Packs {
    /// Sets the facts for [`Self::choose_key`], [`Self::rotate`] and the plans.
    pub fn set_retirement(&mut self, retirement: Retirement) {
        self.retirement = retirement;
    }

    /// Plans the pack that takes the place of those under retired keys, if this member can replace
    /// any. Call [`Self::update_replaced`] before it is listed. The store must have all values of
    /// the packs.
    pub fn plan_retirement(&self, id: PackId, store: &Store) -> Option<Upload> {
        if self.retirement.is_behind || !self.has_retired_packs() {
            return None;
        }
        let pinned = self.pinned(store.vector());
        let is_retired = |pack: &&Pack| {
            self.lineage(Some(pack.id))
                .any(|pack| self.retirement.retires(&pack.key))
        };
        let (retired, others): (Vec<_>, Vec<_>) = self.packs.iter().partition(is_retired);
        // The relay keeps a pack that a void one builds on, so those have to be replaced first.
        let is_due = retired.iter().any(|pack| !pinned.contains(&pack.id))
            && (self.awaited.is_some() || self.void.iter().all(|id| pinned.contains(id)));
        is_due.then(|| self.upload_after(self.nearest(&others, store.vector()), id, Vec::new()))?
    }

    /// Returns whether a merge could put dead data under the current key.
    pub(super) fn awaits_receipt(&self) -> bool {
        self.retirement.is_behind && self.has_retired_packs()
    }

    /// Returns the keys that a new key pack must not have.
    ///
    /// Stranded packs and their ancestors may stay for good. Without their keys, no newcomer could
    /// ever finish its first sync.
    pub(super) fn withheld_keys(&self) -> Vec<KeyId> {
        let opened = self.key_packs.iter().filter(|listed| listed.key.is_some());
        if opened.count() >= KEY_PACKS_MAX {
            return Vec::new();
        }
        let stranded = self.stranded(&self.vector);
        let ancestors = stranded.iter().flat_map(|pack| self.lineage(pack.parent));
        let needed = Vec::from_iter(
            ancestors
                .map(|pack| pack.key.id())
                .chain(stranded.iter().map(|pack| pack.key)),
        );
        let retired = self.keys.iter().filter(|(_, key)| self.retirement.retires(key));
        retired.map(|(id, _)| *id).filter(|id| !needed.contains(id)).collect()
    }

    /// Returns whether any pack is under a retired key.
    pub fn has_retired_packs(&self) -> bool {
        self.packs.iter().any(|pack| self.retirement.retires(&pack.key))
    }
}
