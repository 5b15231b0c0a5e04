//! The authors under which this replica has written.
//!
//! A replica writes under a new author after each opening, so it may have had many. It needs all of
//! them for two decisions: a plain write supersedes what the same replica wrote before, and no
//! honest peer can have seen events that never left this device (PROTOCOL.md, "Unsent events").

use crate::{
    id::{AuthorId, Dot},
    ordered::OrderedMap,
};

/// How far the events of an own author have come. Each field is a number of events, or
/// [`Self::ALL`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    /// The events that other replicas may have.
    pub sent: u64,
    /// The events that await no acknowledgement of a mailbox. Later ones count as sent, although
    /// their upload may never have happened.
    pub acknowledged: u64,
}

impl Delivery {
    /// Stands for all events of the author, including later ones.
    pub const ALL: u64 = u64::MAX;

    /// All events have been sent, and no acknowledgement is awaited.
    pub const COMPLETE: Self = Self {
        sent: Self::ALL,
        acknowledged: Self::ALL,
    };

    /// Returns the number of events that were sent and await no acknowledgement.
    pub fn delivered(self) -> u64 {
        self.sent.min(self.acknowledged)
    }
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

    /// Returns whether `dot` is an event of this replica that never left this device.
    pub fn is_unsent(&self, dot: &Dot) -> bool {
        self.get(&dot.author).is_some_and(|delivery| dot.n > delivery.sent)
    }

    /// Iterates over the authors with events that never left this device, with how many events of
    /// each were sent.
    pub fn unsent(&self) -> impl Iterator<Item = (AuthorId, u64)> + '_ {
        let sent = self.iter().map(|(author, delivery)| (author, delivery.sent));
        sent.filter(|(_, sent)| *sent != Delivery::ALL)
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
