//! The random commands of a schedule: writes of keys, counters and rows, with expiry and undo.

use alloc::{format, string::String, vec::Vec};
use core::time::Duration;

use super::{
    oracle::Failure,
    world::{World, trace},
};
use crate::{
    replica::{
        Command, CommandId, FieldChange, FieldOperation, Input, Key, NewRow, Operation, RowAction, Seen, Value, Write,
        WriteBatch,
    },
    rows::{RowKey, cbor},
};

impl World<'_> {
    pub(super) fn write(&mut self, at: usize) -> Result<(), Failure> {
        let command = if self.random.chance(2) {
            trace!(self, Some(at), "is asked to clear");
            Command::Clear
        } else {
            Command::Write(self.batch(at).into())
        };
        let id = CommandId(self.step as u64);
        let input = if self.random.chance(50) {
            self.stats.requests += 1;
            self.nodes[at].client.request(id, command)
        } else {
            Input::Command { id, command }
        };
        self.feed(at, input)
    }

    fn batch(&mut self, at: usize) -> WriteBatch {
        let operations = if self.random.chance(8)
            && let Some(record) = self.nodes[at].commands.undo_record(self.random.pick(&[0, 0, 0, 1, 2]))
        {
            Vec::from([Operation::Undo([record].into())])
        } else {
            (0..self.random.pick(&[1, 1, 1, 2, 5]))
                .map(|_| self.operation(at))
                .collect()
        };
        trace!(
            self,
            Some(at),
            "is asked to {}",
            Vec::from_iter(operations.iter().map(describe)).join(", ")
        );
        let mut batch = WriteBatch {
            operations,
            is_atomic: self.random.chance(70),
            is_undoable: self.random.chance(80),
            may_prune: true,
            ..WriteBatch::default()
        };
        let node = &self.nodes[at];
        for evicted in batch.evicted_values(node.replica.store()) {
            batch
                .values
                .extend(node.disk.read(&evicted).map(|value| (evicted.dot, value)));
        }
        batch
    }

    fn operation(&mut self, at: usize) -> Operation {
        let operation = match self.random.chance(self.profile.rows_percent) {
            true => self.row_write(),
            false => Operation::Key(self.key_write(at)),
        };
        let can_expire = matches!(
            operation,
            Operation::Key(Write::Put { .. }) | Operation::Row(_, RowAction::Insert(_))
        );
        if can_expire && self.random.chance(self.profile.expiry_percent) {
            let ttl = Duration::from_millis(self.random.pick(&[1, 500, 20_000, 3_600_000]));
            return Operation::Expiring(ttl, operation.into());
        }
        operation
    }

    fn key_write(&mut self, at: usize) -> Write {
        let index = self.random.below(self.profile.keys);
        let key = Key::from(format!("key {index}"));
        let present = self.nodes[at].replica.siblings(&key).context;
        // The first key is mostly a counter. It is deleted more often than overwritten, because a
        // plain value would end the counting.
        let is_counter = index == 0;
        if is_counter && self.random.chance(70) {
            self.stats.additions += 1;
            self.stats.additions_shared += u64::from(present.dots().len() > 1);
            let amount = self.random.below(9) as i64 - 3;
            return Write::Add { key, amount };
        }
        let stale = self.nodes[at].stale_context.clone();
        let stale = stale.filter(|(stale, _)| *stale == key && self.random.chance(50));
        let context = stale.map(|(_, context)| context);
        self.stats.stale_contexts += u64::from(context.is_some());
        if self.random.chance(20) {
            self.stats.siblings += u64::from(present.dots().len() > 1);
            self.nodes[at].stale_context = Some((key.clone(), present));
        }
        if self.random.chance(if is_counter { 80 } else { 30 }) {
            return Write::Delete { key, context };
        }
        let value = self.value();
        Write::Put { key, value, context }
    }

    fn row_write(&mut self) -> Operation {
        self.stats.row_writes += 1;
        let row = RowKey::new("cards", self.random.pick(&["a", "a", "b"])).expect("valid names");
        // No two titles are equal. A long one can be evicted, and has no room in a head.
        let title = format!("{:016x}", self.random.next_u64()).repeat(self.random.pick(&[1, 4, 20]));
        let title = cbor::encode_text(&title);
        let mut tags = Vec::new();
        cbor::write_head(cbor::ARRAY, 1, &mut tags);
        tags.extend(cbor::encode_text(self.random.pick(&["red", "blue"])));
        let change = |field: &str, operation| {
            Vec::from([FieldChange {
                field: field.into(),
                operation,
                default: None,
                base: None,
                seen: Seen::default(),
            }])
        };
        let action = match self.random.below(12) {
            0..3 => RowAction::Insert(NewRow::if_missing(
                cbor::encode_map(&[(&cbor::encode_text("title"), &title)]).into(),
            )),
            3..7 => RowAction::Update(change("title", FieldOperation::Set(title.into()))),
            7 => RowAction::Upsert(change("title", FieldOperation::Set(title.into()))),
            8 => RowAction::Update(change("likes", FieldOperation::Increment(1))),
            9 => RowAction::Update(change("tags", FieldOperation::Add(tags.into()))),
            10 => RowAction::Update(change("tags", FieldOperation::Remove(tags.into()))),
            _ => RowAction::Delete(None),
        };
        Operation::Row(row, action)
    }

    pub(super) fn value(&mut self) -> Value {
        // One bit of randomness makes equal values at several replicas likely. Eight bytes are too
        // short to be evicted.
        let bits = self.random.pick(&[64, 64, 64, 1]);
        let number = self.random.next_u64() & (u64::MAX >> (64 - bits));
        let mut value = number.to_le_bytes().to_vec();
        value.resize(self.random.pick(&[8, 60, 60, 200]), 7);
        if self.random.chance(self.profile.large_percent) {
            self.stats.large_values += 1;
            value.resize(33_000 + self.random.below(100_000), 7);
        }
        Value::from(value)
    }
}

fn describe(operation: &Operation) -> String {
    let suffix = |has_context| if has_context { " with a stale context" } else { "" };
    match operation {
        Operation::Key(Write::Put { key, value, context }) => {
            format!("put {key:?} ({} bytes){}", value.len(), suffix(context.is_some()))
        }
        Operation::Key(Write::Delete { key, context }) => format!("delete {key:?}{}", suffix(context.is_some())),
        Operation::Key(Write::Add { key, amount }) => format!("add {amount} to {key:?}"),
        Operation::Row(row, RowAction::Insert(_)) => format!("insert row {}", row.id()),
        Operation::Row(row, RowAction::Update(changes)) => {
            format!("update the {} of row {}", changes[0].field, row.id())
        }
        Operation::Row(row, RowAction::Upsert(_)) => format!("upsert row {}", row.id()),
        Operation::Row(row, RowAction::Append(_)) => format!("edit a document of row {}", row.id()),
        Operation::Row(row, RowAction::Delete(_)) => format!("delete row {}", row.id()),
        Operation::Expiring(ttl, operation) => format!("{} for {ttl:?}", describe(operation)),
        Operation::Undo(_) => "undo".into(),
        Operation::Prune(row) => format!("prune row {}", row.id()),
        Operation::Rewrite(key, ..) | Operation::RewritePart(key, ..) => format!("restore {key:?}"),
    }
}
