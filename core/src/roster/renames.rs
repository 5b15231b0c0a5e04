//! Limits how often others change their names. Each change makes every device store its log.

use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;

use crate::{
    membership::{Identity, Log, Operation},
    time::Timestamp,
};

/// A member's further names in one period are left out. A later exchange of logs brings the last.
const RENAMES_MAX: usize = 20;
const PERIOD: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Renames {
    /// The member of each new name since the period began.
    members: Vec<Identity>,
    period_ends_at: Timestamp,
}

impl Renames {
    /// Returns the operations that are within the limit.
    pub(super) fn allowed(&mut self, operations: &[Arc<Operation>], now: Timestamp) -> Vec<Arc<Operation>> {
        if now >= self.period_ends_at || now + PERIOD < self.period_ends_at {
            self.members.clear();
            self.period_ends_at = now + PERIOD;
        }
        let is_allowed = |operation: &&Arc<Operation>| {
            let member = &operation.draft.member;
            !operation.is_name()
                || self
                    .members
                    .get(self.members.partition_point(|other| other < member) + RENAMES_MAX - 1)
                    != Some(member)
        };
        operations.iter().filter(is_allowed).cloned().collect()
    }

    /// Counts the names that a merge has changed, except the own.
    pub(super) fn count(&mut self, before: &Log, after: &Log, me: Identity) {
        for name in after.members().iter().filter_map(|member| member.name.as_ref()) {
            let member = name.draft.member;
            if member != me && !before.contains(&name.id) {
                self.members
                    .insert(self.members.partition_point(|other| *other < member), member);
            }
        }
    }
}
