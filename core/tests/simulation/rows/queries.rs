//! Checks that a query equals filtering and sorting all rows.

use gossipstore_core::{
    rows::{Column, Query, Row, Selection, write_sort_key},
    sim::Random,
};

use super::{
    device::Device,
    oracle::{COUNTER, TEXTS},
};
use crate::support::rows::{Cbor, encode, values_of};

/// Compares a random query, page by page, with the rows that the oracle has accepted.
pub(super) fn check(device: &Device, rows: &[(&str, Row)], random: &mut Random) -> Result<(), String> {
    let default = Cbor::from("same");
    let text = |row: &Row| values_of(row, TEXTS[0]).into_iter().next().unwrap_or(default.clone());
    let count = |row: &Row| {
        values_of(row, COUNTER)
            .first()
            .and_then(Cbor::as_integer)
            .map(i128::from)
    };
    let mut expected: Vec<_> = rows.iter().collect();
    let mut query = Query {
        reverse: random.chance(50),
        limit: 1 + random.below(3),
        ..Query::all("cards")
    };
    if random.chance(80) {
        let column = |field: &str, default| Column {
            default,
            ..Column::of(field)
        };
        query.is_declared = random.chance(50);
        query.columns = [column(TEXTS[0], Some(encode(&default))), column(COUNTER, None)].into();
        expected.sort_by_key(|(id, row)| (text(row).into_text().ok(), count(row), *id));
        if random.chance(50) {
            write_sort_key(Some(&encode(&default)), &mut query.from);
            query.until = [&query.from[..], &[u8::MAX]].concat();
            expected.retain(|(_, row)| text(row) == default);
        }
    }
    if query.reverse {
        expected.reverse();
    }
    let selection = Selection::Count;
    let count = device
        .query(&Query {
            selection,
            ..query.clone()
        })
        .count;
    let found = all_pages(device, query);
    let is_same = found
        .iter()
        .map(|(id, row)| (&id[..], row))
        .eq(expected.iter().map(|(id, row)| (*id, row)));
    let ids = Vec::from_iter(expected.iter().map(|(id, _)| id));
    (is_same && count == ids.len())
        .then_some(())
        .ok_or_else(|| format!("a query of {count} rows differs from {ids:?}"))
}

fn all_pages(device: &Device, mut query: Query) -> Vec<(String, Row)> {
    let mut found = Vec::new();
    loop {
        let page = device.query(&query);
        found.extend(
            page.rows
                .into_iter()
                .filter_map(|(key, row)| Some((key.id().to_owned(), row.ok()?))),
        );
        match page.last {
            None => return found,
            Some(last) => query.continue_after(last),
        }
    }
}
