//! Limits how often others than admins change the log. Each change makes every device store it.

use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;

use crate::{
    membership::{Body, Identity, Log, Names, Operation, WAITING_MAX},
    time::Timestamp,
};

/// A member's further names and keys in one period are left out. A later exchange brings the last.
const CHANGES_MAX: usize = 20;
const PERIOD: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// The member of each new name and each rekey since the period began, in ascending order. They
    /// count separately, so that a thief's names cannot hold up a rekey.
    changes: [Vec<Identity>; 2],
    /// The merges that have brought only waiting joins or void policies, which former members can
    /// make.
    reports: usize,
    period_ends_at: Timestamp,
}

impl Throttle {
    /// Returns the operations that are within the limit.
    pub(super) fn allowed(&mut self, operations: &[Arc<Operation>], now: Timestamp) -> Vec<Arc<Operation>> {
        if now >= self.period_ends_at || now + PERIOD < self.period_ends_at {
            *self = Self {
                period_ends_at: now + PERIOD,
                ..Self::default()
            };
        }
        let is_allowed = |operation: &&Arc<Operation>| {
            let member = &operation.draft.member;
            kind_of(operation)
                .map(|kind| &self.changes[kind])
                .is_none_or(|changes| {
                    changes.get(changes.partition_point(|other| other < member) + CHANGES_MAX - 1) != Some(member)
                })
        };
        operations.iter().filter(is_allowed).cloned().collect()
    }

    /// Counts a merge, without the own operations. Returns whether it is within the limit.
    pub(super) fn admit(&mut self, before: &Log, after: &Log, me: Identity) -> bool {
        for operation in after.operations() {
            let member = operation.draft.member;
            if let Some(kind) = kind_of(operation).filter(|_| member != me && !before.contains(&operation.id)) {
                let changes = &mut self.changes[kind];
                changes.insert(changes.partition_point(|other| *other < member), member);
            }
        }
        let is_report = before.rights_digest() == after.rights_digest()
            && before.digest(Names::Omitted) != after.digest(Names::Omitted);
        self.reports += usize::from(is_report);
        !is_report || self.reports <= WAITING_MAX
    }
}

fn kind_of(operation: &Operation) -> Option<usize> {
    match operation.draft.body {
        Body::Name(..) => Some(0),
        Body::Rekey(_) => Some(1),
        _ => None,
    }
}
