//! The moments at which keys got their values.
//!
//! A reader that scans a range in several steps skips the keys that were added meanwhile. Otherwise
//! a reader that adds keys itself might never reach the end.

use core::cell;

use crate::{
    causality::{Key, is_reserved},
    ordered::OrderedMap,
};

/// A moment in the life of an open store: the number of steps published so far.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Moment(pub u64);

/// Records when plain keys get their values. It records nothing before the first call of
/// [`Self::now`], so that loading a store costs nothing, nor does a store whose keys nobody
/// iterates over.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyAges {
    now: Moment,
    is_enabled: cell::Cell<bool>,
    /// The keys that got their values after the first call of [`Self::now`].
    created_at: OrderedMap<Key, Moment>,
}

impl KeyAges {
    pub(super) fn now(&self) -> Moment {
        self.is_enabled.set(true);
        self.now
    }

    /// Returns the moment since which a key has had a value without interruption, or the default if
    /// that was not recorded.
    pub(super) fn created_at(&self, key: &str) -> Moment {
        if self.created_at.is_empty() {
            return Moment::default();
        }
        self.created_at.get(key).copied().unwrap_or_default()
    }

    /// Records that a key gets its first value with the step under way (`is_created`), or loses its
    /// last.
    pub(super) fn record(&mut self, key: &Key, is_created: bool) {
        if !self.is_enabled.get() || is_reserved(key) {
            return;
        }
        if is_created {
            self.created_at.insert(key.clone(), Moment(self.now.0 + 1));
        } else {
            self.created_at.remove(key);
        }
    }

    /// Moves to the next moment when a step is published.
    pub(super) fn advance(&mut self) {
        self.now.0 += 1;
    }
}
