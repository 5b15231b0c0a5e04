//! A limit on the new bytes that each address stores. It exists in memory only.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
    time::Instant,
};

use crate::{
    source::{Site, Source},
    token_bucket::{Rate, TokenBucket},
};

const GIB: u64 = 1024 * 1024 * 1024;

/// Bytes that one address may store: 2 GiB at once, then 2 GiB a day. 400 people in one building
/// can upload a store of 5 MB each.
const RATE: Rate = Rate {
    burst: 2 * GIB,
    per_second: 2 * GIB / (24 * 60 * 60),
};

/// Number of sites from which on those with a full bucket are removed.
const PRUNE_THRESHOLD: usize = 1_024;

/// The token buckets of all sites that have stored data in the last day.
#[derive(Debug, Default)]
pub(super) struct Quota(Mutex<HashMap<Site, TokenBucket>>);

impl Quota {
    /// Counts new bytes. Returns false if they exceed the limit; then they are not counted.
    pub(super) fn try_charge(&self, source: Source, bytes: u64, now: Instant) -> bool {
        if source.is_local() {
            return true;
        }
        let mut sites = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if sites.len() >= PRUNE_THRESHOLD && sites.len() == sites.capacity() {
            sites.retain(|_, bucket| !bucket.is_full(now));
        }
        let site = source.site();
        sites
            .entry(site)
            .or_insert_with(|| TokenBucket::new(RATE.times(site.shares()), now))
            .try_take_all(bytes, now)
    }
}

#[cfg(test)]
mod tests {
    use std::{net::IpAddr, time::Duration};

    use super::*;

    #[test]
    fn an_address_stores_more_on_the_next_day() {
        let quota = Quota::default();
        let [one, other, local] =
            ["198.51.100.7", "198.51.100.8", "127.0.0.1"].map(|ip| Source::from(ip.parse::<IpAddr>().unwrap()));
        let now = Instant::now();
        let count = |source, now| {
            (0..10_000)
                .filter(|_| quota.try_charge(source, GIB / 1_000, now))
                .count()
        };
        assert_eq!(count(one, now), 2_000);
        assert_eq!(count(other, now), 2_000);
        assert_eq!(count(local, now), 10_000);
        assert_eq!(count(one, now), 0);
        let next_day = count(one, now + Duration::from_secs(24 * 60 * 60));
        assert!((1_999..=2_000).contains(&next_day), "{next_day}");
    }
}
