//! Labels: keys for encrypted pages that have the order of the real keys, and none of their bytes.
//!
//! A label is a list of numbers, and labels sort like section numbers: `5 < 5.7 < 5.8 < 6`. A new
//! page gets a label between those of its neighbours. So a storage still returns the pages in their
//! order, and needs no index.

use gossipstore_core::{disk::PAGE_KIND, ordered::OrderedMap};

/// The first number at each depth. It leaves room on both sides, so that neither ascending nor
/// descending keys make labels longer.
const MIDDLE: u32 = 1 << 31;

/// The labels of the pages that were read or written, by their real keys. Both begin with
/// [`PAGE_KIND`].
#[derive(Debug, Default)]
pub(super) struct Labels(OrderedMap<Vec<u8>, Vec<u8>>);

impl Labels {
    pub(super) fn get(&self, key: &[u8]) -> Option<&Vec<u8>> {
        self.0.get(key)
    }

    pub(super) fn insert(&mut self, key: Vec<u8>, label: Vec<u8>) {
        self.0.insert(key, label);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.0.remove(key);
    }

    /// Returns the label of the last known page up to a key, and that of the next one.
    pub(super) fn around(&self, key: &[u8]) -> [Option<&Vec<u8>>; 2] {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        let before = self.0.range::<[u8]>((Unbounded, Included(key))).next_back();
        let after = self.0.range::<[u8]>((Excluded(key), Unbounded)).next();
        [before, after].map(|page| page.map(|(_, label)| label))
    }

    /// Returns the label of a page, and gives it one if it is new. All pages must be known.
    pub(super) fn assign(&mut self, key: &[u8]) -> Vec<u8> {
        if let Some(label) = self.get(key) {
            return label.clone();
        }
        let [low, high] = self
            .around(key)
            .map(|label| label.map_or_default(|label| numbers(label)));
        let label = encode(&between(&low, &high));
        self.insert(key.into(), label.clone());
        label
    }
}

/// Finds the page of a key without any known label, by reading a few pages.
///
/// Labels form a tree: `5.7` is a child of `5`, and lies between `5` and `6`. A *probe* reads the
/// last page up to the end of a subtree. The caller decrypts that page, and says whether its real
/// key is greater than the wanted key (*beyond*) or not (*within*).
///
/// At each depth, the search finds the first subtree that ends beyond the key, and descends into
/// it. The numbers at one depth are close together. So the search *gallops*: it steps down from the
/// least number known to be beyond, by 1, 8, 64 and so on, until a probe is within. Then it
/// bisects. The wanted page is the one that the last probe within has read.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// The least label known to be beyond the key.
    beyond: Vec<u32>,
    depth: usize,
    /// At this depth: the number of the last probe, the greatest number whose subtree is within the
    /// key, and how often the search has galloped.
    probe: u32,
    within: Option<u32>,
    gallops: u32,
}

impl Search {
    /// Notes that the last read has found a page beyond the key. Returns the stored key up to which
    /// to read next, or `None` at the end.
    pub(super) fn on_beyond(&mut self, label: &[u8]) -> Option<Vec<u8>> {
        let label = numbers(label);
        // Each probe ends before `self.beyond`, so this label must be smaller. If it is not, the
        // storage has malformed labels. Stop then, because the search might never end.
        if !self.beyond.is_empty() && label >= self.beyond {
            return None;
        }
        self.beyond = label;
        self.next_probe()
    }

    /// Like [`Self::on_beyond`], for any other result.
    pub(super) fn on_within(&mut self) -> Option<Vec<u8>> {
        self.within = Some(self.probe);
        self.next_probe()
    }

    fn next_probe(&mut self) -> Option<Vec<u8>> {
        let high = *self.beyond.get(self.depth)?;
        self.probe = match self.within {
            None => high.saturating_sub(8_u32.saturating_pow(self.gallops)),
            Some(low) if high.saturating_sub(low) > 1 => low + (high - low) / 2,
            Some(_) => {
                self.depth += 1;
                self.within = None;
                self.gallops = 0;
                return self.next_probe();
            }
        };
        self.gallops += 1;
        Some(encode(&[&self.beyond[..self.depth], &[self.probe, u32::MAX]].concat()))
    }
}

fn encode(numbers: &[u32]) -> Vec<u8> {
    let mut label = vec![PAGE_KIND];
    label.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
    label
}

fn numbers(label: &[u8]) -> Vec<u32> {
    let numbers = label.get(1..).unwrap_or_default().as_chunks().0;
    numbers.iter().copied().map(u32::from_be_bytes).collect()
}

/// Returns a label between `low` and `high`. An empty list stands for no neighbour. With M for
/// `MIDDLE`:
///
/// ```text
/// low   high  result
/// none  none  M
/// 5     5.7   5.6     `high` extends `low`: the number before that of `high`
/// 5     6     5.M     no number is free at this depth: go one deeper
/// 5.7   6     5.8
/// 5.7   9     6       a number is free: the one after that of `low`
/// ```
///
/// Numbers begin at M and move by 1, so one overflows only after 2^31 pages at one place.
fn between(low: &[u32], high: &[u32]) -> Vec<u32> {
    let depth = low.iter().zip(high).take_while(|(low, high)| low == high).count();
    let with = |head: &[u32], last: u32| [head, &[last]].concat();
    match (low.get(depth), high.get(depth)) {
        (None, None) => with(low, MIDDLE),
        (None, Some(above)) => with(low, above.saturating_sub(1)),
        (Some(below), Some(above)) if above.saturating_sub(*below) <= 1 => {
            let next = low.get(depth + 1).map_or(MIDDLE, |next| next.saturating_add(1));
            with(&low[..=depth], next)
        }
        (Some(below), _) => with(&low[..depth], below.saturating_add(1)),
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_core::sim::Random;

    use super::*;

    /// Returns the longest label after the keys were added in this order.
    fn longest(keys: impl Iterator<Item = u64>) -> usize {
        let mut labels = Labels::default();
        for key in keys {
            labels.assign(&key.to_be_bytes());
        }
        assert!(labels.0.values().is_sorted_by(|one, next| one < next));
        labels.0.values().map(Vec::len).max().unwrap()
    }

    /// Returns the mean number of reads that find a page, after the keys were added in this order.
    fn mean_reads(keys: impl Iterator<Item = u64>) -> usize {
        let mut labels = Labels::default();
        keys.for_each(|key| drop(labels.assign(&key.to_be_bytes())));
        let sorted: Vec<&Vec<u8>> = labels.0.values().collect();
        let mut reads = 0;
        for wanted in 0..sorted.len() {
            let mut search = Search::default();
            let mut bound = Some(vec![PAGE_KIND + 1]);
            let mut found = None;
            while let Some(upto) = bound {
                reads += 1;
                bound = match sorted.partition_point(|label| **label <= upto).checked_sub(1) {
                    Some(at) if at > wanted => search.on_beyond(sorted[at]),
                    at => {
                        found = at;
                        search.on_within()
                    }
                };
            }
            assert_eq!(found, Some(wanted));
        }
        reads / sorted.len()
    }

    #[test]
    fn a_search_finds_each_of_500_pages_with_few_reads() {
        let mut random = Random::new(1);
        let scattered = (0..500).map(|_| random.below(1 << 30) as u64);
        let reads = [mean_reads(0..500), mean_reads((0..500).rev()), mean_reads(scattered)];
        assert_eq!(reads, [13, 13, 21]);
    }

    #[test]
    fn labels_keep_the_order_of_the_keys_and_stay_short() {
        let mut random = Random::new(1);
        assert_eq!(longest([0, 20_000].into_iter().chain(1..10_000)), 9);
        assert_eq!(longest([0, 20_000].into_iter().chain((1..10_000).rev())), 9);
        assert!(longest((0..10_000).map(|_| u64::from_le_bytes(*random.bytes().first_chunk().unwrap()))) < 100);
    }
}
