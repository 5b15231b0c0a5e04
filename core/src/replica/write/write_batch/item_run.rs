//! Joins consecutive operators on the items of one row. Each operation reads its whole fields, so a
//! loop that adds one element at a time would take quadratic time.

use alloc::vec::Vec;

use super::{FieldChange, FieldOperation, Operation, RowAction};
use crate::{
    ordered::OrderedMap,
    rows::cbor::{self, Pair},
};

/// The most operations of a run. It bounds the time of one step.
const RUN_MAX: usize = 256;

/// Returns one update with the effect of the first operations, and their number. `None` unless
/// several of them change different items of the same fields in the same way.
pub(super) fn join(operations: &[Operation]) -> Option<(Operation, usize)> {
    let [
        Operation::Row(row, RowAction::Update(first)),
        Operation::Row(next, _),
        ..,
    ] = operations
    else {
        return None;
    };
    (row == next && first.iter().all(|change| change.base.is_none())).then_some(())?;
    let mut all = Vec::from_iter(first.iter().map(|_| OrderedMap::new()));
    let mut count = 0;
    for operation in operations.iter().take(RUN_MAX) {
        let changes = match operation {
            Operation::Row(other, RowAction::Update(changes)) if other == row && changes.len() == first.len() => {
                changes
            }
            _ => break,
        };
        let items = changes.iter().zip(first).zip(&all).map(|((change, first), earlier)| {
            let items = items_of(change).filter(|_| is_alike(change, first))?;
            items
                .iter()
                .all(|(name, _)| !earlier.contains_key(name))
                .then_some(items)
        });
        let Some(items) = items.collect::<Option<Vec<_>>>() else {
            break;
        };
        all.iter_mut()
            .zip(items)
            .for_each(|(earlier, items)| earlier.extend(items));
        count += 1;
    }
    let changes = first
        .iter()
        .zip(all)
        .map(|(change, items)| with_items(change, &Vec::from_iter(items)));
    (count > 1).then(|| (Operation::Row(row.clone(), RowAction::Update(changes.collect())), count))
}

fn items_of(change: &FieldChange) -> Option<Vec<Pair<'_>>> {
    match &change.operation {
        FieldOperation::Assign(map) => cbor::pairs(map),
        FieldOperation::Add(array) | FieldOperation::Remove(array) => Some(Vec::from_iter(
            cbor::array(array)?.into_iter().map(|element| (element, &[][..])),
        )),
        _ => None,
    }
}

fn is_alike(one: &FieldChange, other: &FieldChange) -> bool {
    core::mem::discriminant(&one.operation) == core::mem::discriminant(&other.operation)
        && (&one.field, &one.default, &one.base, &one.seen) == (&other.field, &other.default, &other.base, &other.seen)
}

fn with_items(change: &FieldChange, items: &[Pair<'_>]) -> FieldChange {
    let mut array = Vec::new();
    cbor::write_head(cbor::ARRAY, items.len(), &mut array);
    items.iter().for_each(|(element, _)| array.extend_from_slice(element));
    FieldChange {
        operation: match change.operation {
            FieldOperation::Add(_) => FieldOperation::Add(array.into()),
            FieldOperation::Remove(_) => FieldOperation::Remove(array.into()),
            _ => FieldOperation::Assign(cbor::encode_map(items).into()),
        },
        ..change.clone()
    }
}
