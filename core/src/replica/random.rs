//! Pseudo-random numbers from the seed that the driver provides.

use crate::id::{AuthorId, MemberId};

/// A stream of pseudo-random numbers: BLAKE3 keyed with the seed, over a counter.
#[derive(Clone, Debug)]
pub(super) struct Random {
    seed: [u8; 32],
    counter: u64,
}

impl Random {
    pub(super) fn new(seed: [u8; 32]) -> Self {
        Self { seed, counter: 0 }
    }

    /// Returns a new author id of a member.
    pub(super) fn author(&mut self, MemberId(member): MemberId) -> AuthorId {
        let block = self.block();
        let mut author = [0; 16];
        author[..8].copy_from_slice(&block[..8]);
        author[8..].copy_from_slice(&member);
        AuthorId(author)
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        let block = self.block();
        let mut number = [0; 8];
        number.copy_from_slice(&block[..8]);
        u64::from_le_bytes(number)
    }

    /// Returns a number below `end`, which must not be 0. The modulo bias is negligible for every
    /// use here.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.next_u64() % end
    }

    fn block(&mut self) -> [u8; 32] {
        self.counter += 1;
        *blake3::keyed_hash(&self.seed, &self.counter.to_le_bytes()).as_bytes()
    }
}
