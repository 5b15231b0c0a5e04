//! A run of neighbouring entries, with their keys in one buffer.

use alloc::{string::String, vec::Vec};

use super::{EntrySlot, LastUse, NO_PAGE, PageNumber};
use crate::{causality::Key, store::removals::Removes};

/// By how many entries a page grows. Doubling would leave a third of the memory unused.
const GROWTH: usize = 16;

/// The bits for the length of a key in a [`KeySpan`]. A key has at most 1 KiB.
const LENGTH_BITS: u32 = 12;

/// The place of a key in the buffer of its page.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeySpan(u32);

#[derive(Clone, Debug)]
pub(super) struct Page {
    /// In no order, so that an insertion moves none, and a removal one.
    pub(super) entries: Vec<EntrySlot>,
    /// The indexes of the entries: by key, and the winner of each key first.
    pub(super) order: Vec<u8>,
    /// The key of each entry, by its index. A binary search reads these and not the larger entries.
    spans: Vec<KeySpan>,
    /// The keys of removed entries stay until it is full.
    keys: String,
    /// By the index of the entry. It ends early, because the first write of a key removes nothing.
    removes: Vec<Removes>,
    /// No key of this page is less, and none of an earlier page is greater. The first page has
    /// none.
    pub(super) bound: Key,
    pub(super) previous: PageNumber,
    pub(super) next: PageNumber,
    /// No value of this page was last used earlier.
    pub(super) oldest_use: LastUse,
}

impl Default for Page {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
            order: Vec::new(),
            spans: Vec::new(),
            keys: String::new(),
            removes: Vec::new(),
            bound: Key::new(),
            previous: NO_PAGE,
            next: NO_PAGE,
            oldest_use: LastUse::NOT_EVICTABLE,
        }
    }
}

impl Page {
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// Returns the index of the entry at a place in the order.
    #[inline(always)]
    pub(super) fn at(&self, rank: usize) -> usize {
        usize::from(self.order[rank])
    }

    /// Returns the place of an entry in the order.
    pub(super) fn rank_of(&self, index: usize) -> usize {
        // Entries that were loaded lie in order.
        match self.at(index) == index {
            true => index,
            false => self.search_order(index),
        }
    }

    #[inline(always)]
    pub(super) fn key(&self, index: usize) -> &str {
        self.text(self.spans[index])
    }

    #[inline(always)]
    pub(super) fn text(&self, span: KeySpan) -> &str {
        let start = (span.0 >> LENGTH_BITS) as usize;
        &self.keys[start..start + span.len()]
    }

    pub(super) fn removes(&self, index: usize) -> Removes {
        self.removes.get(index).copied().unwrap_or(Removes::NONE)
    }

    /// Adds an entry at a place in the order, and returns its index.
    pub(super) fn insert(&mut self, rank: usize, key: &str, entry: EntrySlot, removes: Removes) -> usize {
        let index = self.len();
        if index == self.entries.capacity() {
            self.entries.reserve_exact(GROWTH);
            self.spans.reserve_exact(GROWTH);
        }
        if self.keys.len() + key.len() > self.keys.capacity() {
            self.compact_keys(key.len());
        }
        if removes != Removes::NONE {
            self.removes.resize(index, Removes::NONE);
            self.removes.push(removes);
        }
        self.spans.push(KeySpan::append(&mut self.keys, key));
        self.entries.push(entry);
        self.order.insert(rank, index as u8);
        index
    }

    /// Removes the entry at a place in the order. The entry with the last index takes its index.
    /// The span is valid for [`Self::text`] until the next insertion or [`Self::shrink`].
    pub(super) fn remove(&mut self, rank: usize) -> (EntrySlot, KeySpan, Removes) {
        let (index, last) = (self.at(rank), self.len() - 1);
        let last_rank = self.rank_of(last);
        self.order[last_rank] = index as u8;
        self.order.remove(rank);
        let (removes, last_removes) = (self.removes(index), self.removes(last));
        if let Some(place) = self.removes.get_mut(index) {
            *place = last_removes;
        }
        self.removes.truncate(last);
        (self.entries.swap_remove(index), self.spans.swap_remove(index), removes)
    }

    /// Reserves as much memory as a full page has needed. That page gives back its spare memory.
    pub(super) fn reserve_like(&mut self, full: &mut Self) {
        full.keys.shrink_to_fit();
        self.entries.reserve_exact(full.len());
        self.order.reserve_exact(full.len());
        self.spans.reserve_exact(full.len());
        let key_bytes = full.key_bytes();
        self.keys.reserve_exact(key_bytes + key_bytes / 8);
    }

    /// Releases memory after several removals.
    pub(super) fn shrink(&mut self) {
        if self.entries.capacity() > self.len() + 2 * GROWTH {
            self.entries.shrink_to(self.len() + GROWTH);
            self.spans.shrink_to(self.len() + GROWTH);
            self.removes.shrink_to_fit();
            self.compact_keys(0);
        }
    }

    /// Returns the bytes of the keys that are in use. Only those may decide the size of a buffer,
    /// which keeps it within the offsets of a [`KeySpan`].
    fn key_bytes(&self) -> usize {
        self.spans.iter().map(|span| span.len()).sum()
    }

    fn search_order(&self, index: usize) -> usize {
        memchr::memchr(index as u8, &self.order).expect("each index is in the order")
    }

    /// Moves the keys that are in use to a new buffer, with room for so many bytes and some more.
    fn compact_keys(&mut self, room: usize) {
        let bytes = room + self.key_bytes();
        let mut keys = String::with_capacity(bytes + bytes / 4);
        for index in 0..self.len() {
            self.spans[index] = KeySpan::append(&mut keys, self.key(index));
        }
        self.keys = keys;
    }
}

impl KeySpan {
    fn append(keys: &mut String, key: &str) -> Self {
        assert!(key.len() >> LENGTH_BITS == 0, "the length of each key was checked");
        assert!(keys.len() >> (u32::BITS - LENGTH_BITS) == 0, "a page has few keys");
        let span = Self((keys.len() as u32) << LENGTH_BITS | key.len() as u32);
        keys.push_str(key);
        span
    }

    #[inline(always)]
    fn len(self) -> usize {
        (self.0 & ((1 << LENGTH_BITS) - 1)) as usize
    }
}
