//! Values for tests that count bytes.

use alloc::{vec, vec::Vec};

/// Returns bytes that cannot be compressed, and that differ from seed to seed.
pub fn noise(seed: impl AsRef<[u8]>, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new()
        .update(seed.as_ref())
        .finalize_xof()
        .fill(&mut bytes);
    bytes
}
