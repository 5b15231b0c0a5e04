//! How much less often each store polls its relays when many share an endpoint.

use std::time::Duration;

/// Up to so many stores poll at the normal rate. More share the requests of that many.
const STORES_AT_FULL_RATE: usize = 6;

/// The slowest pace: a mailbox is then read every eleven minutes, and a registration lasts for 50.
const FACTOR_MAX: usize = 10;

/// The factor for the intervals of polls. They only back up links and hints, which bring changes at
/// once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Pace(u32);

impl Default for Pace {
    fn default() -> Self {
        Self(1)
    }
}

impl Pace {
    pub(crate) fn of(stores: usize) -> Self {
        Self(stores.div_ceil(STORES_AT_FULL_RATE).clamp(1, FACTOR_MAX) as u32)
    }

    pub(crate) fn stretch(self, interval: Duration) -> Duration {
        interval * self.0
    }
}
