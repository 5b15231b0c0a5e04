//! A keyed hash for keys and dots, against hash flooding by peers.

use core::hash::{Hash, Hasher as _};

use foldhash::{SharedSeed, fast::FoldHasher};

/// Hashes with a secret, so that nobody can choose inputs that collide. The secret comes from the
/// replica's seed, so that the same inputs give the same run.
///
/// foldhash multiplies two words of the input, each masked with a seed of its own. Both seeds have
/// to be secret: an input that cancels a known one makes the product zero, whatever the other is.
#[derive(Clone, Debug)]
pub(super) struct SecretHasher {
    seed: u64,
    shared_seed: SharedSeed,
}

impl SecretHasher {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            seed,
            shared_seed: SharedSeed::from_u64(seed),
        }
    }

    pub(super) fn hash(&self, value: impl Hash) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.seed, &self.shared_seed);
        value.hash(&mut hasher);
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_that_cancel_the_public_seed_do_not_collide() {
        const PUBLIC_SEED: u128 = 0xc0ac_29b7_c97c_50dd;
        let hasher = SecretHasher::new(7);
        assert_ne!(hasher.hash(PUBLIC_SEED << 64 | 1), hasher.hash(PUBLIC_SEED << 64 | 2));
    }
}
