//! One page of a range scan.
//!
//! An application iterates over a range of any size, and the facade fetches it page by page. Each
//! page has three limits, so that no call blocks the tab's thread for long or copies much more than
//! the application reads.

use gossipstore_core::{
    id::PresenceHost,
    replica::{Item, Key, Moment, Replica, Scan},
};
use gossipstore_net::Values;
use serde::{Deserialize, Serialize};
use tsify::Tsify;

use crate::convert::ValueBytes;

/// The highest number of keys in a page. Passing a key to JavaScript takes about half a
/// microsecond, so a page takes about 0.1 ms: short compared to a frame of the screen, long
/// compared to the fixed cost of a call.
const PAGE_KEYS_MAX: usize = 256;

/// The highest number of keys in a page for a reader that wants the whole range at once. Such a
/// page takes some milliseconds.
const BULK_KEYS_MAX: usize = 4 * 1024;

/// The highest size of the values in a page, in bytes; the last value may exceed it. A value may
/// have 16 MiB, and 256 of those must not be copied for a reader that stops after the first.
const PAGE_BYTES_MAX: usize = 1024 * 1024;

/// The highest number of keys that are visited for a page. It matters when most keys are skipped,
/// as in a search for conflicts.
const PAGE_VISITS_MAX: usize = 16 * 1024;

/// A range of keys in the order of their code points, and which data to return for it.
#[derive(Debug, Default, Deserialize, Tsify)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ScanRequest {
    prefix: Option<String>,
    gte: Option<String>,
    gt: Option<String>,
    lte: Option<String>,
    lt: Option<String>,
    reverse: bool,
    limit: Option<f64>,
    /// Whether to return values as well as keys.
    values: bool,
    /// Only keys that have concurrent values.
    conflicts: bool,
    /// Whether the caller wants the whole range at once, in large pages.
    bulk: bool,
    /// Only keys that existed when the first page of the range was read: its `startMoment`.
    start_moment: Option<String>,
}

/// One page of a range: as many keys as are returned at once, all read at one moment.
#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page {
    #[tsify(type = "string[]")]
    keys: Vec<Key>,
    /// The values of these keys. Empty if they were not asked for.
    values: Vec<ValueBytes>,
    /// The key after which the next page begins; `undefined` on the last page.
    #[tsify(optional, type = "string")]
    next: Option<Key>,
    /// When the first page was read, to be passed back in the requests for further pages.
    #[tsify(optional)]
    start_moment: Option<String>,
    /// The revision of the store that the page shows. See `Changes`.
    revision: f64,
}

impl ScanRequest {
    /// Returns the first page of the range.
    pub(crate) fn page(&self, replica: &Replica, values: &mut Values) -> Page {
        let revision = values.revision() as f64;
        let scan = Scan {
            prefix: self.prefix.as_deref().unwrap_or_default(),
            gte: self.gte.as_deref(),
            gt: self.gt.as_deref(),
            lte: self.lte.as_deref(),
            lt: self.lt.as_deref(),
            reverse: self.reverse,
        };
        // Moments are counted for each opening. If the first page was read by another opening, the
        // keys of that moment are unknown, and the range begins anew with this one.
        let host = replica.presences().host();
        let start_moment = self.start_moment.as_deref().and_then(|text| parse_moment(text, host));
        let limits = PageLimits {
            limit: self.limit.map_or(usize::MAX, |limit| limit as usize),
            values: self.values,
            conflicts: self.conflicts,
            keys_max: if self.bulk { BULK_KEYS_MAX } else { PAGE_KEYS_MAX },
            until: start_moment.unwrap_or(Moment(u64::MAX)),
        };
        let (items, next) = take_page(replica.scan(&scan), limits);
        let start_moment = start_moment.or_else(|| next.is_some().then(|| replica.moment()));
        let next = next.map(Key::from);
        let read = items.iter().filter(|_| limits.values);
        Page {
            keys: items.iter().map(|item| item.key.into()).collect(),
            values: read
                .map(|item| ValueBytes(values.get(item.dot, item.key, item.value)))
                .collect(),
            next,
            start_moment: start_moment.map(|moment| format_moment(moment, host)),
            revision,
        }
    }
}

fn format_moment(moment: Moment, host: PresenceHost) -> String {
    format!("{}/{}", host.0, moment.0)
}

/// Parses a moment. Returns `None` if it belongs to another opening than `host`.
fn parse_moment(text: &str, host: PresenceHost) -> Option<Moment> {
    let (host_id, moment) = text.split_once('/')?;
    (host_id.parse() == Ok(host.0)).then_some(())?;
    moment.parse().ok().map(Moment)
}

/// The caller's filters and limits.
#[derive(Clone, Copy, Debug)]
struct PageLimits {
    /// The highest number of keys.
    limit: usize,
    /// Whether the sizes of values count towards the page's limit, because they are copied, too.
    values: bool,
    /// Only keys with more than one sibling.
    conflicts: bool,
    /// The highest number of keys in a page.
    keys_max: usize,
    /// Only keys that already had a value at this moment.
    until: Moment,
}

/// Returns the first page of `items`, and the key after which the next page begins, unless this is
/// the last.
fn take_page<'a>(items: impl Iterator<Item = Item<'a>>, limits: PageLimits) -> (Vec<Item<'a>>, Option<&'a str>) {
    let mut page = Vec::new();
    let (mut visits, mut bytes) = (0, 0);
    let keys_max = limits.limit.min(limits.keys_max);
    if keys_max == 0 {
        return (page, None);
    }
    let mut items = items.peekable();
    while let Some(item) = items.next() {
        visits += 1;
        let key = item.key;
        if item.since <= limits.until && (!limits.conflicts || item.siblings > 1) {
            bytes += if limits.values { item.value.len() } else { 0 };
            page.push(item);
        }
        let is_full = page.len() >= keys_max || bytes >= PAGE_BYTES_MAX || visits >= PAGE_VISITS_MAX;
        if is_full {
            let limit_reached = page.len() >= limits.limit;
            return (page, (!limit_reached && items.peek().is_some()).then_some(key));
        }
    }
    (page, None)
}

#[cfg(test)]
mod tests {
    //! Scans ranges that end on, before and after each limit of a page, page by page as the facade
    //! does. Every key must be returned once and in order.

    use std::sync::Arc;

    use gossipstore_core::{
        id::{AuthorId, Dot},
        replica::{Key, StoredValue, Value},
    };

    use super::*;

    const ALL: PageLimits = PageLimits {
        keys_max: PAGE_KEYS_MAX,
        limit: usize::MAX,
        values: true,
        conflicts: false,
        until: Moment(u64::MAX),
    };

    struct Row {
        key: Key,
        body: StoredValue,
        siblings: usize,
    }

    fn rows(count: usize, value_bytes: usize, siblings: impl Fn(usize) -> usize) -> Vec<Row> {
        let value: Value = Arc::from(vec![0; value_bytes]);
        (0..count)
            .map(|n| Row {
                key: format!("{n:06}").into(),
                body: value.clone().into(),
                siblings: siblings(n),
            })
            .collect()
    }

    fn after<'a>(rows: &'a [Row], key: Option<&str>) -> impl Iterator<Item = Item<'a>> {
        let start = key.map_or(0, |key| rows.partition_point(|row| &*row.key <= key));
        rows[start..].iter().map(|row| Item {
            key: &row.key,
            dot: Dot::new(AuthorId([1; 16]), 1),
            value: &row.body,
            siblings: row.siblings,
            since: Moment::default(),
        })
    }

    /// Returns the sizes of the pages of a whole scan. Panics if a key is missing, repeated or out
    /// of order.
    fn pages(rows: &[Row], limits: PageLimits) -> Vec<usize> {
        let (mut sizes, mut seen, mut next) = (Vec::new(), Vec::<Key>::new(), None);
        loop {
            let (page, following) = take_page(
                after(rows, next),
                PageLimits {
                    limit: limits.limit - seen.len(),
                    ..limits
                },
            );
            sizes.push(page.len());
            seen.extend(page.iter().map(|item| item.key.into()));
            next = following;
            if next.is_none() {
                break;
            }
        }
        let expected: Vec<_> = rows
            .iter()
            .filter(|row| !limits.conflicts || row.siblings > 1)
            .map(|row| row.key.clone())
            .take(limits.limit)
            .collect();
        assert_eq!(seen, expected);
        sizes
    }

    #[test]
    fn a_page_has_at_most_256_keys() {
        assert_eq!(pages(&[], ALL), [0]);
        assert_eq!(pages(&rows(1, 10, |_| 1), ALL), [1]);
        assert_eq!(pages(&rows(256, 10, |_| 1), ALL), [256]);
        assert_eq!(pages(&rows(257, 10, |_| 1), ALL), [256, 1]);
    }

    #[test]
    fn a_page_ends_at_its_byte_limit_and_has_at_least_one_value() {
        assert_eq!(pages(&rows(3, PAGE_BYTES_MAX / 2, |_| 1), ALL), [2, 1]);
        assert_eq!(pages(&rows(3, 2 * PAGE_BYTES_MAX, |_| 1), ALL), [1, 1, 1]);
        assert_eq!(
            pages(&rows(3, 2 * PAGE_BYTES_MAX, |_| 1), PageLimits { values: false, ..ALL }),
            [3]
        );
    }

    #[test]
    fn a_limit_ends_the_scan() {
        let rows = rows(600, 10, |_| 1);
        assert_eq!(pages(&rows, PageLimits { limit: 0, ..ALL }), [0]);
        assert_eq!(pages(&rows, PageLimits { limit: 1, ..ALL }), [1]);
        assert_eq!(pages(&rows, PageLimits { limit: 256, ..ALL }), [256]);
        assert_eq!(pages(&rows, PageLimits { limit: 300, ..ALL }), [256, 44]);
    }

    #[test]
    fn a_search_for_conflicts_visits_a_bounded_number_of_keys_per_page() {
        let conflicts = PageLimits { conflicts: true, ..ALL };
        let rows = rows(PAGE_VISITS_MAX + 1, 10, |n| if n % 10_000 == 0 { 2 } else { 1 });
        assert_eq!(pages(&rows, conflicts), [2, 0]);
    }
}
