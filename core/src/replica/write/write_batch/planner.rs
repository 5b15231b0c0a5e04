//! Applies a write batch to drafts, and turns these into a plan. It works in slices, between which
//! the entries of the store must stay the same.

use alloc::{collections::VecDeque, vec::Vec};

use hashbrown::HashTable;

use super::{
    CommandError, Expected, Kept, Operation, WriteBatch, copies,
    draft::{Draft, Writer},
    history, item_run, key_undo, key_write,
    plan::Plan,
    pruning, rewrite, row_write, undo,
    undo_record::{self, Record, Recorder},
};
use crate::{
    budget::Budget,
    causality::{Key, Value, is_reserved},
    id::{AuthorId, Dot},
    limits::{EXPIRY_MAX, TXN_EVENTS_MAX},
    ordered::{OrderedMap, OrderedSet},
    rows::{self, RowKey, RowVersion},
    store::Store,
    time::{Hlc, Timestamp},
};

/// Plans the transaction of a batch. It changes nothing, so a batch that fails has no effect.
#[derive(Debug)]
pub(in crate::replica) struct Planner {
    batch: WriteBatch,
    /// How many operations are applied to the drafts.
    applied: usize,
    /// The operations before this one are not joined.
    singly_until: usize,
    drafts: Drafts,
    plan: Plan,
    undo_record: Recorder,
}

/// The drafts of all rows and keys that a batch has touched.
#[derive(Debug)]
struct Drafts {
    /// In the order of their first operations, which becomes that of events and reported changes.
    list: VecDeque<Draft>,
    /// Finds the position of a draft in `list` by its unit: a plain key, or the head key of a row.
    positions: HashTable<u32>,
    /// See [`WriteBatch::values`].
    values: OrderedMap<Dot, Value>,
    /// The time at which a time to live begins.
    ttl_start: Timestamp,
    /// The timestamp of the transaction.
    hlc: Hlc,
    /// See [`Outcome::kept`](super::Outcome::kept).
    kept: OrderedSet<Kept>,
}

impl Planner {
    /// Compares the expected keys and rows with the store, and begins to plan.
    pub(in crate::replica) fn new(
        mut batch: WriteBatch,
        store: &Store,
        ttl_start: Timestamp,
        hlc: Hlc,
    ) -> Result<Self, CommandError> {
        if let Some(Expected { key, .. }) = batch
            .expected
            .iter()
            .find(|read| store.context(&read.key) != read.context)
        {
            return Err(CommandError::Changed { key: key.clone() });
        }
        if let Some((row, _)) = batch
            .expected_rows
            .iter()
            .find(|(row, read)| version_of(store, row) != *read)
        {
            return Err(CommandError::Changed { key: row.id().into() });
        }
        let count = batch.operations.len();
        Ok(Self {
            drafts: Drafts {
                list: VecDeque::with_capacity(count),
                positions: HashTable::with_capacity(count),
                values: core::mem::take(&mut batch.values),
                ttl_start,
                hlc,
                kept: OrderedSet::new(),
            },
            plan: Plan::new(count, hlc),
            applied: 0,
            singly_until: 0,
            undo_record: Recorder::default(),
            batch,
        })
    }

    /// Continues for up to `budget` operations and drafts. Returns the plan once it is complete.
    pub(in crate::replica) fn advance(
        &mut self,
        store: &Store,
        author: AuthorId,
        budget: &mut Budget,
    ) -> Result<Option<Plan>, CommandError> {
        let writer = Writer {
            may_prune: self.batch.may_prune,
            ..Writer::new(store, author, self.batch.view.as_ref())
        };
        while budget.spend(1) {
            if let Some(operation) = self.batch.operations.get(self.applied) {
                let rest = &self.batch.operations[self.applied..];
                if let Some((joined, count)) = (self.applied >= self.singly_until)
                    .then(|| item_run::join(rest))
                    .flatten()
                {
                    // After a failure, each operation gets its own outcome.
                    match self.drafts.apply(&joined, writer) {
                        Ok(()) => self.applied += count,
                        Err(_) => self.singly_until = self.applied + count,
                    }
                    continue;
                }
                match self.drafts.apply(operation, writer) {
                    // An undo covers several drafts, and may fail after it has changed some of
                    // them. So it cannot be skipped like other operations: the whole batch fails.
                    Err(error) if self.batch.is_atomic || matches!(operation, Operation::Undo(_)) => return Err(error),
                    Err(error) => self.plan.outcome.failures.push((self.applied, error)),
                    Ok(()) => {}
                }
                self.applied += 1;
            } else if let Some(mut draft) = self.drafts.list.pop_front() {
                let recorder = history::Recorder {
                    histories: &self.batch.histories,
                    store,
                    author,
                    values: &self.drafts.values,
                    ttl_start: self.drafts.ttl_start,
                };
                recorder.record(&draft, &mut self.plan)?;
                let needs_sign = copies::needs_sign(&draft);
                let mut pruned = pruning::finish(&mut draft, writer.may_prune, self.plan.prunes_in_passing());
                if self.batch.is_undoable {
                    self.undo_record.add(&draft, &pruned.dead, store);
                }
                if !is_reserved(&draft.unit) {
                    key_write::finish(&mut draft, &writer);
                } else if (needs_sign || !draft.notes.is_empty() || !draft.original_authors.is_empty())
                    && let Some(row) = RowKey::of(&draft.unit)
                {
                    pruned
                        .optional
                        .extend(copies::finish(&mut draft, &row, &writer, needs_sign));
                }
                self.plan.add(draft, pruned);
            } else {
                return self.finish().map(Some);
            }
        }
        Ok(None)
    }

    fn finish(&mut self) -> Result<Plan, CommandError> {
        let mut plan = core::mem::take(&mut self.plan);
        plan.flush();
        plan.outcome.kept = Vec::from_iter(core::mem::take(&mut self.drafts.kept));
        core::mem::take(&mut self.undo_record).finish(&mut plan.outcome);
        match plan.events.len() {
            events if events > TXN_EVENTS_MAX => Err(CommandError::TransactionTooLarge { events }),
            _ => Ok(plan),
        }
    }
}

impl Drafts {
    fn apply(&mut self, operation: &Operation, writer: Writer<'_>) -> Result<(), CommandError> {
        let store = writer.store;
        match operation {
            Operation::Expiring(ttl, operation) => {
                let expires = Some((self.ttl_start + *ttl).min(EXPIRY_MAX));
                self.apply(operation, Writer { expires, ..writer })
            }
            Operation::Rewrite(key, entries, seen) | Operation::RewritePart(key, entries, seen) => {
                let is_part = matches!(operation, Operation::RewritePart(..));
                rewrite::apply(self.get(key, store), key, entries, is_part, seen, &writer)
            }
            Operation::Key(write) => {
                write.validate()?;
                key_write::apply(self.get(write.key(), store), write, &writer)
            }
            Operation::Row(row, action) => row_write::apply(self.get(row.head(), store), row, action, &writer),
            Operation::Prune(row) => {
                pruning::sweep(self.get(row.head(), store), row, &writer);
                Ok(())
            }
            Operation::Undo(records) => {
                for record in records.iter().rev() {
                    let Record { rows, keys } = undo_record::decode(record)?;
                    for (row, differences) in rows {
                        let kept = undo::apply(self.get(row.head(), store), &row, &differences, &writer)?;
                        self.kept.extend(kept);
                    }
                    for (key, difference) in keys {
                        let kept = key_undo::apply(self.get(&key, store), &difference, &writer)?;
                        self.kept.extend(kept);
                    }
                }
                Ok(())
            }
        }
    }

    /// Returns the draft of a plain key, or of the row with this head.
    fn get(&mut self, unit: &Key, store: &Store) -> &mut Draft {
        let unit_at = |at: &u32| &self.list[*at as usize].unit;
        let position = self
            .positions
            .entry(store.hash(unit), |at| unit_at(at) == unit, |at| store.hash(unit_at(at)));
        let at = *position.or_insert(self.list.len() as u32).get() as usize;
        if at == self.list.len() {
            self.list.push_back(Draft::read(store, unit, self.hlc, &self.values));
        }
        &mut self.list[at]
    }
}

fn version_of(store: &Store, row: &RowKey) -> RowVersion {
    let entries = rows::folded_entries(store, row);
    match row.exists(&entries) {
        true => RowVersion::of(row, &entries),
        false => RowVersion::default(),
    }
}
