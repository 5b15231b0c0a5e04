//! Answers a query in the order of the ids. That needs neither an index nor state.

use alloc::vec::Vec;

use super::{
    Page, Query, Selection, StoredRows, projection::Outcome, query::UNREADABLE_REPORTED_MAX, scan::STEP_WORK,
    selector::Selector,
};
use crate::rows::{RowKey, ValueSource, cbor};

/// About the most bytes of [`Selection::Values`] in a page.
const VALUES_BYTES_MAX: usize = 64 * 1024;

/// Reads a page in the order of the ids, as far as one step gets, and adds its work to `spent`.
/// `None` if values or pages are pending.
pub(super) fn walk(query: &Query, store: StoredRows<'_>, source: ValueSource<'_>, spent: &mut usize) -> Option<Page> {
    let mut selector = Selector::new(query, store.hidden_until(), store.texts);
    let mut ranges = query.key_ranges();
    if query.reverse {
        ranges.reverse();
    }
    let is_tested = !query.filter.parts().is_empty() || matches!(query.selection, Selection::Values(_));
    let is_scan = selector.reads_values() && ranges.len() == 1 && !query.reverse;
    let store = if is_scan { store } else { store.without_pages() };
    let (mut visits, mut values) = (Vec::new(), Vec::new());
    let mut items = 0;
    let mut unreadable = Vec::new();
    let (mut entries_seen, mut is_complete) = (0, true);
    let mut last: Option<&str> = None;
    let mut is_cut_short = false;
    'ranges: for (from, until) in &ranges {
        let mut rows = store.between(&query.collection, (from, until), query.reverse);
        while let Some(row) = rows.next_row() {
            is_cut_short = selector.cost().ends_step() || entries_seen >= STEP_WORK || values.len() >= VALUES_BYTES_MAX;
            // One row beyond the limit tells that there are more.
            if is_cut_short || visits.len() > query.page_rows() {
                break 'ranges;
            }
            if store.wants_pages(row, until) {
                last?;
                is_cut_short = true;
                break 'ranges;
            }
            last = Some(row.id);
            entries_seen += row.entries.len();
            // Any entry beside a head may be in conflict with an initial value.
            let is_lone_head = row.entries.len() == 1 && row.entries[0].key.len() == row.head.len();
            let outcome = match query.selection {
                Selection::Conflicts if is_lone_head && selector.read(row, source) == Outcome::Read => continue,
                _ if is_tested => selector.read(row, source),
                _ => Outcome::Read,
            };
            match (outcome, &query.selection) {
                (Outcome::Absent, _) => {}
                (Outcome::Pending, _) => is_complete = false,
                (Outcome::Unreadable(problem), _) if unreadable.len() < UNREADABLE_REPORTED_MAX => {
                    unreadable.push((RowKey::of_head(row.head), Err(problem)));
                }
                (Outcome::Unreadable(_), _) => {}
                (Outcome::Read, Selection::Values(columns)) => {
                    write_string(cbor::TEXT, row.id.as_bytes(), &mut values);
                    selector.selected().for_each(|value| write_value(value, &mut values));
                    items += 1 + columns.len();
                }
                (Outcome::Read, selection) => {
                    let (key, entries) = row.to_entries(store.hidden_until());
                    if key.exists(&entries) || *selection == Selection::Conflicts && !entries.is_empty() {
                        visits.push((key, entries, row.id.into()));
                    }
                }
            }
        }
    }
    let mut page = query
        .read_page(&mut visits.into_iter(), source)
        .filter(|_| is_complete)?;
    *spent += selector.cost().work;
    page.last = page.last.or_else(|| last.filter(|_| is_cut_short).map(Vec::from));
    page.rows.extend(unreadable);
    if matches!(query.selection, Selection::Values(_)) {
        cbor::write_head(cbor::ARRAY, items, &mut page.values);
        page.values.extend(values);
    }
    Some(page)
}

/// Writes a text as it is, and any other value as bytes, so that a decoder refuses none.
fn write_value(value: &[u8], out: &mut Vec<u8>) {
    match cbor::text(value) {
        Some(text) => write_string(cbor::TEXT, text.as_bytes(), out),
        None => write_string(cbor::BYTES, value, out),
    }
}

fn write_string(major: u8, bytes: &[u8], out: &mut Vec<u8>) {
    cbor::write_head(major, bytes.len(), out);
    out.extend_from_slice(bytes);
}
