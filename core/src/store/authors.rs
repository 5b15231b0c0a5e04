//! Compact numbers for the authors that a store knows.

use alloc::vec::Vec;
use core::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::id::{AuthorId, Dot};

/// The number of an author within one store. It is never stored or sent.
pub(super) type AuthorNumber = u32;

/// Maps author ids to numbers and back. Authors are never removed, as in the version vector.
#[derive(Clone, Debug, Default)]
pub(super) struct Authors {
    ids: Vec<AuthorId>,
    numbers: HashTable<AuthorNumber>,
}

impl Authors {
    pub(super) fn id(&self, number: AuthorNumber) -> AuthorId {
        self.ids[number as usize]
    }

    pub(super) fn number(&self, id: &AuthorId) -> Option<AuthorNumber> {
        self.numbers
            .find(hash(id), |number| self.ids[*number as usize] == *id)
            .copied()
    }

    pub(super) fn intern(&mut self, id: AuthorId) -> AuthorNumber {
        if let Some(number) = self.number(&id) {
            return number;
        }
        let number = u32::try_from(self.ids.len())
            .expect("a version vector has at most AUTHORS_MAX authors, which fits 32 bits");
        self.ids.push(id);
        self.numbers
            .insert_unique(hash(&id), number, |number| hash(&self.ids[*number as usize]));
        number
    }

    pub(super) fn dot(&self, compact: CompactDot) -> Dot {
        Dot::new(self.id(compact.author), compact.n)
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

fn hash(id: &AuthorId) -> u64 {
    // Author ids are random already. Hashing them protects the table against ids that were chosen
    // to collide.
    FixedState::default().hash_one(id.0)
}
