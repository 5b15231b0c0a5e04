//! The causal context of a reader: the siblings that it has read under a key.

use alloc::vec::Vec;

use crate::id::{AuthorId, Dot};

/// The dots of the siblings that a reader has read. A write that carries a context supersedes
/// exactly these siblings. Any other sibling stays, as a conflict that the application can show.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Context {
    /// Sorted for binary search: there may be thousands.
    dots: Vec<Dot>,
}

/// The most dots that [`Context::decode`] accepts. No key ever has more siblings.
const CONTEXT_DOTS_MAX: usize = 65_536;

const DOT_BYTES: usize = 24;

impl Context {
    /// Returns a context with these dots, in any order.
    pub fn new(dots: impl IntoIterator<Item = Dot>) -> Self {
        let mut dots: Vec<Dot> = dots.into_iter().collect();
        dots.sort_unstable();
        Self { dots }
    }

    /// Whether the context contains the dot.
    pub fn contains(&self, dot: &Dot) -> bool {
        self.dots.binary_search(dot).is_ok()
    }

    /// Returns the dots in ascending order.
    pub fn dots(&self) -> &[Dot] {
        &self.dots
    }

    /// Encodes the context as opaque bytes, for callers outside Rust: 24 bytes per dot (author: 16,
    /// number: 8, little-endian).
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.dots.len() * DOT_BYTES);
        for dot in &self.dots {
            bytes.extend_from_slice(&dot.author.0);
            bytes.extend_from_slice(&dot.n.to_le_bytes());
        }
        bytes
    }

    /// Decodes the bytes of [`Self::encode`]. Returns `None` for any others.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (dots, rest) = bytes.as_chunks::<DOT_BYTES>();
        if !rest.is_empty() || dots.len() > CONTEXT_DOTS_MAX {
            return None;
        }
        let dots = dots.iter().map(|dot| {
            let (author, n) = dot.split_first_chunk::<16>()?;
            Some(Dot::new(AuthorId(*author), u64::from_le_bytes(n.try_into().ok()?)))
        });
        let dots: Vec<Dot> = dots.collect::<Option<_>>()?;
        // Each context has exactly one encoding, with the dots in ascending order.
        dots.is_sorted().then_some(Self { dots })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_round_trips_and_malformed_bytes_are_rejected() {
        let context = Context::new([Dot::new(AuthorId([7; 16]), 3), Dot::new(AuthorId([8; 16]), u64::MAX)]);
        let bytes = context.encode();
        assert_eq!(Context::decode(&bytes), Some(context));
        assert_eq!(Context::decode(&bytes[..47]), None);
        assert_eq!(Context::decode(&[&bytes[24..], &bytes[..24]].concat()), None);
        assert_eq!(Context::decode(&[]), Some(Context::default()));
    }
}
