//! A rate limit for each client address. It exists in memory only.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use crate::{
    source::{Site, Source},
    token_bucket::{Rate, TokenBucket},
};

/// Number of sites from which on those with a full bucket are removed.
const PRUNE_THRESHOLD: usize = 1_024;

/// The token buckets of all sites that have used a resource lately. The relay's own machine has no
/// limit.
#[derive(Debug)]
pub(crate) struct SiteBuckets {
    rate: Rate,
    sites: Mutex<HashMap<Site, TokenBucket>>,
}

impl SiteBuckets {
    pub(crate) fn new(rate: Rate) -> Self {
        Self {
            rate,
            sites: Mutex::default(),
        }
    }

    /// Takes tokens. Returns false if they exceed the limit; then they are not taken.
    pub(crate) fn try_take(&self, source: Source, count: u64, now: Instant) -> bool {
        self.with_bucket(source, now, |bucket| bucket.try_take_all(count, now))
            .unwrap_or(true)
    }

    /// Takes tokens, and returns how long the caller must wait for them.
    pub(crate) fn take(&self, source: Source, count: u64, now: Instant) -> Duration {
        self.with_bucket(source, now, |bucket| bucket.take(count, now))
            .unwrap_or_default()
    }

    fn with_bucket<T>(&self, source: Source, now: Instant, take: impl FnOnce(&mut TokenBucket) -> T) -> Option<T> {
        if source.is_local() {
            return None;
        }
        let site = source.site();
        let mut sites = self.sites.lock().unwrap_or_else(PoisonError::into_inner);
        if sites.len() >= PRUNE_THRESHOLD && sites.len() == sites.capacity() && !sites.contains_key(&site) {
            sites.retain(|_, bucket| !bucket.is_full(now));
        }
        let new = || TokenBucket::new(self.rate.times(site.shares()), now);
        Some(take(sites.entry(site).or_insert_with(new)))
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn each_address_has_its_own_bucket_and_this_machine_has_none() {
        let buckets = SiteBuckets::new(Rate {
            burst: 2_000,
            per_second: 10,
        });
        let [one, other, local] =
            ["198.51.100.7", "198.51.100.8", "127.0.0.1"].map(|ip| Source::from(ip.parse::<IpAddr>().unwrap()));
        let now = Instant::now();
        let count = |source, now| (0..10_000).filter(|_| buckets.try_take(source, 1, now)).count();
        assert_eq!(
            [one, other, local, one].map(|source| count(source, now)),
            [2_000, 2_000, 10_000, 0]
        );
        assert_eq!(count(one, now + Duration::from_millis(10_050)), 100);
        assert_eq!(buckets.take(other, 50, now).as_millis(), 5_000);
    }
}
