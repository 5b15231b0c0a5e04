//! Merge events, which limit the number of siblings of a key.
//!
//! Concurrent writes of many replicas leave many siblings, which stay until a later write
//! supersedes them. They are never dropped silently. When a key has had too many siblings for some
//! seconds, a replica writes a *merge event*: a delete that names exactly the surplus siblings
//! (PROTOCOL.md, section 1). It is an ordinary event, so all replicas drop the same siblings, and
//! concurrent writes are not affected. Siblings with equal values are dropped first, then those of
//! the lowest rank. Callers are notified on each replica that has held the surplus.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    causality::{Key, Kind, Succession, distinct},
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    replica::{Event, Output, Replica, write::pending_command::CommandKind},
    rows::{self, Part, Place, RowKey},
    store::Scan,
    time::Timestamp,
};

/// How long a key has too many siblings before a merge event is written. A random delay of up to
/// the same length is added, so that mostly only one replica writes the event and the others
/// receive it in time. Two merge events do no harm.
const MERGE_DELAY: Duration = Duration::from_secs(5);

/// How many keys are merged in one turn.
const KEYS_PER_TURN: usize = 16;

/// How many keys are scheduled at most. Others are noticed again at their next write.
const KEYS_MAX: usize = 65_536;

/// The keys with too many siblings, by the time at which they are merged.
#[derive(Debug, Default)]
pub(in crate::replica) struct CrowdedKeys {
    due: OrderedSet<(Timestamp, Key)>,
    /// For each key, how many of its different values were above the limit when it last changed.
    keys: OrderedMap<Key, usize>,
}

impl CrowdedKeys {
    fn insert(&mut self, key: Key, excess: usize, at: Timestamp) {
        if self.keys.len() < KEYS_MAX && self.keys.insert(key.clone(), excess).is_none() {
            self.due.insert((at, key));
        }
    }

    /// Returns when the next key is due.
    pub(in crate::replica) fn next_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, _)| *at)
    }

    fn pop_due(&mut self, now: Timestamp) -> Option<(Key, usize)> {
        self.next_due().filter(|at| *at <= now)?;
        let (_, key) = self.due.pop_first()?;
        self.keys.remove_entry(&key)
    }
}

impl Replica {
    /// Schedules the keys that have too many siblings after the latest step.
    pub(in crate::replica) fn schedule_crowded(&mut self, now: Timestamp) {
        for key in self.store.take_crowded() {
            let jitter_max = MERGE_DELAY.as_millis() as u64;
            let at = now + MERGE_DELAY + Duration::from_millis(self.random.below(jitter_max));
            let excess = self.distinct_values(&key).saturating_sub(self.values_max(&key));
            self.upkeep.crowded.insert(key, excess, at);
        }
    }

    /// Writes merge events for the keys that are due and still have too many siblings.
    pub(in crate::replica) fn merge_crowded(&mut self, now: Timestamp) {
        for _ in 0..KEYS_PER_TURN {
            let Some((key, excess)) = self.upkeep.crowded.pop_due(now) else {
                return;
            };
            let (surplus, mut values) = self.surplus(&key);
            if !surplus.is_empty() && self.check_writable().is_err() {
                // The merge event of a writer will drop them.
                self.upkeep.crowded.insert(key, excess, now + MERGE_DELAY);
                continue;
            }
            if surplus.is_empty() && self.distinct_values(&key) >= self.values_max(&key) {
                // No write has resolved the conflict, so another replica's merge event came first.
                values = excess;
            }
            if values > 0 {
                let key = key.clone();
                self.outputs
                    .push_back(Output::Emit(Event::SiblingsDropped { key, values }));
            }
            if !surplus.is_empty() {
                self.queue_own_command(CommandKind::Remove(surplus));
            }
        }
    }

    /// Returns the siblings above the limit, and how many of them have a value that no remaining
    /// sibling has.
    fn surplus(&self, key: &Key) -> (Vec<Dot>, usize) {
        // Counters do not count as siblings: together they form one value.
        let siblings = self.store.siblings(key).filter(|entry| entry.kind != Kind::Counter);
        let siblings: Vec<_> = siblings.map(|entry| (entry.dot, entry.value)).collect();
        if siblings.len() <= self.config.siblings_max {
            return (Vec::new(), 0);
        }
        let different = match RowKey::of(key).filter(|_| siblings.iter().any(|(_, value)| value.is_hollow())) {
            Some(row) => {
                let mut folded = rows::live_entries(&self.store, &row);
                rows::fold(&mut folded);
                folded.retain(|entry| {
                    entry.key == *key && entry.kind != Kind::Counter && !self.store.is_expired(entry.expires)
                });
                rows::distinct_origins(&folded)
            }
            None => distinct(siblings.iter().map(|(_, value)| *value)),
        };
        let kept = &different[..different.len().min(self.values_max(key))];
        let surplus = siblings
            .iter()
            .enumerate()
            .filter(|(at, _)| kept.binary_search(at).is_err());
        (
            surplus.map(|(_, (dot, _))| *dot).collect(),
            different.len() - kept.len(),
        )
    }

    /// Returns how many different values a key keeps.
    fn values_max(&self, key: &Key) -> usize {
        // Different heads and successors hold different fields, and subtotals are no conflict.
        let keeps_all =
            RowKey::of(key).is_some_and(|row| matches!(row.place(key), Place::Head | Place::Field(_, Part::Subtotal)));
        if keeps_all || Succession::of(key).is_some() {
            usize::MAX
        } else {
            self.config.values_max.max(1)
        }
    }

    fn distinct_values(&self, key: &str) -> usize {
        let scan = Scan {
            gte: Some(key),
            lte: Some(key),
            ..Scan::default()
        };
        self.store.scan(&scan).next().map_or(0, |(_, _, siblings, _)| siblings)
    }
}
