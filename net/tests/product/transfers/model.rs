//! The transactions of a schedule, and the states that they allow.

use std::collections::{BTreeMap, BTreeSet};

use gossipstore_core::{
    causality::{ContentId, Key, StoredValue, Value},
    replica::{Replica, Scan, Write},
};

/// Each transaction also writes a marker, which shows whether a store has it.
#[derive(Default)]
pub(super) struct Model(Vec<Transaction>);

struct Transaction {
    /// The transactions that its writer had.
    causes: BTreeSet<usize>,
    /// `None` deletes the key.
    writes: Vec<(Key, Option<ContentId>)>,
}

impl Model {
    /// Notes a transaction on a replica, and returns its writes. Each key has only one writer.
    pub(super) fn add(&mut self, replica: &Replica, mut writes: BTreeMap<Key, Option<Value>>) -> Vec<Write> {
        writes.insert(marker(self.0.len()).into(), Some([1].into()));
        let id = |value: &Value| StoredValue::from(value.clone()).content_id();
        self.0.push(Transaction {
            causes: self.visible(replica),
            writes: writes
                .iter()
                .map(|(key, value)| (key.clone(), value.as_ref().map(id)))
                .collect(),
        });
        let write = |(key, value)| match value {
            Some(value) => Write::Put {
                key,
                value,
                context: None,
            },
            None => Write::Delete { key, context: None },
        };
        writes.into_iter().map(write).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn visible(&self, replica: &Replica) -> BTreeSet<usize> {
        (0..self.len())
            .filter(|number| replica.get(&marker(*number)).is_some())
            .collect()
    }

    /// Checks that a replica shows whole transactions, each with its causes.
    pub(super) fn check(&self, replica: &Replica) -> Result<(), String> {
        let visible = self.visible(replica);
        if let Some(number) = visible
            .iter()
            .find(|number| !self.0[**number].causes.is_subset(&visible))
        {
            return Err(format!("transaction {number} is visible without a cause"));
        }
        let mut expected = BTreeMap::new();
        expected.extend(visible.iter().flat_map(|number| self.0[*number].writes.iter().cloned()));
        expected.retain(|_, value| value.is_some());
        let entries = replica.store().entries(&Scan::default());
        match entries
            .map(|entry| (entry.key.into(), Some(entry.value.content_id())))
            .eq(expected)
        {
            true => Ok(()),
            false => Err(format!("the keys are not those of the transactions {visible:?}")),
        }
    }
}

fn marker(number: usize) -> String {
    format!("marker/{number}")
}
