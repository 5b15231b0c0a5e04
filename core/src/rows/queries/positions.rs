//! A list of positions in one buffer, which keeps the best ones and sorts them.

use alloc::vec::Vec;
use core::{cmp::Ordering, mem};

use crate::causality::compare_bytes;

/// The first positions, in one direction, of all that were offered.
#[derive(Debug)]
pub(super) struct Positions {
    bytes: Vec<u8>,
    items: Vec<Item>,
    /// How many are wanted. There may be up to twice as many.
    wanted: usize,
    is_reverse: bool,
    /// The worst wanted one, once others have been dropped.
    worst: Option<Item>,
}

#[derive(Clone, Copy, Debug)]
struct Item {
    /// The first 16 bytes, which decide most comparisons without a look at the buffer.
    head: [u64; 2],
    start: u32,
    /// A position has at most some kilobytes for each column.
    length: u32,
    id_at: u32,
}

impl Positions {
    pub(super) fn new(wanted: usize, is_reverse: bool) -> Self {
        Self {
            bytes: Vec::new(),
            items: Vec::new(),
            wanted: wanted.max(1),
            is_reverse,
            worst: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// Returns whether enough positions are better than any that begins with these sort keys. No
    /// sort key begins with another one, so they decide unless they are equal.
    pub(super) fn excludes(&self, sort_keys: &[u8]) -> bool {
        self.worst.is_some_and(|worst| {
            let order = compare_bytes(sort_keys, &worst.position(&self.bytes)[..worst.id_at as usize]);
            order
                == if self.is_reverse {
                    Ordering::Less
                } else {
                    Ordering::Greater
                }
        })
    }

    /// Adds a position with the offset of its id, unless enough better ones are known. Returns
    /// whether it has.
    pub(super) fn offer(&mut self, position: &[u8], id_at: usize) -> bool {
        if let Some(worst) = self.worst
            && (position < worst.position(&self.bytes)) == self.is_reverse
        {
            return false;
        }
        let mut head = [0; 16];
        match position.first_chunk() {
            Some(first) => head = *first,
            None => head[..position.len()].copy_from_slice(position),
        }
        let head = u128::from_be_bytes(head);
        self.items.push(Item {
            head: [(head >> 64) as u64, head as u64],
            start: self.bytes.len() as u32,
            length: position.len() as u32,
            id_at: id_at as u32,
        });
        self.bytes.extend_from_slice(position);
        if self.items.len() >= self.wanted.saturating_mul(2) {
            self.trim();
        }
        true
    }

    /// Drops all but the wanted ones.
    pub(super) fn trim(&mut self) {
        if self.items.len() <= self.wanted {
            return;
        }
        self.select(self.wanted - 1);
        self.items.truncate(self.wanted);
        let former = mem::take(&mut self.bytes);
        for item in &mut self.items {
            let position = item.position(&former);
            item.start = self.bytes.len() as u32;
            self.bytes.extend_from_slice(position);
        }
        self.worst = self.items.last().copied();
    }

    /// Drops the first `skipped`, and sorts the others. Returns the last skipped position.
    pub(super) fn sort_after(&mut self, skipped: usize) -> Option<Vec<u8>> {
        self.trim();
        let last_skipped = skipped.min(self.items.len()).checked_sub(1).and_then(|last| {
            self.select(last);
            self.items.drain(..=last).next_back()
        });
        // Compiled for size, `sort_unstable_by` is a heapsort, which is slower.
        self.items
            .sort_by(|one, other| one.compare(other, &self.bytes, self.is_reverse));
        Some(last_skipped?.position(&self.bytes).to_vec())
    }

    /// Iterates over the positions, each with the offset of its id.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], usize)> {
        let items = self.items.iter();
        items.map(|item| (item.position(&self.bytes), item.id_at as usize))
    }

    /// Moves the item of a rank to its place, with all better ones before it.
    fn select(&mut self, rank: usize) {
        let compare = |one: &Item, other: &Item| one.compare(other, &self.bytes, self.is_reverse);
        self.items.select_nth_unstable_by(rank, compare);
    }
}

impl Item {
    fn compare(&self, other: &Self, bytes: &[u8], is_reverse: bool) -> Ordering {
        let order = (self.head[0], self.head[1]).cmp(&(other.head[0], other.head[1]));
        let order = order.then_with(|| self.position(bytes).cmp(other.position(bytes)));
        if is_reverse { order.reverse() } else { order }
    }

    fn position<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.start as usize..][..self.length as usize]
    }
}
