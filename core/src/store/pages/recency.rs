//! Finds the least recently used value, without a list of all values.
//!
//! Each entry has the time of its last use, and the pages are queued by a lower bound of those. So
//! a use only writes a number, and an eviction reads one page, or a few if bounds are outdated.

use super::{Page, PageNumber, Slot, slot_of};
use crate::{ordered::OrderedSet, store::slab::Slab};

/// When a value that can be evicted was last used, as a count of all uses. Other values have one of
/// two greater numbers, which tell whether they are on the disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(in crate::store) struct LastUse(pub(super) u32);

impl LastUse {
    pub(super) const NOT_EVICTABLE: Self = Self::unused(true);

    /// Returns that of a value which cannot be evicted.
    pub(in crate::store) const fn unused(is_persisted: bool) -> Self {
        Self(u32::MAX - is_persisted as u32)
    }

    pub(in crate::store) fn is_evictable(self) -> bool {
        self < Self::NOT_EVICTABLE
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Recency {
    /// The time of the next use.
    pub(super) now: LastUse,
    /// The pages that may have a value to evict, by their [`Page::oldest_use`].
    queue: OrderedSet<(LastUse, PageNumber)>,
}

impl Recency {
    /// Returns the time of a use in a page.
    pub(super) fn tick(&mut self, pages: &mut Slab<Page>, number: PageNumber) -> LastUse {
        if !self.now.is_evictable() {
            self.halve_times(pages);
        }
        let now = self.now;
        self.now.0 += 1;
        self.lower(&mut pages[number], number, now);
        now
    }

    /// Notes that a page may have a value whose last use was at this time.
    pub(super) fn lower(&mut self, page: &mut Page, number: PageNumber, time: LastUse) {
        if time < page.oldest_use {
            self.requeue(page, number, time);
        }
    }

    /// Gives a page another bound. One that is not evictable takes it out of the queue.
    pub(super) fn requeue(&mut self, page: &mut Page, number: PageNumber, time: LastUse) {
        self.queue.remove(&(page.oldest_use, number));
        page.oldest_use = time.min(LastUse::NOT_EVICTABLE);
        if time.is_evictable() {
            self.queue.insert((time, number));
        }
    }

    pub(super) fn least_recent(&mut self, pages: &mut Slab<Page>) -> Option<Slot> {
        loop {
            let mut queued = self.queue.iter();
            let (_, number) = *queued.next()?;
            let next_bound = queued.next().map_or(LastUse::NOT_EVICTABLE, |(time, _)| *time);
            let page = &mut pages[number];
            let (mut oldest, mut oldest_index) = (LastUse::NOT_EVICTABLE, 0);
            for (index, entry) in page.entries.iter().enumerate() {
                if entry.last_use < oldest {
                    oldest = entry.last_use;
                    oldest_index = index;
                }
            }
            if oldest.is_evictable() && oldest <= next_bound {
                return Some(slot_of(number, oldest_index));
            }
            self.requeue(page, number, oldest);
        }
    }

    /// Makes room for further times. Two values that were used one after the other may then tie.
    #[cold]
    fn halve_times(&mut self, pages: &mut Slab<Page>) {
        for &(time, number) in core::mem::take(&mut self.queue).iter() {
            let page = &mut pages[number];
            let times = page.entries.iter_mut().map(|entry| &mut entry.last_use);
            times.filter(|time| time.is_evictable()).for_each(|time| time.0 /= 2);
            self.requeue(page, number, LastUse(time.0 / 2));
        }
        self.now.0 /= 2;
    }
}
