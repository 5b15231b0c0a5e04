//! A version vector with changes on top of a shared base.

use alloc::sync::Arc;

use crate::{
    causality::VersionVector,
    id::{AuthorId, Dot},
};

/// The vector that a HELLO announced, raised by the events sent or received since. The announced
/// vector may name very many authors, so it is shared and not copied.
#[derive(Clone, Debug)]
pub(super) struct VectorOverlay {
    base: Arc<VersionVector>,
    overlay: VersionVector,
    /// The author used last and its count. Events of one author arrive in a row, so this avoids
    /// lookups.
    last: (AuthorId, u64),
}

impl VectorOverlay {
    pub(super) fn new(base: Arc<VersionVector>) -> Self {
        let author = AuthorId::default();
        Self {
            last: (author, base.get(&author)),
            overlay: VersionVector::new(),
            base,
        }
    }

    pub(super) fn get(&self, author: &AuthorId) -> u64 {
        if self.last.0 == *author {
            return self.last.1;
        }
        self.base.get(author).max(self.overlay.get(author))
    }

    pub(super) fn covers(&self, dot: &Dot) -> bool {
        dot.n <= self.get(&dot.author)
    }

    pub(super) fn advance(&mut self, author: AuthorId, n: u64) {
        let n = n.max(self.get(&author));
        if author != self.last.0 {
            self.overlay.advance(self.last.0, self.last.1);
        }
        self.last = (author, n);
    }

    /// Returns the base with the changes merged into it.
    pub(super) fn to_vector(&self) -> VersionVector {
        let mut vector = (*self.base).clone();
        vector.merge(&self.overlay);
        vector.advance(self.last.0, self.last.1);
        vector
    }
}
