//! A list that stores up to one item without an allocation.

use alloc::{boxed::Box, vec::Vec};
use core::{fmt, ops::Deref, slice};

use crate::{causality::Tip, id::Dot};

/// A list of dots.
pub type Dots = SmallList<Dot>;

/// A list of tips of a frontier.
pub type Tips = SmallList<Tip>;

/// An immutable list that dereferences to a slice. Most lists here have no or one item, and these
/// need no allocation.
#[derive(Clone)]
pub struct SmallList<T>(List<T>);

#[derive(Clone)]
enum List<T> {
    None,
    One(T),
    Many(Box<[T]>),
}

impl<T> Default for SmallList<T> {
    fn default() -> Self {
        Self(List::None)
    }
}

impl<T> Deref for SmallList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        match &self.0 {
            List::None => &[],
            List::One(item) => slice::from_ref(item),
            List::Many(items) => items,
        }
    }
}

impl<T> FromIterator<T> for SmallList<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut items = items.into_iter();
        let Some(first) = items.next() else {
            return Self::default();
        };
        let Some(second) = items.next() else {
            return Self(List::One(first));
        };
        let all: Vec<T> = [first, second].into_iter().chain(items).collect();
        Self(List::Many(all.into_boxed_slice()))
    }
}

impl<T, const N: usize> From<[T; N]> for SmallList<T> {
    fn from(items: [T; N]) -> Self {
        items.into_iter().collect()
    }
}

impl<T: PartialEq> PartialEq for SmallList<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Eq> Eq for SmallList<T> {}

impl<T: fmt::Debug> fmt::Debug for SmallList<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&**self).finish()
    }
}

impl<'a, T> IntoIterator for &'a SmallList<T> {
    type Item = &'a T;
    type IntoIter = slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
