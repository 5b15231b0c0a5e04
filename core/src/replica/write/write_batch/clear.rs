//! Plans the events that clear the keys of a store, one key after the other.

use alloc::vec::Vec;

use super::{Plan, PlannedEvent, Writer, row_delete};
use crate::{
    causality::{END_EXPIRY, Entry, Key, Kind},
    limits::{REMOVES_MAX, TXN_EVENTS_MAX},
    rows::RowKey,
    store::Store,
};

/// Ends the counts of other replicas, as a delete does.
#[derive(Debug, Default)]
pub(in crate::replica) struct Clearing {
    /// The last row with subtotals, and those of its fields whose counts are ended.
    counted: Option<(RowKey, Vec<Key>)>,
}

impl Clearing {
    /// Adds the events for a key, as far as the transaction has room. Returns whether it had.
    pub(in crate::replica) fn add(&mut self, key: &Key, store: &Store, writer: &Writer<'_>, plan: &mut Plan) -> bool {
        let row = key.contains("\0+").then(|| RowKey::of(key)).flatten();
        if let Some(row) = row.filter(|row| row.counting_author(key).is_some())
            && self.keeps_subtotal(&row, key, store, writer, plan)
        {
            return true;
        }
        let mut seen = Vec::new();
        for entry in store.live_siblings(key).filter(|entry| writer.could_see(&entry.dot)) {
            let subtotal = (entry.kind == Kind::Counter).then(|| Entry::from(entry.clone()));
            match subtotal.filter(Entry::is_subtotal) {
                Some(subtotal) if !writer.has_written(&entry.dot) && plan.events.len() + 1 < TXN_EVENTS_MAX => {
                    plan.events.push_back(PlannedEvent::Put(subtotal.to_end()));
                }
                // An earlier end stays, because its subtotal may have been continued.
                _ if entry.expires == Some(END_EXPIRY) => {}
                _ => seen.push(entry.dot),
            }
        }
        // The siblings that do not fit into this transaction begin the next one.
        let room = (TXN_EVENTS_MAX - plan.events.len()) * REMOVES_MAX;
        plan.delete(&seen[..seen.len().min(room)]);
        seen.len() <= room
    }

    fn keeps_subtotal(&mut self, row: &RowKey, key: &str, store: &Store, writer: &Writer<'_>, plan: &mut Plan) -> bool {
        if self.counted.as_ref().is_none_or(|(last, _)| last != row) {
            let mut ends = row_delete::ends_of_row(store, row, writer);
            if plan.events.len() + ends.len() >= TXN_EVENTS_MAX {
                ends.clear();
            }
            let fields = ends.iter().filter_map(|entry| row.field_of(&entry.key));
            self.counted = Some((row.clone(), fields.map(Key::from).collect()));
            plan.events.extend(ends.into_iter().map(PlannedEvent::Put));
        }
        let mut fields = self.counted.iter().flat_map(|(_, fields)| fields);
        fields.any(|field| Some(field.as_str()) == row.field_of(key))
    }
}
