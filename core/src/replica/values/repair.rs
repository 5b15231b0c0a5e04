//! Repair: finds the values of a backup that a store does not have in memory, and so may miss.

use alloc::vec::Vec;

use crate::{
    causality::{Key, Value, ValueRef},
    id::Dot,
    ordered::OrderedMap,
    replica::Replica,
    store::Scan,
};

/// A slice ends after so many entries, or bytes of values. The caller reads those from the disk.
const ENTRIES_PER_SLICE: usize = 2_000;
const BYTES_PER_SLICE: usize = 4 * 1024 * 1024;

/// A walk over the entries of a backup.
#[derive(Debug, Default)]
pub struct Repair {
    /// The last key that was compared.
    last: Option<Key>,
}

impl Repair {
    /// Returns the next values that are not in memory and that the backup has, both as references
    /// and as bytes. Returns `None` after the last key. Values are compared by their hashes, so the
    /// backup may have them from other events.
    pub fn next_values(
        &mut self,
        replica: &Replica,
        backup: &Replica,
    ) -> Option<(Vec<ValueRef>, OrderedMap<Dot, Value>)> {
        let after = self.last.take();
        let scan = Scan {
            gt: after.as_deref(),
            ..Scan::default()
        };
        let (mut refs, mut values) = (Vec::new(), OrderedMap::new());
        let mut bytes = 0;
        for (count, entry) in backup.store().entries(&scan).enumerate() {
            let is_full = count >= ENTRIES_PER_SLICE || bytes >= BYTES_PER_SLICE;
            if replica.store().is_fully_loaded() || is_full && self.last.as_deref() != Some(entry.key) {
                break;
            }
            self.last = Some(entry.key.into());
            for own in replica.store().siblings(entry.key) {
                if let Some(value_ref) = ValueRef::of(own.dot, own.key, own.value)
                    && let Some(value) = entry.value.loaded().filter(|_| own.value == entry.value)
                    && values.insert(own.dot, Value::clone(value)).is_none()
                {
                    bytes += value.len();
                    refs.push(value_ref);
                }
            }
        }
        self.last.is_some().then_some((refs, values))
    }
}
