//! The live entries of a store in pages: sorted by key, and indexed by dot.
//!
//! The siblings of a key are neighbours, sorted by descending rank. The rank (timestamp, dot) is a
//! total order and the same on every replica; a plain read shows the sibling with the greatest one.
//! Siblings may span pages, so a key with thousands of them is searched like any other range.

mod entry_slot;
mod page;
mod recency;
#[cfg(all(test, feature = "sim"))]
mod tests;
mod walk;

use alloc::vec::Vec;
use core::{cell::Cell, cmp::Ordering, mem};

use self::{
    entry_slot::Lead,
    page::{KeySpan, Page},
    recency::Recency,
};
pub(super) use self::{
    entry_slot::{EntrySlot, PagedEntry, State},
    recency::LastUse,
    walk::{Siblings, Walk},
};
use super::{Scan, authors::CompactDot, live_index::LiveIndex, removals::Removes, slab::Slab};
use crate::causality::{Key, compare_keys};

/// The page of an entry, and its index there. Each insertion or removal may move other entries, so
/// only a dot names an entry for longer.
pub(super) type Slot = u32;

type PageNumber = u32;

const NO_PAGE: PageNumber = PageNumber::MAX;

/// The bits of a [`Slot`] for the index.
const INDEX_BITS: u32 = 8;

/// How many earlier siblings are read before a search for the first one is faster.
const LINEAR_SEARCH_MAX: usize = 16;

/// A place between two entries: before the one with this rank in a page, or at the end of that.
#[derive(Clone, Copy)]
struct Position {
    page: PageNumber,
    rank: usize,
}

const OPEN_END: Position = Position { page: NO_PAGE, rank: 0 };

#[derive(Clone, Debug)]
pub(super) struct Pages {
    /// There is at least one, and no other is empty.
    pages: Slab<Page>,
    /// Their numbers, in the order of their keys.
    sorted: Vec<PageNumber>,
    /// The page of the last search. Most searches are for a key near the one before.
    last_searched: Cell<PageNumber>,
    /// The live dots of each author, by the author's number. Authors that never had a live event
    /// may be missing at the end.
    live_dots: Vec<LiveIndex>,
    recency: Recency,
    block_dots: u64,
    len: usize,
}

impl Pages {
    /// A page has half as many entries as a block has dots. So the small blocks of a simulation
    /// also make it split and merge pages.
    pub(super) fn new(block_dots: u64) -> Self {
        let mut pages = Slab::default();
        let first = pages.insert(Page::default());
        Self {
            pages,
            sorted: [first].into(),
            last_searched: first.into(),
            live_dots: Vec::new(),
            recency: Recency::default(),
            block_dots,
            len: 0,
        }
    }

    /// Returns the number of entries.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn block_dots(&self) -> u64 {
        self.block_dots
    }

    pub(super) fn live_dots(&self) -> &[LiveIndex] {
        &self.live_dots
    }

    pub(super) fn find_dot(&self, dot: CompactDot) -> Option<PagedEntry<'_>> {
        Some(self.get(self.live_dots.get(dot.author as usize)?.get(dot.n)?))
    }

    pub(super) fn get(&self, slot: Slot) -> PagedEntry<'_> {
        let (number, index) = split(slot);
        let page = &self.pages[number];
        let entry = &page.entries[index];
        PagedEntry { slot, entry, page }
    }

    pub(super) fn get_mut(&mut self, slot: Slot) -> &mut EntrySlot {
        let (number, index) = split(slot);
        &mut self.pages[number].entries[index]
    }

    /// Returns the entries of a key, which may have none.
    pub(super) fn find_key(&self, key: &str) -> Siblings<'_> {
        let walk = Walk::new(&self.pages, self.search(key, &|_| false), OPEN_END, false);
        let exists = walk
            .clone()
            .step()
            .is_some_and(|first| compare_keys(first.key(), key).is_eq());
        Siblings {
            walk: exists.then_some(walk),
            has_begun: false,
        }
    }

    /// Returns all entries with the key of one.
    pub(super) fn siblings(&self, slot: Slot) -> Siblings<'_> {
        Siblings {
            walk: Some(self.walk_from(self.first_sibling(slot), false)),
            has_begun: false,
        }
    }

    /// Iterates over the entries of a range. In reverse, the siblings of a key are reversed, too.
    pub(super) fn entries(&self, scan: &Scan<'_>) -> Walk<'_> {
        let (first, end) = scan.with_bounds(|(low, is_after_low), high| {
            let first = self.search(low, &|_| is_after_low);
            let page = self.sorted[self.sorted.len() - 1];
            let rank = self.pages[page].len();
            let end = high.map(|(high, is_after_high)| self.search(high, &|_| is_after_high));
            (first, end.unwrap_or(Position { page, rank }))
        });
        match scan.reverse {
            true => Walk::new(&self.pages, end, first, true),
            false => Walk::new(&self.pages, first, end, false),
        }
    }

    /// Iterates over the keys of a range, each with its entries.
    pub(super) fn keys<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = Siblings<'a>> + use<'a> {
        let mut walk = self.entries(scan);
        let firsts = core::iter::from_fn(move || walk.step()).filter(|entry| entry.lead != Lead::Later);
        firsts.map(|first| self.siblings(first.slot))
    }

    /// Sets whether the step under way changes the key of an entry. Returns whether that was set.
    pub(super) fn set_touched(&mut self, slot: Slot, is_touched: bool) -> bool {
        let lead = if is_touched { Lead::FirstOfTouched } else { Lead::First };
        mem::replace(&mut self.get_mut(self.first_sibling(slot)).lead, lead) == Lead::FirstOfTouched
    }

    /// Adds an entry with a new dot. `outranks` tells whether a sibling comes before it.
    pub(super) fn insert(
        &mut self,
        key: &str,
        mut entry: EntrySlot,
        removes: Removes,
        outranks: &dyn Fn(&EntrySlot) -> bool,
    ) -> Slot {
        let mut position = self.search(key, outranks);
        let sibling = |is_reverse| {
            let neighbour = Walk::new(&self.pages, position, OPEN_END, is_reverse).step()?;
            compare_keys(neighbour.key(), key).is_eq().then_some(neighbour.slot)
        };
        entry.lead = match (sibling(true), sibling(false)) {
            (Some(_), _) => Lead::Later,
            (None, Some(next)) => mem::replace(&mut self.get_mut(next).lead, Lead::Later),
            (None, None) => Lead::First,
        };
        if self.pages[position.page].len() == self.page_entries_max() {
            position = self.make_room(position, key);
        }
        let CompactDot { author, n } = entry.dot();
        let index = self.pages[position.page].insert(position.rank, key, entry, removes);
        let slot = slot_of(position.page, index);
        while self.live_dots.len() <= author as usize {
            self.live_dots.push(LiveIndex::new(self.block_dots));
        }
        self.live_dots[author as usize].insert(n, slot);
        self.len += 1;
        slot
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        let mut walk = self.walk_from(slot, false);
        if walk.step().is_some_and(|removed| removed.lead != Lead::Later)
            && let Some(next) = walk.step().filter(|next| next.lead == Lead::Later)
        {
            self.get_mut(next.slot).lead = Lead::First;
        }
        let position = self.position_of(slot);
        let dot = self.take(position).0.dot();
        self.live_dots[dot.author as usize].remove(dot.n);
        self.len -= 1;
        self.merge_or_shrink(position.page);
    }

    /// Makes a value the most recently used one of those that can be evicted.
    pub(super) fn mark_used(&mut self, slot: Slot) {
        self.get_mut(slot).last_use = self.recency.tick(&mut self.pages, split(slot).0);
    }

    pub(super) fn least_recently_used(&mut self) -> Option<Slot> {
        self.recency.least_recent(&mut self.pages)
    }

    fn page_entries_max(&self) -> usize {
        (self.block_dots as usize / 2).max(4)
    }

    fn position_of(&self, slot: Slot) -> Position {
        let (page, index) = split(slot);
        let rank = self.pages[page].rank_of(index);
        Position { page, rank }
    }

    /// Walks from the position before an entry.
    fn walk_from(&self, slot: Slot, is_reverse: bool) -> Walk<'_> {
        Walk::new(&self.pages, self.position_of(slot), OPEN_END, is_reverse)
    }

    fn first_sibling(&self, slot: Slot) -> Slot {
        let entry = self.get(slot);
        if entry.lead != Lead::Later {
            return slot;
        }
        let mut earlier = self.walk_from(slot, true);
        let near = (0..LINEAR_SEARCH_MAX).find_map(|_| earlier.step().filter(|one| one.lead != Lead::Later));
        let first = near.or_else(|| self.find_key(entry.key()).next());
        first.expect("each key has a first sibling").slot
    }

    /// Returns the position after all lesser keys, and after those siblings for which `is_before`
    /// holds.
    fn search(&self, key: &str, is_before: &dyn Fn(&EntrySlot) -> bool) -> Position {
        let precedes = |page: &Page, index: usize| match compare_keys(page.key(index), key) {
            Ordering::Equal => is_before(&page.entries[index]),
            order => order.is_lt(),
        };
        let begins_before = |number: &PageNumber| {
            let page = &self.pages[*number];
            match compare_keys(&page.bound, key) {
                Ordering::Equal => precedes(page, page.at(0)),
                order => order.is_lt(),
            }
        };
        let mut number = self.last_searched.get();
        let Page { previous, next, .. } = self.pages[number];
        if previous != NO_PAGE && !begins_before(&number) || next != NO_PAGE && begins_before(&next) {
            number = self.sorted[self.sorted[1..].partition_point(begins_before)];
            self.last_searched.set(number);
        }
        let page = &self.pages[number];
        let precedes = |index: &u8| precedes(page, usize::from(*index));
        // Keys are often added in order.
        let rank = match page.order.last().is_none_or(precedes) {
            true => page.len(),
            false => page.order.partition_point(precedes),
        };
        Position { page: number, rank }
    }

    /// Returns a position with room for a key, given one in a full page.
    fn make_room(&mut self, Position { page: lower, rank }: Position, key: &str) -> Position {
        let page = &self.pages[lower];
        let (len, next) = (page.len(), page.next);
        if rank == len {
            if next != NO_PAGE && self.pages[next].len() < len {
                self.pages[next].bound = key.into();
                return Position { page: next, rank: 0 };
            }
            let mut upper = Page::default();
            upper.reserve_like(&mut self.pages[lower]);
            let page = self.add_page(lower, key.into(), upper);
            return Position { page, rank: 0 };
        }
        // Ascending keys would leave each page half empty.
        let is_ascending = rank > len / 2 && page.at(rank - 1) == len - 1;
        let kept = if is_ascending { rank } else { len / 2 };
        let upper = self.add_page(lower, page.key(page.at(kept)).into(), Page::default());
        self.transfer(
            Position {
                page: lower,
                rank: kept,
            },
            upper,
        );
        match rank.checked_sub(kept) {
            Some(rank @ 1..) => Position { page: upper, rank },
            _ => Position { page: lower, rank },
        }
    }

    /// Joins a small page with a neighbour, so that a store that shrinks releases memory.
    fn merge_or_shrink(&mut self, number: PageNumber) {
        let page = &self.pages[number];
        let (len, max) = (page.len(), self.page_entries_max());
        if len == 0 && self.sorted.len() > 1 {
            return self.remove_page(number);
        }
        let fits = |other| len <= max / 4 && other != NO_PAGE && len + self.pages[other].len() <= max - max / 4;
        let (lower, upper) = match (page.previous, page.next) {
            (previous, _) if fits(previous) => (previous, number),
            (_, next) if fits(next) => (number, next),
            _ => return self.pages[number].shrink(),
        };
        self.transfer(Position { page: upper, rank: 0 }, lower);
        self.remove_page(upper);
    }

    /// Moves the entries of a page from a position on to the end of another page.
    fn transfer(&mut self, from: Position, to: PageNumber) {
        let mut target = mem::take(&mut self.pages[to]);
        let end = target.len();
        for rank in (from.rank..self.pages[from.page].len()).rev() {
            let (entry, span, removes) = self.take(Position { rank, ..from });
            let (dot, key) = (entry.dot(), self.pages[from.page].text(span));
            let index = target.insert(end, key, entry, removes);
            self.live_dots[dot.author as usize].set(dot.n, slot_of(to, index));
        }
        self.recency.lower(&mut target, to, self.pages[from.page].oldest_use);
        self.pages[to] = target;
        self.pages[from.page].shrink();
    }

    /// Takes an entry out of its page. The caller updates the index of its dot.
    fn take(&mut self, Position { page: number, rank }: Position) -> (EntrySlot, KeySpan, Removes) {
        let page = &mut self.pages[number];
        let index = page.at(rank);
        let taken = page.remove(rank);
        if let Some(moved) = page.entries.get(index).map(EntrySlot::dot) {
            self.live_dots[moved.author as usize].set(moved.n, slot_of(number, index));
        }
        taken
    }

    fn add_page(&mut self, previous: PageNumber, bound: Key, mut page: Page) -> PageNumber {
        let (at, next) = (self.index_of(previous) + 1, self.pages[previous].next);
        page.bound = bound;
        let number = self.pages.insert(page);
        self.sorted.insert(at, number);
        self.link(previous, number);
        self.link(number, next);
        number
    }

    fn remove_page(&mut self, number: PageNumber) {
        self.sorted.remove(self.index_of(number));
        if self.sorted.len() < self.sorted.capacity() / 4 {
            self.sorted.shrink_to(2 * self.sorted.len());
        }
        let mut page = self.pages.remove(number);
        self.recency.requeue(&mut page, number, LastUse::NOT_EVICTABLE);
        self.link(page.previous, page.next);
        self.last_searched.set(self.sorted[0]);
    }

    fn link(&mut self, previous: PageNumber, next: PageNumber) {
        if previous != NO_PAGE {
            self.pages[previous].next = next;
        }
        if next != NO_PAGE {
            self.pages[next].previous = previous;
        }
    }

    /// Returns the index of a page in [`Self::sorted`].
    fn index_of(&self, number: PageNumber) -> usize {
        let page = &self.pages[number];
        if page.previous == NO_PAGE {
            return 0;
        }
        // Only the pages of one key have the same bound.
        let first =
            1 + self.sorted[1..].partition_point(|other| compare_keys(&self.pages[*other].bound, &page.bound).is_lt());
        let offset = self.sorted[first..].iter().position(|other| *other == number);
        first + offset.expect("each page is listed")
    }
}

#[inline(always)]
fn slot_of(page: PageNumber, index: usize) -> Slot {
    page << INDEX_BITS | index as u32
}

#[inline(always)]
fn split(slot: Slot) -> (PageNumber, usize) {
    (slot >> INDEX_BITS, (slot & ((1 << INDEX_BITS) - 1)) as usize)
}
