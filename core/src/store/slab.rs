//! A slab that grows without moving its items, and releases memory that it does not need.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

/// The number of items in a page. The slab grows by a page at a time, so no step copies the whole
/// slab, and at most one page is partly unused.
const PAGE_ITEMS: usize = 256;

/// Items by number. The numbers of removed items are reused. A page without items takes no memory
/// except its header.
#[derive(Clone, Debug)]
pub(super) struct Slab<T> {
    pages: Vec<Page<T>>,
    /// The pages with vacant places, each once. The last of them is filled first, because its
    /// memory was touched last. As long as no item is removed, numbers are assigned from 0 without
    /// gaps.
    open: Vec<u32>,
    len: usize,
}

#[derive(Clone, Debug)]
struct Page<T> {
    items: Vec<Option<T>>,
    /// One bit for each place, set if the place is vacant.
    vacant: [u64; PAGE_ITEMS / 64],
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self {
            pages: Vec::new(),
            open: Vec::new(),
            len: 0,
        }
    }
}

impl<T> Slab<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn insert(&mut self, item: T) -> u32 {
        let at = self.open.last().copied().unwrap_or_else(|| {
            let at = u32::try_from(self.pages.len()).expect(FITS);
            self.pages.push(Page::new());
            self.open.push(at);
            at
        });
        let page = &mut self.pages[at as usize];
        let offset = page.insert(item);
        if page.is_full() {
            self.open.pop();
        }
        self.len += 1;
        at.checked_mul(PAGE_ITEMS as u32).expect(FITS) + offset as u32
    }

    pub(super) fn remove(&mut self, at: u32) -> T {
        let (at, offset) = split(at);
        let page = &mut self.pages[at];
        if page.is_full() {
            self.open.push(at as u32);
        }
        let item = page.remove(offset);
        self.len -= 1;
        if self.len == 0 {
            *self = Self::default();
        }
        item
    }
}

impl<T> Page<T> {
    const fn new() -> Self {
        Self {
            items: Vec::new(),
            vacant: [u64::MAX; PAGE_ITEMS / 64],
        }
    }

    fn is_full(&self) -> bool {
        self.vacant == [0; PAGE_ITEMS / 64]
    }

    /// Puts an item into the first vacant place and returns the place.
    fn insert(&mut self, item: T) -> usize {
        let word = self
            .vacant
            .iter()
            .position(|word| *word != 0)
            .expect("an open page has room");
        let offset = word * 64 + self.vacant[word].trailing_zeros() as usize;
        self.vacant[word] &= self.vacant[word] - 1;
        if self.items.capacity() == 0 {
            self.items.reserve_exact(PAGE_ITEMS);
        }
        if offset == self.items.len() {
            self.items.push(Some(item));
        } else {
            self.items[offset] = Some(item);
        }
        offset
    }

    fn remove(&mut self, offset: usize) -> T {
        let item = self.items[offset].take().expect(OCCUPIED);
        self.vacant[offset / 64] |= 1 << (offset % 64);
        if self.vacant == [u64::MAX; PAGE_ITEMS / 64] {
            self.items = Vec::new();
        }
        item
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, at: u32) -> &T {
        let (page, offset) = split(at);
        self.pages[page].items[offset].as_ref().expect(OCCUPIED)
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    #[inline(always)]
    fn index_mut(&mut self, at: u32) -> &mut T {
        let (page, offset) = split(at);
        self.pages[page].items[offset].as_mut().expect(OCCUPIED)
    }
}

/// Returns the page of an item, and its place in the page.
#[inline]
fn split(at: u32) -> (usize, usize) {
    (at as usize / PAGE_ITEMS, at as usize % PAGE_ITEMS)
}

const OCCUPIED: &str = "the indexes refer to existing items only";
const FITS: &str = "four billion items do not fit into memory";

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;

    /// Checks that exactly the pages with items take memory.
    fn check(slab: &Slab<u64>) {
        for page in &slab.pages {
            assert_eq!(page.items.capacity() > 0, page.items.iter().any(Option::is_some));
        }
    }

    #[test]
    fn behaves_like_a_map_and_releases_empty_pages() {
        let (mut slab, mut model) = (Slab::default(), BTreeMap::new());
        let mut state = 7_u64;
        for step in 0..20_000_u64 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            // Grows to about two thousand items and shrinks to none, twice.
            let grows = (state >> 33) % 10 < if step % 10_000 < 5_000 { 7 } else { 3 };
            let some = model.range((state >> 40) as u32 % 4_000..).next();
            if let Some((at, item)) = some.filter(|_| !grows).map(|(at, item)| (*at, *item)) {
                assert_eq!(slab[at], item);
                assert_eq!(slab.remove(at), item);
                model.remove(&at);
            } else if grows {
                let at = slab.insert(step);
                assert_eq!(model.insert(at, step), None, "the new item's place was vacant");
            }
            check(&slab);
        }
        assert!(model.len() > 100);
        for (at, item) in model {
            assert_eq!(slab.remove(at), item);
            check(&slab);
        }
        assert!(slab.pages.capacity() == 0 && slab.open.capacity() == 0);
    }
}
