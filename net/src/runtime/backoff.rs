//! Exponential backoff with jitter. The jitter keeps many nodes that lost the same relay at the
//! same moment from all returning at the same moment.

use std::time::Duration;

use rand::{Rng, RngExt as _};

/// The parameters of a backoff.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    /// The approximate delay after the first failure.
    pub(crate) base: Duration,
    /// The approximate longest delay.
    pub(crate) cap: Duration,
}

impl Backoff {
    /// Returns the delay after this number of consecutive failures, counted from 1. It is random,
    /// between half of the exponential delay and all of it.
    pub(crate) fn delay(self, failures: u32, rng: &mut impl Rng) -> Duration {
        let doublings = failures.saturating_sub(1).min(16);
        let full = self.base.saturating_mul(1 << doublings).min(self.cap);
        jitter(full * 3 / 4, 1.0 / 3.0, rng)
    }
}

/// Returns a random duration that differs from `base` by at most the fraction `fraction`.
pub(crate) fn jitter(base: Duration, fraction: f64, rng: &mut impl Rng) -> Duration {
    let factor = 1.0 + fraction * (rng.random::<f64>() * 2.0 - 1.0);
    Duration::from_micros((base.as_secs_f64() * factor * 1e6) as u64)
}

#[cfg(test)]
mod tests {
    use rand::{SeedableRng as _, rngs::SmallRng};

    use super::*;

    #[test]
    fn doubles_the_delay_up_to_the_cap_with_jitter() {
        let backoff = Backoff {
            base: Duration::from_millis(300),
            cap: Duration::from_secs(10),
        };
        let mut rng = SmallRng::seed_from_u64(1);
        for (failures, full) in [
            (1, 300),
            (2, 600),
            (3, 1_200),
            (6, 9_600),
            (7, 10_000),
            (u32::MAX, 10_000),
        ] {
            for _ in 0..100 {
                let delay = backoff.delay(failures, &mut rng).as_millis();
                assert!((full / 2..=full).contains(&delay), "{failures} failures: {delay} ms");
            }
        }
    }
}
