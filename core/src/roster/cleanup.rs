//! The statements about deleted data: the permission to prune rows, and cutoffs.

use alloc::vec::Vec;

use super::{MemberError, Roster};
use crate::{
    id::MemberId,
    membership::{Cutoff, Role},
    replica::Input,
    time::Timestamp,
};

/// By how much a cutoff may extend an invitation. In a quick series they are a second apart.
const CUTOFF_LEAD_SECONDS_MAX: u64 = 60;

impl Roster {
    /// Returns whether rows may be pruned, or this member could allow it.
    pub fn can_prune(&self) -> bool {
        self.log.allows_pruning() || self.check_admin().is_ok() && !self.is_account()
    }

    /// Allows pruning, if this member can. Returns whether it is allowed. From then on, devices and
    /// relays of earlier versions report that they are outdated.
    pub fn allow_pruning(&mut self, now: Timestamp) -> bool {
        if self.can_prune() && !self.log.allows_pruning() {
            let mut edit = self.edit(now);
            edit.allow_pruning();
            // With a full policy, the rows stay as they are until it is compacted.
            let _ = self
                .sign_policy(edit, &[])
                .and_then(|policy| self.decide(&[policy], now));
        }
        self.log.allows_pruning()
    }

    /// Returns the time for this admin's next cutoff, in seconds since 1970. It is later than that
    /// of each invitation so far.
    ///
    /// # Errors
    /// If this member is no admin.
    pub fn next_cutoff(&self, now: Timestamp) -> Result<u64, MemberError> {
        self.check_admin()?;
        let last = self.log.cutoffs().find(|cutoff| cutoff.admin == self.me().0);
        Ok(self
            .invitation_time(now)
            .max(last.map_or(0, |last| last.time))
            .saturating_add(1))
    }

    /// States a cutoff, after its receipt was written.
    ///
    /// # Errors
    /// If this member is no admin, or the log is full.
    pub fn set_cutoff(&mut self, time: u64, now: Timestamp) -> Result<(), MemberError> {
        self.check_admin()?;
        let mut edit = self.edit(now);
        let admin = self.me().0;
        edit.set_cutoff(Cutoff { admin, time });
        self.decide(&[self.sign_policy(edit, &[])?], now)
    }

    /// Returns the time of the last cutoff, or 0.
    pub(super) fn last_cutoff(&self) -> u64 {
        self.log.cutoffs().map(|cutoff| cutoff.time).max().unwrap_or(0)
    }

    /// Returns the time from which a new invitation lasts: the present, or that of the last cutoff
    /// if that is just after it.
    pub(super) fn invitation_time(&self, now: Timestamp) -> u64 {
        let now = self.earliest_seconds(now);
        self.last_cutoff().clamp(now, now + CUTOFF_LEAD_SECONDS_MAX)
    }

    /// Tells the replica that it may prune, and the cutoffs of the present admins, if that is news.
    pub(super) fn feed_cleanup(&mut self, was_pruning_allowed: bool) {
        if self.log.allows_pruning() && !was_pruning_allowed {
            self.feed(Input::AllowPruning);
        }
        let is_present = |cutoff: &Cutoff| {
            self.log
                .find_member(&cutoff.admin)
                .is_some_and(|admin| admin.role == Some(Role::Admin))
        };
        let present = self.log.cutoffs().filter(is_present);
        let cutoffs = Vec::from_iter(present.map(|cutoff| (MemberId(cutoff.admin), cutoff.time)));
        if cutoffs != self.fed_cutoffs {
            self.fed_cutoffs.clone_from(&cutoffs);
            self.feed(Input::SetCutoffs(cutoffs));
        }
    }
}
