//! The notifications that a change of a store's state calls for.

use std::ops::BitOr;

/// A part of the state sets these, and the store acts on them when it releases its lock. So no
/// caller of a part can forget a wake-up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[must_use]
pub(crate) struct Effects {
    pub(crate) changes_status: bool,
    pub(crate) wakes_node: bool,
    pub(crate) wakes_driver: bool,
}

impl BitOr for Effects {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self {
            changes_status: self.changes_status | other.changes_status,
            wakes_node: self.wakes_node | other.wakes_node,
            wakes_driver: self.wakes_driver | other.wakes_driver,
        }
    }
}
