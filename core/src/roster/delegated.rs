//! The roster of a device in an account: it is given its keys, and a lock-out takes them away.

use alloc::{sync::Arc, vec, vec::Vec};

use super::{MemberError, Roster, RosterOutput};
use crate::{
    account::Note,
    membership::{Authority, Delegation, Edit, KeySource, Member, Operation, PackHash, Role, keys::device_seed},
    time::Timestamp,
};

/// The most bytes of notes that a device keeps beside the log: those of nine full logs.
const LOST_NOTES_BYTES_MAX: usize = 2 * 1024 * 1024;

/// No note with an entry is shorter. Of the shorter notes, a device keeps only sentinels. Otherwise
/// a thief could write so many tiny notes that no room is left for the real entries.
const ENTRY_NOTE_BYTES_MIN: usize = 256;

/// How far a generation may be ahead of the relay's time although no clock is wrong. Each rekey
/// within one second adds a second, and a device knows the relay's time only to a few seconds.
const GENERATION_LEAD_SECONDS_MAX: u64 = 60;

impl Roster {
    /// Takes further keys of this member, after its account has signed in again.
    pub fn use_delegation(&mut self, given: &Delegation, now: Timestamp) {
        let KeySource::Delegation(delegation) = &mut self.membership.source else {
            return;
        };
        let before = delegation.clone();
        delegation.merge(given);
        if *delegation == before {
            return;
        }
        self.keys.merge(delegation);
        self.record.delegation = Some(delegation.clone());
        self.follow_log();
        self.update_access(now);
        self.store();
        self.announce(&Arc::clone(&self.log), None, now);
        self.outputs.push_back(RosterOutput::Changed);
    }

    /// If this device is signed out, tries to derive the keys of the member's last rekey from the
    /// authority. A lock-out needs them to list the packs in the mailboxes. The account may not
    /// have given them to this device, if a concurrent lock-out has chosen that generation.
    pub fn use_authority(&mut self, authority: &Authority, now: Timestamp) {
        let Some(rekey) = self.record.rekey.clone().filter(|_| self.is_signed_out()) else {
            return;
        };
        let generation = rekey.generation();
        // A lock-out derives the device seed from the account. But a device that still has the
        // secret of an adopted member can rekey, too, and derives it from the member's seed. The
        // public keys in the rekey show which of the two is right.
        for seed in [
            authority.device_seed(generation),
            device_seed(&authority.member, generation),
        ] {
            let mut keys = self.keys.clone();
            let mut delegation = keys.delegation().clone();
            delegation.add_seed(generation, seed);
            keys.merge(&delegation);
            if keys.after(&rekey).is_some() && generation <= authority.generation {
                self.use_delegation(&delegation, now);
            }
        }
    }

    /// Returns whether this is the own store of an account.
    pub fn is_account(&self) -> bool {
        self.keys.delegation().is_of_account()
    }

    /// Returns whether the member has newer keys than this device.
    pub fn is_signed_out(&self) -> bool {
        self.last_generation() != self.keys.generation()
    }

    /// Returns the member's last rekey.
    pub fn last_rekey(&self) -> Option<&Arc<Operation>> {
        self.record.rekey.as_ref()
    }

    /// Returns the generation for a rekey now. `random` keeps two devices from choosing the same,
    /// and the clock lets the later choice win.
    ///
    /// A lock-out gives all members of an account the same generation, so the result also exceeds
    /// `others`, the generations in their entries. Those dated in the future are ignored: a thief
    /// could add an entry with the greatest generation, and so make every lock-out fail.
    ///
    /// # Errors
    /// If modified software has used the last generation.
    pub fn next_generation(&self, others: &[u64], random: u32, now: Timestamp) -> Result<u64, MemberError> {
        let others = others.iter().copied().filter(|other| !self.is_from_future(*other, now));
        let last = others.fold(self.last_generation(), u64::max);
        let seconds = self.earliest_seconds(now).max((last >> 32) + 1);
        let high = seconds.checked_mul(1 << 32).ok_or(MemberError::Overruled)?;
        Ok(high | u64::from(random))
    }

    /// Returns the notes that a rekey has dropped from the log, or that a relay has and the log has
    /// no room for.
    pub fn lost_notes(&self) -> &[Vec<u8>] {
        &self.record.lost_notes
    }

    /// Keeps a note of an account that its log lacks.
    pub fn keep_note(&mut self, note: &[u8]) {
        self.keep_lost_notes([note].into_iter());
        self.store();
    }

    /// Forgets a lost note, because it was written again or is forged. The next record stores that.
    pub fn forget_lost_note(&mut self, note: &[u8]) {
        self.record.lost_notes.retain(|lost| lost != note);
        if self.record.lost_notes.is_empty() {
            self.store();
            self.outputs.push_back(RosterOutput::Changed);
        }
    }

    /// Keeps the notes in a relay's policies that the log of an account has not taken. Otherwise a
    /// thief could fill this log, and so hide the stores in a relay's from a lock-out.
    pub(super) fn keep_refused_notes(&mut self, offered: &[Arc<Operation>]) {
        let (log, before) = (Arc::clone(&self.log), self.record.lost_notes.len());
        let refused = offered
            .iter()
            .filter(|policy| log.is_account() && !log.contains(&policy.id));
        for policy in refused.filter_map(|policy| log.open_owners_policy(policy)) {
            self.keep_lost_notes(policy.table().notes());
        }
        if self.record.lost_notes.len() > before {
            self.store();
            self.outputs.push_back(RosterOutput::Changed);
        }
    }

    /// Keeps those notes of an account that its log lacks.
    pub(super) fn keep_lost_notes<'a>(&mut self, notes: impl Iterator<Item = &'a [u8]>) {
        if !self.is_account() {
            return;
        }
        let is_kept = |note: &[u8]| self.log.has_note(note) || self.lost_notes().iter().any(|lost| lost == note);
        let mut lost: Vec<_> = notes.filter(|note| !is_kept(note)).collect();
        if lost.is_empty() {
            return;
        }
        let later = self.keys.delegation().later.iter().map(|(generation, _)| *generation);
        let all_keys = later.chain([0]).filter_map(|generation| self.keys.at(generation));
        let sentinels: Vec<_> = all_keys.map(|keys| Note::sentinel(&keys)).collect();
        lost.retain(|note| note.len() >= ENTRY_NOTE_BYTES_MIN || sentinels.iter().any(|sentinel| sentinel == note));
        let mut bytes: usize = self.lost_notes().iter().map(Vec::len).sum();
        for note in lost {
            bytes += note.len();
            self.record
                .lost_notes
                .extend((bytes <= LOST_NOTES_BYTES_MAX).then(|| note.into()));
        }
    }

    /// Returns the operations of a lock-out. There are none if it is done already.
    pub(super) fn lock_out(
        &self,
        authority: &Authority,
        packs: &[PackHash],
        now: Timestamp,
    ) -> Result<Vec<Arc<Operation>>, MemberError> {
        let keys = self.keys.with_authority(authority).ok_or(MemberError::NeedsRoot)?;
        let next = keys.at(authority.generation).ok_or(MemberError::NeedsRoot)?;
        if self.last_generation() > authority.generation {
            return Err(match self.is_from_future(self.last_generation(), now) {
                true => MemberError::KeysFromFuture,
                false => MemberError::LaterKeys,
            });
        }
        match self.log.member(&keys.identity()) {
            Some(me) if me.generation() == authority.generation => Ok(Vec::new()),
            Some(me) => {
                // A thief can invite a second member of its own and let it leave, so that it looks
                // harmless. A later rekey of that member voids the leave, and its role returns. So
                // an admin removes all members that have left. Only the owner can remove admins.
                let is_owner = me.identity == self.log.owner();
                let is_hidden = |other: &&Member| {
                    other.role.is_none() && other.identity != me.identity && (is_owner || other.granted < Role::Admin)
                };
                let hidden = Vec::from_iter(self.log.members().iter().filter(is_hidden).map(|other| other.identity));
                let shut_out_thief = |edit: &mut Edit<'_>| match hidden.is_empty() {
                    // The thief also has the links that other admins have sent to the device.
                    true => edit.close_shared_links(None),
                    false => edit.remove(&hidden, false),
                };
                let mut operations = self.rekey_to(&next, me, &shut_out_thief, packs, now)?;
                // The rekey also voids this member's own leaves, so the new key signs them again.
                if me.role.is_none() {
                    operations.extend(self.leaves(&next, me));
                }
                Ok(operations)
            }
            // No log stores the rekey of a removed member. It is offered with the next join.
            None => Ok(vec![
                next.rekey(false, &[], self.log.store()).ok_or(MemberError::NeedsRoot)?,
            ]),
        }
    }

    /// Makes a lock-out, given the result of [`Self::lock_out`].
    pub(super) fn decide_lock_out(
        &mut self,
        authority: &Authority,
        operations: &[Arc<Operation>],
        now: Timestamp,
    ) -> Result<(), MemberError> {
        let mut delegation = self.keys.delegation().clone();
        delegation.add_seed(authority.generation, authority.device_seed(authority.generation));
        let is_logged = self.log.member(&self.keys.identity()).is_some();
        if !is_logged {
            delegation.rekey = operations.first().cloned();
        }
        // First, so that this device is never signed out by its own rekey.
        self.use_delegation(&delegation, now);
        if is_logged {
            self.decide(operations, now)
        } else {
            Ok(())
        }
    }

    fn is_from_future(&self, generation: u64, now: Timestamp) -> bool {
        generation >> 32 > self.latest_seconds(now).saturating_add(GENERATION_LEAD_SECONDS_MAX)
    }

    fn last_generation(&self) -> u64 {
        self.last_rekey().map_or(0, |rekey| rekey.generation())
    }
}
