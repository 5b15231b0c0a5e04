//! Tries of hashes over a version vector or over the live dots. Two peers compare them level by
//! level.

use alloc::vec::Vec;

use super::Source;
use crate::{
    causality::{VersionVector, event_fingerprint},
    id::AuthorId,
    ordered::{OrderedMap, OrderedSet},
    wire::{AuthorTable, Bits, Item, LiveItem, Prefix, RADIX, SampleRate, masked, write_inner, write_leaf},
};

/// An item that a trie can hold, with the bounds of its encoding.
pub(super) trait TrieItem: Item + Clone + PartialEq {
    /// The most bytes of a node that is sent in full, and not as fingerprints of its children.
    /// About as many as the fingerprints would take, or more where round trips cost more than
    /// bytes.
    const LEAF_BYTES_MAX: usize;
    /// The longest item in bytes. A single item is always sent in full.
    const ITEM_BYTES_MAX: usize;
    /// Appends the bytes of the item that are hashed.
    fn write_hash_input(&self, out: &mut Vec<u8>);
}

impl TrieItem for u64 {
    // A vector of about fifty authors is sent in one round trip.
    const LEAF_BYTES_MAX: usize = 1_024;
    const ITEM_BYTES_MAX: usize = 26;

    fn write_hash_input(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_le_bytes());
    }
}

impl TrieItem for LiveItem {
    const LEAF_BYTES_MAX: usize = 128;
    const ITEM_BYTES_MAX: usize = Self::BYTES_MAX;

    fn write_hash_input(&self, out: &mut Vec<u8>) {
        let words = match self {
            Self::Dots(bits) => &bits[..],
            Self::Fingerprints(fingerprints) => fingerprints,
        };
        words.iter().for_each(|word| out.extend_from_slice(&word.to_le_bytes()));
    }
}

/// Items ordered by key, with the salt of their fingerprints.
#[derive(Clone, Debug)]
pub(super) struct Trie<I> {
    pub(super) salt: u64,
    pub(super) items: Vec<(u128, I)>,
}

impl Trie<u64> {
    /// Returns the trie of a version vector.
    pub(super) fn of_vector(salt: u64, vector: &VersionVector) -> Self {
        let items = vector.iter().map(|(author, n)| (u128::from_be_bytes(author.0), n));
        Self {
            salt,
            items: items.collect(),
        }
    }
}

/// How many bytes are hashed at once. BLAKE3 is several times as fast with many bytes as with few.
const HASH_BUFFER_BYTES: usize = 4_096;

/// Returns the author of a key in the trie of a vector.
pub(super) fn author_of(key: u128) -> AuthorId {
    AuthorId(key.to_be_bytes())
}

/// The number of bits that hold the block in a key of the trie of live dots. A dot's number is at
/// most 2^52, so the index of a block of 256 dots is at most 2^44.
const BLOCK_BITS: u32 = 44;

impl Trie<LiveItem> {
    /// Returns the trie of the live dots that `vector` covers, for each author only up to the limit
    /// in `limits`, if there is one. It contains event fingerprints for a share of the blocks.
    /// `authors` must begin with the authors of `vector` in order.
    pub(super) fn of_leaves(
        (salt, sample_rate): (u64, SampleRate),
        source: &impl Source,
        authors: &AuthorTable,
        vector: &VersionVector,
        limits: &OrderedMap<AuthorId, u64>,
    ) -> Self {
        let mut items = Vec::new();
        let mut last = None;
        // Events of authors with known forks are compared in addition to the share.
        let forked: OrderedSet<AuthorId> = source.forks().map(|fork| fork.dot.author).collect();
        let mut forked_budget = if sample_rate == SampleRate::default() {
            0
        } else {
            FORKED_FINGERPRINTS_MAX
        };
        for leaf in source.leaves() {
            // The blocks of one author come in a row.
            let (number, upto) = match last {
                Some((author, bound)) if author == leaf.author => bound,
                _ => {
                    let upto = vector.get(&leaf.author);
                    let upto = limits.get(&leaf.author).map_or(upto, |limit| upto.min(*limit));
                    let bound = (authors.number(&leaf.author).unwrap_or(0), upto);
                    last = Some((leaf.author, bound));
                    bound
                }
            };
            let live = masked(&leaf.live, leaf.block, source.block_dots(), upto);
            if live != Bits::default() {
                // A block has up to two keys: `2 * half` for the bitmap of its live dots, and
                // `2 * half + 1` for the fingerprints of their events.
                let half = u128::from(number) << BLOCK_BITS | u128::from(leaf.block);
                items.push((half << 1, LiveItem::Dots(live)));
                let is_suspect = forked_budget > 0 && forked.contains(&leaf.author);
                if is_suspect || is_sampled(sample_rate, salt, half) {
                    let first = leaf.block * source.block_dots();
                    let events = source.live(leaf.author, first, upto.min(first + source.block_dots()));
                    let fingerprints: Vec<u64> = events.map(|event| event_fingerprint(salt, &event)).collect();
                    forked_budget = forked_budget.saturating_sub(if is_suspect { fingerprints.len() } else { 0 });
                    items.push((half << 1 | 1, LiveItem::Fingerprints(fingerprints)));
                }
            }
        }
        items.sort_unstable_by_key(|(node, _)| *node);
        Self { salt, items }
    }
}

/// The most live events of authors with forks whose fingerprints are compared, in addition to those
/// of the share.
const FORKED_FINGERPRINTS_MAX: usize = 4 * 1024;

/// Returns the author and the block of a key in the trie of live dots.
pub(super) fn block_of(key: u128, authors: &AuthorTable) -> Option<(AuthorId, u64)> {
    let half = (key >> 1) as u64;
    let author = authors.author(half >> BLOCK_BITS)?;
    Some((author, half & ((1 << BLOCK_BITS) - 1)))
}

/// Whether the event fingerprints of a block are compared. Each salt selects other blocks, so that
/// over time all are compared.
pub(super) fn is_sampled(sample_rate: SampleRate, salt: u64, half_key: u128) -> bool {
    match sample_rate.0 {
        0 => false,
        1 => true,
        sample_rate => {
            let mut bytes = [0; 24];
            bytes[..8].copy_from_slice(&salt.to_le_bytes());
            bytes[8..].copy_from_slice(&half_key.to_le_bytes());
            let hash = blake3::hash(&bytes);
            let random = hash.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes);
            // One hash in 2^k ends with k zero bits, so each step of the rate halves the share.
            random.trailing_zeros() >= u32::from(sample_rate - 1)
        }
    }
}

impl<I: TrieItem> Trie<I> {
    pub(super) fn below(&self, prefix: &Prefix) -> &[(u128, I)] {
        below(&self.items, prefix)
    }

    pub(super) fn fingerprint(&self, items: &[(u128, I)]) -> u64 {
        let mut hasher = blake3::Hasher::new();
        let mut bytes = Vec::with_capacity(HASH_BUFFER_BYTES.min(8 + size_of_val(items)));
        bytes.extend_from_slice(&self.salt.to_le_bytes());
        for (key, item) in items {
            if bytes.len() + size_of::<u128>() + I::ITEM_BYTES_MAX > HASH_BUFFER_BYTES {
                hasher.update(&bytes);
                bytes.clear();
            }
            bytes.extend_from_slice(&key.to_le_bytes());
            item.write_hash_input(&mut bytes);
        }
        hasher.update(&bytes);
        let mut first = [0; 8];
        first.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
        u64::from_le_bytes(first)
    }

    /// Appends the node below a prefix. For an inner node, returns its own prefix and a bit for
    /// each child.
    pub(super) fn write_node(&self, requested: &Prefix, out: &mut Vec<u8>) -> Option<(Prefix, u16)> {
        let items = self.below(requested);
        let [(first, _), .., (last, _)] = items else {
            write_leaf(items, out);
            return None;
        };
        let start = out.len();
        // Each item takes at least two bytes, so a node with more items cannot fit.
        if items.len() <= I::LEAF_BYTES_MAX / 2 {
            write_leaf(items, out);
            if out.len() - start <= I::LEAF_BYTES_MAX {
                return None;
            }
            out.truncate(start);
        }
        let prefix = Prefix::common(*first, *last);
        let (mut children, mut present) = ([None; RADIX], 0);
        for (child, fingerprint) in children.iter_mut().enumerate() {
            let below = prefix
                .child(child)
                .map(|child| below(items, &child))
                .unwrap_or_default();
            if !below.is_empty() {
                *fingerprint = Some(self.fingerprint(below));
                present |= 1 << child;
            }
        }
        write_inner(requested, &prefix, &children, out);
        Some((prefix, present))
    }
}

pub(super) fn below<'a, I>(items: &'a [(u128, I)], prefix: &Prefix) -> &'a [(u128, I)] {
    let keys = prefix.keys();
    let first = items.partition_point(|(key, _)| key < keys.start());
    let count = items[first..].partition_point(|(key, _)| key <= keys.end());
    &items[first..first + count]
}
