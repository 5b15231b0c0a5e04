//! The roster of a device in an account: it is given its keys, and a lock-out takes them away.

use alloc::{sync::Arc, vec, vec::Vec};

use super::{MemberError, Roster, RosterOutput};
use crate::{
    account::Note,
    membership::{Authority, Delegation, KeySource, Log, Operation, PackHash, Role, keys::device_seed},
    mutation::Mutation,
    time::Timestamp,
};

/// The most lost notes that a device keeps: the entries in the sheets that one key has room for.
const LOST_NOTES_MAX: usize = 8_192;

/// No note with an entry is shorter. A thief could sign more short ones than a device keeps.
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

    /// Takes the keys that the log names, so that a lock-out can read the mailboxes. Another
    /// lock-out may have chosen a generation that this device has never heard of.
    pub fn use_authority(&mut self, authority: &Authority, now: Timestamp) {
        let Some(rekey) = self.record.rekey.clone().filter(|_| self.is_signed_out()) else {
            return;
        };
        let generation = rekey.generation();
        // The second is for an adopted member, whose former secret is still in use somewhere.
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
    /// The result also exceeds `others`: the generations of the members that will get the same
    /// one. Those from the future are left out, because a thief can list any number.
    ///
    /// # Errors
    /// If modified software has used the last generation.
    pub fn next_generation(&self, others: &[u64], random: u32, now: Timestamp) -> Result<u64, MemberError> {
        let unless = |bug, value| if self.mutated.is(bug) { 0 } else { value };
        let others = others.iter().copied().filter(|other| !self.is_from_future(*other, now));
        let last = others.fold(self.last_generation(), u64::max);
        let seconds = unless(Mutation::GenerationIsCounter, self.earliest_seconds(now)).max((last >> 32) + 1);
        let high = seconds.checked_mul(1 << 32).ok_or(MemberError::Overruled)?;
        Ok(high | unless(Mutation::GenerationNotRandom, random.into()))
    }

    /// Returns the notes that this device has seen, and that a rekey has dropped from the log.
    pub fn lost_notes(&self) -> &[Vec<u8>] {
        &self.record.lost_notes
    }

    /// Forgets lost notes, because they were written again or are forged.
    pub fn forget_lost_notes(&mut self, notes: &[Vec<u8>]) {
        self.update_record(&|record| record.lost_notes.retain(|note| !notes.contains(note)));
    }

    /// Keeps the notes of an account that its log had before and lacks now.
    pub(super) fn keep_lost_notes(&mut self, before: &Log) {
        if !self.keys.delegation().is_of_account() || self.mutated.is(Mutation::NoteNotRepeated) {
            return;
        }
        let mut lost: Vec<_> = before.notes().filter(|note| !self.log.has_note(note)).collect();
        if lost.is_empty() {
            return;
        }
        let later = self.keys.delegation().later.iter().map(|(generation, _)| *generation);
        let all_keys = later.chain([0]).filter_map(|generation| self.keys.at(generation));
        let markers: Vec<_> = all_keys.map(|keys| Note::marker(&keys)).collect();
        lost.retain(|note| note.len() >= ENTRY_NOTE_BYTES_MIN || markers.iter().any(|marker| marker == note));
        let room = LOST_NOTES_MAX.saturating_sub(self.record.lost_notes.len());
        self.record
            .lost_notes
            .extend(lost.into_iter().take(room).map(Vec::from));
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
            Some(me) if me.role.is_some() => self.rekey_to(&next, me, packs, now),
            // The sheets of an admin count even after it has left. A new key takes a leave back.
            Some(me) if me.granted == Role::Admin => {
                Ok([self.rekey_to(&next, me, packs, now)?, self.leaves(&next, me)].concat())
            }
            // No log stores this one. It is offered with the next join.
            _ => Ok(vec![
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
        let me = self.log.member(&self.keys.identity());
        let is_logged = me.is_some_and(|me| me.role.is_some() || me.granted == Role::Admin);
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
