//! Compact numbers for the authors that a store knows.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::{
    id::{AuthorId, Dot},
    ordered::OrderedMap,
};

/// The number of an author within one store. It is never stored or sent.
pub(super) type AuthorNumber = u32;

/// Maps author ids to numbers and back. Authors are never removed, as in the version vector.
#[derive(Clone, Debug, Default)]
pub(super) struct Authors {
    ids: Vec<AuthorId>,
    /// Not a hash table, because peers choose the ids, and could make them collide.
    numbers: OrderedMap<AuthorId, u64>,
    /// The result of the last search. Neighbouring events mostly have one author.
    last_found: Cell<AuthorNumber>,
}

impl Authors {
    pub(super) fn id(&self, number: AuthorNumber) -> AuthorId {
        self.ids[number as usize]
    }

    pub(super) fn number(&self, id: &AuthorId) -> Option<AuthorNumber> {
        let as_number = |id: &AuthorId| u128::from_ne_bytes(id.0);
        if self.ids.get(self.last_found.get() as usize).map(as_number) != Some(as_number(id)) {
            self.last_found.set(*self.numbers.get(id)? as AuthorNumber);
        }
        Some(self.last_found.get())
    }

    pub(super) fn intern(&mut self, id: AuthorId) -> AuthorNumber {
        if let Some(number) = self.number(&id) {
            return number;
        }
        let number = u32::try_from(self.ids.len())
            .expect("a version vector has at most AUTHORS_MAX authors, which fits 32 bits");
        self.ids.push(id);
        self.numbers.insert(id, number.into());
        number
    }

    pub(super) fn dot(&self, compact: CompactDot) -> Dot {
        Dot::new(self.id(compact.author), compact.n)
    }

    /// Returns `None` if the author is unknown.
    pub(super) fn find(&self, dot: &Dot) -> Option<CompactDot> {
        let author = self.number(&dot.author)?;
        Some(CompactDot { author, n: dot.n })
    }

    pub(super) fn compact(&mut self, dot: &Dot) -> CompactDot {
        CompactDot {
            author: self.intern(dot.author),
            n: dot.n,
        }
    }
}

/// A dot with the author's number in place of the author's id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct CompactDot {
    pub(super) author: AuthorNumber,
    pub(super) n: u64,
}

impl CompactDot {
    pub(super) const MIN: Self = Self { author: 0, n: 0 };
    pub(super) const MAX: Self = Self {
        author: AuthorNumber::MAX,
        n: u64::MAX,
    };
}
