//! Iterates over the entries between two positions.

use core::ops::Range;

use super::{Lead, NO_PAGE, Page, PageNumber, PagedEntry, Position, slot_of};
use crate::store::slab::Slab;

#[derive(Clone)]
pub(in crate::store) struct Walk<'a> {
    pages: &'a Slab<Page>,
    page: &'a Page,
    number: PageNumber,
    /// The places in the present page that are left.
    ranks: Range<usize>,
    /// With [`NO_PAGE`], it ends with the pages.
    end: Position,
    is_reverse: bool,
}

/// The entries of one key, the greatest rank first, including those that readers do not see.
#[derive(Clone)]
pub(in crate::store) struct Siblings<'a> {
    /// `None` after the last one.
    pub(super) walk: Option<Walk<'a>>,
    pub(super) has_begun: bool,
}

impl<'a> Walk<'a> {
    /// In its direction, `end` must not come before `start`.
    pub(super) fn new(pages: &'a Slab<Page>, start: Position, end: Position, is_reverse: bool) -> Self {
        let page = &pages[start.page];
        let end_rank = (end.page == start.page).then_some(end.rank);
        Self {
            pages,
            page,
            number: start.page,
            ranks: match is_reverse {
                true => end_rank.unwrap_or(0)..start.rank,
                false => start.rank..end_rank.unwrap_or(page.len()),
            },
            end,
            is_reverse,
        }
    }

    /// Like `next`, with one copy of the code for all callers that are in no hurry.
    #[inline(never)]
    pub(super) fn step(&mut self) -> Option<PagedEntry<'a>> {
        self.next()
    }

    /// Moves on to the next page. Returns `None` at the end.
    #[inline(never)]
    fn turn_page(&mut self) -> Option<()> {
        let page = if self.is_reverse {
            self.page.previous
        } else {
            self.page.next
        };
        (self.number != self.end.page && page != NO_PAGE).then_some(())?;
        let rank = if self.is_reverse { self.pages[page].len() } else { 0 };
        *self = Self::new(self.pages, Position { page, rank }, self.end, self.is_reverse);
        Some(())
    }
}

impl<'a> Iterator for Walk<'a> {
    type Item = PagedEntry<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<PagedEntry<'a>> {
        while self.ranks.start >= self.ranks.end {
            self.turn_page()?;
        }
        let rank = if self.is_reverse {
            self.ranks.end -= 1;
            self.ranks.end
        } else {
            self.ranks.start += 1;
            self.ranks.start - 1
        };
        let index = self.page.at(rank);
        Some(PagedEntry {
            slot: slot_of(self.number, index),
            entry: &self.page.entries[index],
            page: self.page,
        })
    }
}

impl<'a> Iterator for Siblings<'a> {
    type Item = PagedEntry<'a>;

    #[inline(never)]
    fn next(&mut self) -> Option<PagedEntry<'a>> {
        let has_begun = core::mem::replace(&mut self.has_begun, true);
        let next = self.walk.as_mut()?.next();
        let sibling = next.filter(|entry| !has_begun || entry.lead == Lead::Later);
        if sibling.is_none() {
            self.walk = None;
        }
        sibling
    }
}
