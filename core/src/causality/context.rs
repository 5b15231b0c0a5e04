//! The causal context of a reader: the siblings that it has read under a key.

use alloc::vec::Vec;

use crate::id::{AuthorId, Dot};

/// The dots of the siblings that a reader has read. A write that carries a context supersedes
/// exactly these siblings. Any other sibling stays, as a conflict that the application can show.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Context {
    /// Sorted for binary search: there may be thousands.
    dots: Vec<Dot>,
    /// The amounts of the subtotals among them, each with the index of its dot, in that order.
    amounts: Vec<(u16, i64)>,
}

/// The most dots that [`Context::decode`] accepts. No key ever has more siblings.
const CONTEXT_DOTS_MAX: usize = 65_536;

const DOT_BYTES: usize = 24;
const AMOUNT_BYTES: usize = 10;

impl Context {
    /// Returns a context with these dots, in any order.
    pub fn new(dots: impl IntoIterator<Item = Dot>) -> Self {
        let mut dots: Vec<Dot> = dots.into_iter().collect();
        dots.sort_unstable();
        let amounts = Vec::new();
        Self { dots, amounts }
    }

    /// Adds the amounts of the subtotals among its dots.
    pub(crate) fn with_subtotals(mut self, subtotals: impl Iterator<Item = (Dot, i64)>) -> Self {
        let indexed = |(dot, amount)| Some((u16::try_from(self.dots.binary_search(&dot).ok()?).ok()?, amount));
        self.amounts = subtotals.filter_map(indexed).collect();
        self.amounts.sort_unstable();
        self
    }

    /// Iterates over the subtotals that were read, with their amounts.
    pub(crate) fn subtotals(&self) -> impl Iterator<Item = (Dot, i64)> {
        self.amounts
            .iter()
            .map(|(at, amount)| (self.dots[usize::from(*at)], *amount))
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
    /// number: 8). With subtotals, 10 bytes for each follow (index: 2, amount: 8), and then their
    /// number (3), which makes the length odd. Numbers are little-endian.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.dots.len() * DOT_BYTES);
        for dot in &self.dots {
            bytes.extend_from_slice(&dot.author.0);
            bytes.extend_from_slice(&dot.n.to_le_bytes());
        }
        for (at, amount) in &self.amounts {
            bytes.extend_from_slice(&at.to_le_bytes());
            bytes.extend_from_slice(&amount.to_le_bytes());
        }
        if !self.amounts.is_empty() {
            bytes.extend_from_slice(&self.amounts.len().to_le_bytes()[..3]);
        }
        bytes
    }

    /// Decodes the bytes of [`Self::encode`]. Returns `None` for any others.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (bytes, amounts) = match bytes.split_last_chunk() {
            Some((bytes, &[low, middle, high])) if bytes.len() % 2 == 0 => {
                let count = core::num::NonZero::new(u32::from_le_bytes([low, middle, high, 0]))?;
                bytes.split_at(bytes.len().checked_sub(count.get() as usize * AMOUNT_BYTES)?)
            }
            _ => (bytes, &[][..]),
        };
        let amounts = amounts.as_chunks::<AMOUNT_BYTES>().0.iter();
        let amounts =
            amounts.map(|&[low, high, amount @ ..]| (u16::from_le_bytes([low, high]), i64::from_le_bytes(amount)));
        let amounts = Vec::from_iter(amounts);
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
        let are_indexes = amounts.last().is_none_or(|(at, _)| usize::from(*at) < dots.len());
        (dots.is_sorted() && amounts.is_sorted() && are_indexes).then_some(Self { dots, amounts })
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

    #[test]
    fn a_context_keeps_the_amounts_of_its_subtotals() {
        let [one, other] = [7, 8].map(|author| Dot::new(AuthorId([author; 16]), 3));
        let bytes = Context::new([one, other])
            .with_subtotals([(other, -500)].into_iter())
            .encode();
        assert!(Context::decode(&bytes).unwrap().subtotals().eq([(other, -500)]));
        assert_eq!(Context::decode(&bytes[24..]), None);
    }
}
