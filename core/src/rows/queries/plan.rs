//! Splits a query into ranges of an index, and the conditions that are left.

use alloc::vec::Vec;

use super::{Column, Filter, KeyRange, Query, Selection, filter::everything};

/// The most ranges that an index merges for listed values. A page compares the next row of each.
const RANGES_MAX: usize = 1_000;

/// How an index answers a query. It has the columns whose values the filter lists, and then those
/// of the order.
pub(super) struct Plan {
    pub(super) columns: Vec<Column>,
    /// The alternatives for the sort keys of the listed columns.
    pub(super) prefixes: Vec<Vec<u8>>,
    /// The positions of the query that the filter selects under each prefix.
    pub(super) ranges: Vec<KeyRange>,
    /// Whether these ranges have only selected rows.
    pub(super) is_exact: bool,
}

impl Plan {
    /// Returns `None` if no index would help.
    pub(super) fn of(query: &Query) -> Option<Self> {
        let mut plan = Self {
            columns: Vec::new(),
            prefixes: [Vec::new()].into(),
            ranges: [everything()].into(),
            is_exact: true,
        };
        let fields = query.filter.parts().iter().map(|part| match part {
            Filter::Field(column, condition) => Some((column, condition)),
            _ => None,
        });
        let by_id = Column::of("id");
        let first = query.columns.first().unwrap_or(&by_id);
        let of_first = fields
            .clone()
            .position(|field| field.is_some_and(|(column, _)| column == first));
        if let Some((_, condition)) = of_first.and_then(|at| fields.clone().nth(at)?) {
            plan.ranges.clone_from(&condition.ranges);
        }
        for (at, field) in fields.enumerate() {
            let Some((column, condition)) = field else {
                plan.is_exact = false;
                continue;
            };
            let values = condition.ranges.len();
            let is_few =
                values <= 1 || values.saturating_mul(plan.prefixes.len() * plan.ranges.len().max(1)) <= RANGES_MAX;
            if column.field == "id" && condition.is_values {
                // Such rows are read directly.
                return None;
            } else if condition.is_values && is_few && column.field != first.field {
                plan.columns.push(column.clone());
                let extend = |prefix: &Vec<u8>| {
                    Vec::from_iter(condition.ranges.iter().map(|(key, _)| [&prefix[..], key].concat()))
                };
                plan.prefixes = plan.prefixes.iter().flat_map(extend).collect();
            } else if Some(at) != of_first {
                plan.is_exact = false;
            }
            plan.is_exact &= condition.is_ranges();
        }
        plan.columns.extend_from_slice(&query.columns);
        let is_served = matches!(
            query.selection,
            Selection::Rows | Selection::Count | Selection::Groups(_)
        );
        (is_served && !plan.columns.is_empty()).then_some(plan)
    }
}
