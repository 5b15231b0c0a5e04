//! Compares the pages with a sorted list, after each of many random changes.

use alloc::{format, string::String, vec::Vec};
use core::cmp::Reverse;

use super::*;
use crate::{
    causality::{Dots, Entry, Kind, Value},
    id::Dot,
    sim::Random,
    store::removals::Removals,
    time::Hlc,
};

/// A key, a rank, and the number of a dot.
type Row = (String, Reverse<u64>, u64);

struct Model {
    pages: Pages,
    rows: Vec<Row>,
    /// The evictable dots, the least recently used first.
    used: Vec<u64>,
    count: u64,
}

fn dot(n: u64) -> CompactDot {
    CompactDot {
        author: n as u32 % 3,
        n,
    }
}

fn removes_of(n: u64) -> Removes {
    Removals::default().insert(dot(n), n.is_multiple_of(5).then(|| dot(n + 1)))
}

fn row_of(entry: PagedEntry<'_>) -> Row {
    (entry.key().into(), Reverse(entry.hlc.0), entry.dot().n)
}

impl Model {
    fn new(block_dots: u64) -> Self {
        Self {
            pages: Pages::new(block_dots),
            rows: Vec::new(),
            used: Vec::new(),
            count: 0,
        }
    }

    fn slot(&self, n: u64) -> Slot {
        self.pages.find_dot(dot(n)).unwrap().slot
    }

    fn insert(&mut self, key: &str, rank: u64) {
        self.count += 1;
        let n = self.count;
        let entry = Entry {
            dot: Dot::default(),
            key: key.into(),
            value: Value::default().into(),
            kind: Kind::Value,
            expires: None,
            hlc: Hlc(rank),
            removes: Dots::default(),
            deferred: false,
        };
        let entry = EntrySlot::new(&entry, dot(n), State::Live, true);
        self.pages
            .insert(key, entry, removes_of(n), &|other| other.hlc.0 >= rank);
        let row = (key.into(), Reverse(rank), n);
        self.rows.insert(self.rows.partition_point(|other| *other < row), row);
        self.mark_used(n);
    }

    fn remove(&mut self, at: usize) {
        let (.., n) = self.rows.remove(at);
        self.pages.remove(self.slot(n));
        self.used.retain(|other| *other != n);
        assert!(self.pages.find_dot(dot(n)).is_none());
    }

    fn mark_used(&mut self, n: u64) {
        self.pages.mark_used(self.slot(n));
        self.used.retain(|other| *other != n);
        self.used.push(n);
    }

    fn evict(&mut self) {
        let slot = self.pages.least_recently_used();
        let expected = (!self.used.is_empty()).then(|| self.used.remove(0));
        assert_eq!(slot.map(|slot| self.pages.get(slot).dot().n), expected);
        if let Some(slot) = slot {
            self.pages.get_mut(slot).last_use = LastUse::NOT_EVICTABLE;
        }
    }

    fn check(&self, low: &str, high: &str) {
        assert_eq!(self.pages.len(), self.rows.len());
        for row in &self.rows {
            let entry = self.pages.find_dot(dot(row.2)).unwrap();
            assert_eq!((row_of(entry), entry.removes()), (row.clone(), removes_of(row.2)));
        }
        let within =
            |is_in: &dyn Fn(&str) -> bool| Vec::from_iter(self.rows.iter().filter(|row| is_in(&row.0)).cloned());
        assert_eq!(
            Vec::from_iter(self.pages.find_key(low).map(row_of)),
            within(&|key| key == low)
        );
        if let Some((.., n)) = within(&|key| key == low).last() {
            assert!(
                self.pages
                    .siblings(self.slot(*n))
                    .map(row_of)
                    .eq(within(&|key| key == low))
            );
        }
        let all = Scan::default();
        let (from, until) = (Some(low), Some(high));
        for (scan, mut expected) in [
            (all, self.rows.clone()),
            (Scan { prefix: low, ..all }, within(&|key| key.starts_with(low))),
            (
                Scan {
                    gte: from,
                    lte: until,
                    ..all
                },
                within(&|key| low <= key && key <= high),
            ),
            (
                Scan {
                    gt: from,
                    lt: until,
                    ..all
                },
                within(&|key| low < key && key < high),
            ),
        ] {
            assert_eq!(
                Vec::from_iter(self.pages.keys(&scan).flatten().map(row_of)),
                expected,
                "{scan:?}"
            );
            expected.reverse();
            let backward = self.pages.entries(&Scan { reverse: true, ..scan });
            assert_eq!(Vec::from_iter(backward.map(row_of)), expected, "{scan:?}");
        }
    }
}

#[test]
fn behave_like_a_sorted_list_and_evict_in_the_order_of_use() {
    for seed in 0..40_usize {
        let mut random = Random::new(seed as u64);
        let mut model = Model::new([8, 16, 40, 256][seed % 4]);
        let keys = [3, 30, 3_000][seed % 3];
        let key = |number: usize| format!("{}{number}", ["", "a long prefix/", "é\0"][number % 3]);
        for step in 0..1_200 {
            let at = random.below(model.rows.len() + 1);
            // It grows for the first half, and then shrinks to nothing.
            match random.below(10) + if step < 600 { 0 } else { 4 } {
                0..6 => model.insert(&key(random.below(keys)), random.below(20) as u64),
                6 if at < model.rows.len() => model.mark_used(model.rows[at].2),
                7 => model.evict(),
                _ if at < model.rows.len() => model.remove(at),
                _ => {}
            }
            if step % 7 == 0 {
                model.check(&key(random.below(keys)), &key(random.below(keys)));
            }
        }
    }
}

#[test]
fn stay_full_in_any_order_of_insertion() {
    let scattered = |n: u32| n.wrapping_mul(2_654_435_761);
    let orders: [(&dyn Fn(u32) -> u32, usize); 5] = [
        (&|n| n, 95),
        (&|n| if n < 50 { u32::MAX - n } else { n }, 90),
        (&|n| u32::MAX - n, 50),
        (&|n| if n < 128 { n } else { u32::MAX - n }, 50),
        (&scattered, 60),
    ];
    for (order, percent) in orders {
        let mut model = Model::new(256);
        (0..4_000).for_each(|n| model.insert(&format!("{:08x}", order(n)), 0));
        let count = model.pages.sorted.len();
        assert!(
            4_000 * 100 >= (count - 1) * 128 * percent,
            "{count} pages for {percent} %"
        );
        (0..4_000)
            .rev()
            .filter(|at| at % 50 != 0)
            .for_each(|at| model.remove(at));
        assert!(model.pages.sorted.len() <= 4, "{} pages", model.pages.sorted.len());
    }
}

#[test]
fn keep_the_order_of_use_when_its_count_overflows() {
    let mut model = Model::new(8);
    model.pages.recency.now = LastUse(LastUse::NOT_EVICTABLE.0 - 20);
    for n in 1..=30 {
        model.insert(&format!("{}", n * 7 % 30), 0);
        // Uses next to each other may tie.
        model.mark_used(n);
    }
    (0..=30).for_each(|_| model.evict());
}

#[test]
fn keep_their_keys_when_each_page_is_full_of_removed_ones() {
    let mut model = Model::new(256);
    let mut room = 0.0_f64;
    for n in 0..24 * 128 {
        let key = format!("{n:01000}");
        // As many as a buffer would hold if each had an eighth more than the one before.
        if n % 128 == 127 {
            room = room.max(128.0) * 1.124;
            for _ in 128..room as usize {
                model.insert(&key, 0);
                model.remove(n);
            }
        }
        model.insert(&key, 0);
    }
    model.check("", "");
}
