//! The authors under which this replica has written.
//!
//! A replica writes under a new author after each opening, so it may have had many. It needs all of
//! them for two decisions: a plain write supersedes the earlier values of the same replica, and an
//! own event is safe only once it is stored elsewhere (PROTOCOL.md, "Offline writes").

use crate::{causality::VersionVector, id::AuthorId, ordered::OrderedMap};

/// How far the events of an own author have come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    /// Whether its events may have left this device.
    pub is_sent: bool,
    /// The number of events that a member or a mailbox has stored, or [`Self::ALL`].
    pub confirmed: u64,
}

impl Delivery {
    /// Stands for all events that the author has made.
    pub const ALL: u64 = u64::MAX;

    /// All events are stored elsewhere.
    pub const COMPLETE: Self = Self {
        is_sent: true,
        confirmed: Self::ALL,
    };
}

/// The own authors, each with the [`Delivery`] of its events.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OwnAuthors {
    deliveries: OrderedMap<AuthorId, Delivery>,
}

impl OwnAuthors {
    /// Returns whether this replica has written as `author`.
    pub fn contains(&self, author: &AuthorId) -> bool {
        self.deliveries.contains_key(author)
    }

    /// Returns how far the events of `author` have come, or `None` if the author is another
    /// replica's.
    pub fn get(&self, author: &AuthorId) -> Option<Delivery> {
        self.deliveries.get(author).copied()
    }

    /// Returns how many own events of a vector no member or mailbox has confirmed.
    pub fn unconfirmed(&self, vector: &VersionVector) -> u64 {
        let count = |(author, delivery): (AuthorId, Delivery)| vector.get(&author).saturating_sub(delivery.confirmed);
        self.iter().map(count).fold(0, u64::saturating_add)
    }

    /// Iterates over all authors in order.
    pub fn iter(&self) -> impl Iterator<Item = (AuthorId, Delivery)> + Clone + '_ {
        self.deliveries.iter().map(|(author, delivery)| (*author, *delivery))
    }

    /// Returns the number of authors.
    pub fn len(&self) -> usize {
        self.deliveries.len()
    }

    /// Returns whether this replica has never written.
    pub fn is_empty(&self) -> bool {
        self.deliveries.is_empty()
    }

    /// Adds or updates authors.
    pub fn extend(&mut self, authors: impl IntoIterator<Item = (AuthorId, Delivery)>) {
        self.deliveries.extend(authors);
    }
}

impl FromIterator<(AuthorId, Delivery)> for OwnAuthors {
    fn from_iter<I: IntoIterator<Item = (AuthorId, Delivery)>>(authors: I) -> Self {
        Self {
            deliveries: authors.into_iter().collect(),
        }
    }
}
