//! A subscriber that reads nothing and applies every reported change of a plain key.

use alloc::collections::BTreeMap;

use crate::{
    causality::is_reserved,
    replica::{Change, Key, Replica, Scan, StoredValue},
};

/// The state of a replica according to its reported changes.
#[derive(Debug)]
pub struct Subscriber {
    /// Per key, the winner and the number of siblings.
    state: BTreeMap<Key, (StoredValue, usize)>,
}

impl Subscriber {
    /// Subscribes to a replica, beginning with its present state.
    pub fn new(replica: &Replica) -> Self {
        let all = Scan::default();
        let items = replica.scan(&all);
        let items = items.map(|item| (item.key.into(), (item.value.clone(), item.siblings)));
        Self { state: items.collect() }
    }

    /// Applies changes. Returns the key of a change that does not follow from the changes before
    /// it, or that changes nothing.
    pub fn apply(&mut self, changes: &[Change]) -> Option<Key> {
        let mut wrong = None;
        for change in changes.iter().filter(|change| !is_reserved(&change.key)) {
            let after = change
                .current
                .as_ref()
                .map(|winner| (winner.value.clone(), change.siblings));
            let before = match after.clone() {
                Some(after) => self.state.insert(change.key.clone(), after),
                None => self.state.remove(&change.key),
            };
            let previous = change.previous.as_ref().map(|winner| &winner.value);
            // The arrival of a missing value is reported like a change, and so is that of a sibling
            // that replaces another one.
            let has_arrived = previous.is_some_and(|value| value.loaded().is_none());
            let is_consistent = before.as_ref().map(|(value, _)| value) == previous
                && (before != after || has_arrived || change.siblings > 1)
                && after.is_some() == (change.siblings > 0);
            if !is_consistent {
                wrong = Some(change.key.clone());
            }
        }
        wrong
    }

    /// Returns whether the replica shows the sum of the changes.
    pub fn agrees_with(&self, replica: &Replica) -> bool {
        let reported = self
            .state
            .iter()
            .map(|(key, (value, siblings))| (key.as_str(), value, *siblings));
        let all = Scan::default();
        let items = replica.scan(&all);
        reported.eq(items.map(|item| (item.key, item.value, item.siblings)))
    }
}
