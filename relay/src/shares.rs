//! Fair shares of a limited resource: connections, handshakes, reservations, circuits,
//! registrations.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::Hash,
};

use crate::source::{Site, Source};

/// The items that are in use, and the source of each.
///
/// There are two limits. Each source may hold `per_source` items. When all `capacity` items are
/// taken, the site that holds most loses its newest one to a newcomer that holds fewer. So no site
/// can exclude the others, and no site is restricted while items are free.
#[derive(Debug)]
pub(crate) struct Shares<K> {
    capacity: usize,
    per_source: usize,
    /// The source of each item, and its number. Newer items have higher ones.
    in_use: HashMap<K, (Source, u64)>,
    next: u64,
    sources: HashMap<Source, usize>,
    sites: HashMap<Site, BTreeMap<u64, K>>,
    /// The sites by the number of their items.
    ranking: BTreeSet<(usize, Site)>,
}

/// The error when no item is available for a source. Nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no capacity left for this address")]
pub(crate) struct Full;

impl<K: Copy + Eq + Hash> Shares<K> {
    pub(crate) fn new(capacity: usize, per_source: usize) -> Self {
        Self {
            capacity,
            per_source,
            in_use: HashMap::new(),
            next: 0,
            sources: HashMap::new(),
            sites: HashMap::new(),
            ranking: BTreeSet::new(),
        }
    }

    /// Takes an item, unless `key` holds one already. Returns the key that had to be evicted for
    /// it, if any; the caller has to end its use.
    pub(crate) fn take(&mut self, key: K, source: Source) -> Result<Option<K>, Full> {
        if self.in_use.contains_key(&key) {
            return Ok(None);
        }
        let evicted = self.room_for(source)?;
        evicted.iter().for_each(|other| self.free(other));
        let number = self.next;
        self.next += 1;
        self.in_use.insert(key, (source, number));
        *self.sources.entry(source).or_default() += 1;
        self.change_site(source.site(), |items| items.insert(number, key));
        Ok(evicted)
    }

    /// Checks whether an item is available for this source. Returns the key that has to be evicted
    /// for it, if any.
    pub(crate) fn room_for(&self, source: Source) -> Result<Option<K>, Full> {
        let site = source.site();
        let site_count = self.sites.get(&site).map_or(0, BTreeMap::len);
        let source_count = self.sources.get(&source).copied().unwrap_or(0);
        let is_over_limit =
            source_count >= self.per_source || site_count >= self.per_source.saturating_mul(site.shares());
        if is_over_limit && !source.is_local() {
            return Err(Full);
        }
        if self.in_use.len() < self.capacity {
            return Ok(None);
        }
        // Evict the newest item of the site that holds most, but only if that site then still holds
        // at least as many as the newcomer.
        let (_, largest) = self
            .ranking
            .last()
            .filter(|(count, _)| *count > site_count + 1)
            .ok_or(Full)?;
        Ok(self.sites[largest].values().next_back().copied())
    }

    pub(crate) fn free(&mut self, key: &K) {
        let Some((source, number)) = self.in_use.remove(key) else {
            return;
        };
        if let Some(count @ 2..) = self.sources.remove(&source) {
            self.sources.insert(source, count - 1);
        }
        self.change_site(source.site(), |items| items.remove(&number));
    }

    fn change_site(&mut self, site: Site, change: impl FnOnce(&mut BTreeMap<u64, K>) -> Option<K>) {
        let mut items = self.sites.remove(&site).unwrap_or_default();
        self.ranking.remove(&(items.len(), site));
        change(&mut items);
        if !items.is_empty() {
            self.ranking.insert((items.len(), site));
            self.sites.insert(site, items);
        }
    }

    /// Returns whether over three quarters are in use.
    pub(crate) fn is_crowded(&self) -> bool {
        self.in_use.len() > self.capacity / 4 * 3
    }

    /// Returns the number of items in use.
    pub(crate) fn len(&self) -> usize {
        self.in_use.len()
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn source(address: &str) -> Source {
        Source::from(address.parse::<IpAddr>().unwrap())
    }

    /// Takes `count` items with keys from `first` on. Returns how many were granted.
    fn take(shares: &mut Shares<usize>, first: usize, count: usize, from: Source) -> usize {
        (first..first + count)
            .filter(|key| shares.take(*key, from).is_ok())
            .count()
    }

    #[test]
    fn each_source_has_its_own_limit() {
        let mut shares = Shares::new(100, 3);
        let [one, other] = ["198.51.100.7", "198.51.100.8"].map(source);
        assert_eq!(take(&mut shares, 0, 5, one), 3);
        assert_eq!(shares.take(0, one), Ok(None), "held already");
        assert_eq!(take(&mut shares, 10, 5, other), 3);
        shares.free(&0);
        shares.free(&0);
        assert_eq!(take(&mut shares, 20, 2, one), 1);
    }

    #[test]
    fn the_networks_of_an_ipv6_site_share_a_higher_limit() {
        let mut shares = Shares::new(100, 3);
        let granted = (0..10)
            .map(|network| {
                take(
                    &mut shares,
                    network * 10,
                    5,
                    source(&format!("2001:db8:1:{network}::1")),
                )
            })
            .collect::<Vec<_>>();
        assert_eq!(granted, [3, 3, 3, 3, 0, 0, 0, 0, 0, 0]);
        assert_eq!(take(&mut shares, 100, 5, source("2001:db8:2::1")), 3);
    }

    #[test]
    fn this_machine_has_no_limit_but_loses_items_to_newcomers() {
        let mut shares = Shares::new(10, 3);
        assert_eq!(take(&mut shares, 0, 20, source("127.0.0.1")), 10);
        assert_eq!(shares.take(20, source("198.51.100.7")), Ok(Some(9)));
        assert_eq!(shares.len(), 10);
    }

    #[test]
    fn a_full_resource_is_redistributed_until_all_sites_hold_equally_many() {
        let mut shares = Shares::new(6, 6);
        let [greedy, first, second] = ["198.51.100.7", "198.51.100.8", "198.51.100.9"].map(source);
        assert_eq!(take(&mut shares, 0, 6, greedy), 6);
        assert_eq!(shares.take(10, first), Ok(Some(5)), "its newest");
        assert_eq!(shares.take(6, greedy), Err(Full));
        assert_eq!(take(&mut shares, 20, 6, second), 2);
        assert_eq!(take(&mut shares, 30, 6, first), 1);
        assert_eq!(shares.take(40, greedy), Err(Full), "all have two");
        assert!(matches!(shares.take(50, source("198.51.100.10")), Ok(Some(_))));
    }

    #[test]
    fn freed_items_leave_no_state() {
        let mut shares = Shares::new(2, 2);
        take(&mut shares, 0, 2, source("198.51.100.7"));
        shares.free(&0);
        shares.free(&1);
        assert!(
            shares.in_use.is_empty()
                && shares.sources.is_empty()
                && shares.sites.is_empty()
                && shares.ranking.is_empty()
        );
    }
}
