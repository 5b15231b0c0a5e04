//! Compact lists of the dots that events removed.

use alloc::boxed::Box;
use core::iter;

use super::authors::{AuthorNumber, CompactDot};
use crate::ordered::OrderedMap;

/// The dots that one event removed, in eight bytes. No dot, or one dot of the usual size, is stored
/// in place. Everything else is stored in a list in [`Removals`], under the dot of the event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Removes(u64);

impl Removes {
    pub(super) const NONE: Self = Self(0);
    /// Stands for a list in [`Removals`]. The one dot that would be encoded like this is stored in
    /// a list as well.
    const MANY: Self = Self(u64::MAX);
    /// The number of bits for the dot's number. The other bits hold the author's number.
    const N_BITS: u32 = 43;

    /// Encodes one dot, if its parts are small enough.
    fn one(dot: CompactDot) -> Option<Self> {
        let word = Self(u64::from(dot.author) << Self::N_BITS | dot.n);
        (dot.n != 0 && word.dot() == dot && word != Self::MANY).then_some(word)
    }

    /// Decodes the dot of a value that is neither [`Self::NONE`] nor [`Self::MANY`].
    fn dot(self) -> CompactDot {
        CompactDot {
            author: (self.0 >> Self::N_BITS) as AuthorNumber,
            n: self.0 & ((1 << Self::N_BITS) - 1),
        }
    }
}

/// The lists of the events that removed several dots, or one that does not fit [`Removes`]. There
/// are few, because few keys have siblings.
#[derive(Clone, Debug, Default)]
pub(super) struct Removals {
    lists: OrderedMap<CompactDot, Box<[CompactDot]>>,
}

impl Removals {
    /// Stores the dots that an event removed, until [`Self::remove`].
    pub(super) fn insert(&mut self, event: CompactDot, removed: impl IntoIterator<Item = CompactDot>) -> Removes {
        let mut removed = removed.into_iter();
        let Some(first) = removed.next() else {
            return Removes::NONE;
        };
        let second = removed.next();
        if let (None, Some(one)) = (second, Removes::one(first)) {
            return one;
        }
        let all = iter::once(first).chain(second).chain(removed).collect();
        self.lists.insert(event, all);
        Removes::MANY
    }

    pub(super) fn remove(&mut self, event: CompactDot, removes: Removes) {
        if removes == Removes::MANY {
            self.lists.remove(&event);
        }
    }

    /// Iterates over the dots that an event removed.
    pub(super) fn dots(&self, event: CompactDot, removes: Removes) -> impl Iterator<Item = CompactDot> {
        let one = (removes != Removes::NONE && removes != Removes::MANY).then(|| removes.dot());
        let many = (removes == Removes::MANY).then(|| self.lists.get(&event)).flatten();
        let many: &[CompactDot] = many.map_or(&[], |dots| dots);
        one.into_iter().chain(many.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use alloc::{vec, vec::Vec};

    use super::*;

    #[test]
    fn returns_the_removed_dots_until_forgotten() {
        let dot = |author, n| CompactDot { author, n };
        let (large_n, large_author) = ((1 << Removes::N_BITS) - 1, (1 << (64 - Removes::N_BITS)) - 1);
        let cases = [
            (vec![], false),
            (vec![dot(0, 1)], false),
            (vec![dot(large_author, 1)], false),
            (vec![dot(0, large_n)], false),
            (vec![dot(large_author, large_n)], true),
            (vec![dot(large_author + 1, 1)], true),
            (vec![dot(0, large_n + 1)], true),
            (vec![dot(AuthorNumber::MAX, u64::MAX)], true),
            (vec![dot(2, 0)], true),
            (vec![dot(1, 1), dot(1, 2), dot(7, 1)], true),
        ];
        let mut removals = Removals::default();
        let kept: Vec<_> = (1..)
            .zip(cases)
            .map(|(n, (removed, is_list))| {
                let lists = removals.lists.len();
                let removes = removals.insert(dot(9, n), removed.iter().copied());
                assert_eq!(removals.lists.len() - lists, usize::from(is_list), "{removed:?}");
                (dot(9, n), removes, removed)
            })
            .collect();
        for (event, removes, removed) in &kept {
            assert_eq!(removals.dots(*event, *removes).collect::<Vec<_>>(), *removed);
        }
        for (event, removes, _) in kept {
            removals.remove(event, removes);
        }
        assert!(removals.lists.is_empty());
    }
}
