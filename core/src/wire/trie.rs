//! Nodes of a trie over 128-bit keys, as a descent sends them.
//!
//! ```text
//! node     = varint 0, varint count, count x item     a leaf: all items below the requested prefix
//!          | varint 1 + k, k hex digits (two a byte, high first, the last byte filled with 0),
//!            children (2), fingerprint (8) of each
//! children = one bit for each of the 16 that are not empty, little-endian
//! ```
//!
//! The k digits extend the requested prefix as far as all keys below it agree. The children are
//! below the extended prefix.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::{
    Bits, WireError,
    bytes::{Reader, Writer},
    frame::VARINT_BYTES_MAX,
    leaves::{read_bits, write_bits},
};
use crate::limits::DOT_NUMBER_MAX;

/// A prefix of keys: `digits` hex digits. The remaining bits are 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Prefix {
    bits: u128,
    digits: u8,
}

/// The number of hex digits of a key.
const DIGITS_MAX: u8 = 32;

/// The most children of a node.
pub const RADIX: usize = 16;

impl Prefix {
    /// Returns the longest common prefix of two keys.
    pub fn common(first: u128, last: u128) -> Self {
        let digits = ((first ^ last).leading_zeros() / 4) as u8;
        Self {
            bits: first & mask(digits),
            digits,
        }
    }

    /// Returns the range of keys with this prefix.
    pub fn keys(&self) -> RangeInclusive<u128> {
        self.bits..=self.bits | !mask(self.digits)
    }

    /// Returns the prefix extended by the digit `child`. `None` if this prefix is a whole key.
    pub fn child(&self, child: usize) -> Option<Self> {
        (self.digits < DIGITS_MAX && child < RADIX).then(|| Self {
            bits: self.bits | (child as u128) << (124 - 4 * u32::from(self.digits)),
            digits: self.digits + 1,
        })
    }

    /// Whether `other` begins with this prefix.
    pub fn contains(&self, other: &Self) -> bool {
        self.digits <= other.digits && self.keys().contains(&other.bits)
    }
}

/// Returns a mask of the first `digits` hex digits.
fn mask(digits: u8) -> u128 {
    u128::MAX.checked_shl(128 - 4 * u32::from(digits)).unwrap_or(0)
}

/// A node as a peer has sent it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(clippy::large_enum_variant, reason = "a node is processed and dropped, never stored")]
pub enum Node<I> {
    /// All items below the requested prefix, ordered by key.
    Leaf(Vec<(u128, I)>),
    /// A node with children: the prefix where the keys begin to differ, and the children's
    /// fingerprints.
    Inner {
        /// The longest prefix that all keys share.
        prefix: Prefix,
        /// The fingerprints, indexed by digit; `None` where there are no keys.
        children: [Option<u64>; RADIX],
    },
}

/// An item that a trie can hold.
pub trait Item: Sized {
    /// Appends the item with its key. `previous` is the key before it in the leaf.
    fn write(&self, key: u128, previous: Option<u128>, out: &mut Vec<u8>);
    /// Reads an item that `write` wrote, with its key.
    ///
    /// # Errors
    /// If the bytes are malformed.
    fn read(bytes: &mut NodeReader<'_>, previous: Option<u128>) -> Result<(u128, Self), WireError>;
}

/// Appends a leaf.
pub fn write_leaf<I: Item>(items: &[(u128, I)], out: &mut Vec<u8>) {
    out.varint(0);
    out.varint(items.len() as u64);
    let mut previous = None;
    for (key, item) in items {
        item.write(*key, previous, out);
        previous = Some(*key);
    }
}

/// Appends an inner node that answers the request for `requested`.
pub fn write_inner(requested: &Prefix, prefix: &Prefix, children: &[Option<u64>; RADIX], out: &mut Vec<u8>) {
    let more = prefix.digits - requested.digits;
    out.varint(1 + u64::from(more));
    let digits = prefix.bits.checked_shl(4 * u32::from(requested.digits)).unwrap_or(0);
    out.put(&digits.to_be_bytes()[..usize::from(more).div_ceil(2)]);
    let mut present = 0_u16;
    for (child, fingerprint) in children.iter().enumerate() {
        present |= u16::from(fingerprint.is_some()) << child;
    }
    out.put(&present.to_le_bytes());
    for fingerprint in children.iter().flatten() {
        out.put(&fingerprint.to_le_bytes());
    }
}

/// Appends a limit to the payload of JUDGE: the index of an author in the announced vector, and how
/// many of its events the sender has.
///
/// ```text
/// limit = varint index, varint number
/// ```
pub fn write_limit(author: u64, n: u64, out: &mut Vec<u8>) {
    out.varint(author);
    out.varint(n);
}

/// The longest limit in bytes.
pub const LIMIT_BYTES_MAX: usize = 20;

/// Reads the limits in the payload of JUDGE.
///
/// # Errors
/// If the bytes are malformed.
pub fn read_limits(bytes: &[u8]) -> Result<Vec<(u64, u64)>, WireError> {
    let mut reader = Reader::new(bytes);
    let mut limits = Vec::new();
    while !reader.is_empty() {
        limits.push((reader.varint()?, reader.varint()?));
    }
    Ok(limits)
}

/// The longest inner node in bytes.
pub const INNER_BYTES_MAX: usize = 1 + 16 + 2 + 8 * RADIX;

/// Reads nodes, one for each requested prefix.
#[derive(Clone, Debug)]
pub struct NodeReader<'a> {
    pub(super) reader: Reader<'a>,
}

impl<'a> NodeReader<'a> {
    /// Begins to read a payload.
    pub fn new(nodes: &'a [u8]) -> Self {
        Self {
            reader: Reader::new(nodes),
        }
    }

    /// Whether all nodes were read.
    pub fn is_empty(&self) -> bool {
        self.reader.is_empty()
    }

    /// Reads the node that answers the request for `requested`.
    ///
    /// # Errors
    /// If the bytes are malformed, or the node belongs to another prefix.
    pub fn node<I: Item>(&mut self, requested: &Prefix) -> Result<Node<I>, WireError> {
        let head = self.reader.varint()?;
        if head == 0 {
            return self.leaf(requested).map(Node::Leaf);
        }
        let more = u8::try_from(head - 1).ok();
        let digits = more
            .and_then(|more| requested.digits.checked_add(more))
            .filter(|digits| *digits < DIGITS_MAX)
            .ok_or(WireError::OutOfRange("digits of a node"))?;
        let mut longer = [0; 16];
        let length = usize::from(digits - requested.digits).div_ceil(2);
        longer[..length].copy_from_slice(self.reader.take(length)?);
        let longer = u128::from_be_bytes(longer)
            .checked_shr(4 * u32::from(requested.digits))
            .unwrap_or(0);
        if longer & !mask(digits) != 0 {
            return Err(WireError::OutOfRange("digits of a node"));
        }
        let prefix = Prefix {
            bits: requested.bits | longer,
            digits,
        };
        let present = u16::from_le_bytes(self.reader.array()?);
        let mut children = [None; RADIX];
        for (child, fingerprint) in children.iter_mut().enumerate() {
            if present >> child & 1 == 1 {
                *fingerprint = Some(u64::from_le_bytes(self.reader.array()?));
            }
        }
        Ok(Node::Inner { prefix, children })
    }

    fn leaf<I: Item>(&mut self, requested: &Prefix) -> Result<Vec<(u128, I)>, WireError> {
        let count = self.reader.varint()?;
        // Collected one by one, without allocating for `count` in advance: each item takes at least
        // two bytes, so the length of the frame bounds them.
        let mut items: Vec<(u128, I)> = Vec::new();
        for _ in 0..count {
            let previous = items.last().map(|(key, _)| *key);
            let (key, item) = I::read(self, previous)?;
            if !requested.keys().contains(&key) || previous.is_some_and(|previous| key <= previous) {
                return Err(WireError::OutOfRange("key of a node"));
            }
            items.push((key, item));
        }
        Ok(items)
    }
}

/// An item in the trie of a version vector. The key is the author's id, the item its count.
///
/// ```text
/// item = author (16), varint count
/// ```
impl Item for u64 {
    fn write(&self, key: u128, _previous: Option<u128>, out: &mut Vec<u8>) {
        out.put(&key.to_be_bytes());
        out.varint(*self);
    }

    fn read(bytes: &mut NodeReader<'_>, _previous: Option<u128>) -> Result<(u128, Self), WireError> {
        let key = u128::from_be_bytes(bytes.reader.array()?);
        let count = bytes.reader.varint()?;
        if (1..=DOT_NUMBER_MAX).contains(&count) {
            Ok((key, count))
        } else {
            Err(WireError::OutOfRange("count in a vector"))
        }
    }
}

/// An item in the trie of live dots. Bitmaps have the key `(index of the author in the receiver's
/// vector << 44 | block) << 1`, and the fingerprints of the block's events the key that follows.
///
/// ```text
/// item = varint (half the key - half the previous item's key; the first item: half the key),
///        bitmap | 98, varint count, count x print (8)
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LiveItem {
    /// A bitmap of the live dots of a block.
    Dots(Bits),
    /// The fingerprints of the live events of a block, in order.
    Fingerprints(Vec<u64>),
}

/// Marks fingerprints. Stands in the place of the first byte of a bitmap, which is at most 97.
const FINGERPRINTS: u8 = 98;

impl LiveItem {
    /// The longest item in bytes: the fingerprints of a block of 256 dots.
    pub const BYTES_MAX: usize = VARINT_BYTES_MAX + 1 + 2 + 256 * size_of::<u64>();
}

impl Item for LiveItem {
    fn write(&self, key: u128, previous: Option<u128>, out: &mut Vec<u8>) {
        // Half a key fits 64 bits.
        out.varint(((key >> 1) - previous.map_or(0, |previous| previous >> 1)) as u64);
        match self {
            Self::Dots(bits) => write_bits(bits, out),
            Self::Fingerprints(fingerprints) => {
                out.byte(FINGERPRINTS);
                out.varint(fingerprints.len() as u64);
                fingerprints
                    .iter()
                    .for_each(|fingerprint| out.put(&fingerprint.to_le_bytes()));
            }
        }
    }

    fn read(bytes: &mut NodeReader<'_>, previous: Option<u128>) -> Result<(u128, Self), WireError> {
        let skipped = u128::from(bytes.reader.varint()?);
        let half = previous.map_or(0, |previous| previous >> 1) + skipped;
        if bytes.reader.clone().byte()? != FINGERPRINTS {
            let (bits, more) = read_bits(&mut bytes.reader)?;
            if more > 0 {
                return Err(WireError::OutOfRange("run in a node"));
            }
            return Ok((half << 1, Self::Dots(bits)));
        }
        bytes.reader.byte()?;
        let count = bytes.reader.length("prints", 256)?;
        let fingerprints = (0..count).map(|_| bytes.reader.array().map(u64::from_le_bytes));
        Ok((
            half << 1 | 1,
            Self::Fingerprints(fingerprints.collect::<Result<_, _>>()?),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_contains_the_keys_that_begin_with_it() {
        let root = Prefix::default();
        assert_eq!(root.keys(), 0..=u128::MAX);
        let child = root.child(0xa).and_then(|prefix| prefix.child(1)).expect("not whole");
        assert_eq!(child.keys(), 0xa1 << 120..=(0xa2 << 120) - 1);
        assert!(root.contains(&child) && !child.contains(&root) && child.contains(&child));
        let whole = Prefix::common(5, 5);
        assert_eq!((whole.keys(), whole.child(0)), (5..=5, None));
        assert_eq!(Prefix::common(0xa1 << 120, (0xa2 << 120) - 1), child);
    }

    #[test]
    fn inner_nodes_round_trip_for_prefixes_of_any_length() {
        for (requested, digits) in [(0, 0), (0, 1), (0, 31), (1, 3), (7, 24), (31, 31)] {
            let key = 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef_u128;
            let prefix = |digits: u8| Prefix {
                bits: key & mask(digits),
                digits,
            };
            let (requested, prefix) = (prefix(requested), prefix(digits));
            let mut children = [None; RADIX];
            (children[0], children[15]) = (Some(7), Some(u64::MAX));
            let mut out = Vec::new();
            write_inner(&requested, &prefix, &children, &mut out);
            let mut reader = NodeReader::new(&out);
            let node = reader.node::<u64>(&requested);
            assert_eq!(node, Ok(Node::Inner { prefix, children }));
            assert!(reader.is_empty());
        }
    }
}
