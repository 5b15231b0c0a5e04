//! Equivocation (forks): two different transactions or events under one dot.

use crate::id::{Dot, TxnHash};

/// An equivocation: two transactions, or two events, under one dot. An honest author never makes
/// one. The two are kept as evidence. As nothing is signed, the evidence proves that a member lies,
/// but not which one: the author, or a member that forwards an event which the author never made.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Equivocation {
    /// The dot with two contents. For transactions, the dot of their last event.
    pub dot: Dot,
    /// The evidence: the two contents that were found under the dot.
    pub evidence: Evidence,
}

/// Two contents found under one dot, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Evidence {
    /// The hashes of two transactions.
    Transactions(TxnHash, TxnHash),
    /// The fingerprints of two live events, under the salt of the comparison that found them; see
    /// [`super::event_fingerprint`].
    Events(u64, u64),
    /// An event that is live on one replica and removed on the other, without an event that removes
    /// it.
    Removal,
}

impl Equivocation {
    /// Compares two hashes of the transaction at `dot`. Returns `None` if they are equal.
    pub fn of_transactions(dot: Dot, one: TxnHash, other: TxnHash) -> Option<Self> {
        let differ = one != other;
        let evidence = Evidence::Transactions(one.min(other), one.max(other));
        differ.then_some(Self { dot, evidence })
    }

    /// Returns the equivocation of an event that is live on one replica and removed on another,
    /// although both have applied the same events.
    pub fn of_removal(dot: Dot) -> Self {
        let evidence = Evidence::Removal;
        Self { dot, evidence }
    }

    /// Compares two fingerprints of a live event. Returns `None` if they are equal.
    pub fn of_events(dot: Dot, one: u64, other: u64) -> Option<Self> {
        let evidence = Evidence::Events(one.min(other), one.max(other));
        (one != other).then_some(Self { dot, evidence })
    }
}
